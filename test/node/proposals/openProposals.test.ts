/** Open proposals on four nodes in memory, linked in a line, with real signatures and a chain that the test moves. */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { decodeProducerChange, type ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { SignedProposal } from "../../../src/api/proposals.ts";
import { approved } from "../../../src/governance/proposalFile.ts";
import { type NodeKey, nodeKeyFromSeed } from "../../../src/directory/keys.ts";
import { OpenProposals, TURN_MS } from "../../../src/node/proposals/openProposals.ts";
import {
  type Board,
  boardSchema,
  type ChainFacts,
  PLACES_PER_PRODUCER,
} from "../../../src/node/proposals/proposalBoard.ts";
import { PROPOSALS_FEATURE } from "../../../src/node/proposals/proposalExchange.ts";
import { LIFETIME_MAX_MS, opened, withApprovals, withWithdrawal } from "../../../src/node/proposals/signedProposal.ts";
import { verifySignature } from "../../../src/system/signatures.ts";

const CHAIN_ID = "ab".repeat(32);
const [A, B, C, D, STRANGER] = [1, 2, 3, 4, 5].map((fill) => nodeKeyFromSeed(new Uint8Array(32).fill(fill)));
const KEYS = [A, B, C, D];
const SET = KEYS.map(({ publicKey: key }, index) => ({ key, name: `node${index}`, address: "" }));
const CONFIGURATION = makeConfiguration(SET.map(({ key }) => key));
const REMOVAL: ProducerProposal = { base: CONFIGURATION.hash, changesBefore: 1, producers: SET.slice(0, 3) };
const HOUR_MS = 3_600_000;

function chainAfter(changes: number): ChainFacts {
  const rules = { engine: "raft", versions: { rules: 1, application: 1 }, terms: {} } as const;
  const base = { ...rules, approval: "quorum", configuration: CONFIGURATION, isUnderWay: false, changes } as const;
  return {
    chainId: CHAIN_ID,
    height: changes,
    base,
    governed: { ...rules, producers: SET },
    newest: CONFIGURATION.hash,
  };
}

const open = (openedAt = 0, key = A) => opened(CHAIN_ID, REMOVAL, { openedAt, expiresAt: openedAt + HOUR_MS }, key);
const approvedBy = (signed: SignedProposal, ...keys: NodeKey[]) =>
  withApprovals(signed, keys.reduce(approved, { chainId: CHAIN_ID, proposal: REMOVAL, approvals: [] }).approvals);

class Line {
  time = 0;
  canCommit = true;
  logged = 0;
  /** The chain's answer to a submission. */
  refusal: string | undefined;
  readonly chains = KEYS.map(() => chainAfter(1));
  readonly disks = KEYS.map(() => "[]");
  readonly features = KEYS.map(() => [PROPOSALS_FEATURE]);
  /** Link `i` joins node `i` and the next node. The value is the time of its start, or undefined while it is down. */
  readonly links: (number | undefined)[] = [0, 0, 0];
  readonly frames: { from: number; to: number; frame: Uint8Array }[] = [];
  readonly submitted: { by: number; approvals: number }[] = [];
  readonly nodes = KEYS.map((_, index) => this.#start(index));
  #delivered = 0;

  #start(index: number): OpenProposals {
    const link = (other: number) => {
      const connectedAtMs = this.links[Math.min(index, other)];
      const init = { features: this.features[other] };
      return connectedAtMs === undefined ? [] : [{ key: SET[other].key, init, connectedAtMs }];
    };
    const host = {
      self: SET[index].key,
      time: () => this.time,
      now: () => this.time,
      irreversibleHeight: () => this.chains[index].height,
      chain: () => this.chains[index],
      acceptedAbove: () => [],
      canCommit: () => this.canCommit,
      verify: verifySignature,
      keep: (board: Board) => void (this.disks[index] = JSON.stringify(board)),
      submit: async (payload: Uint8Array) => {
        this.submitted.push({ by: index, approvals: decodeProducerChange(payload).approvals.length });
        return this.refusal;
      },
      links: () => [index - 1, index + 1].flatMap(link),
      send: (to: string, frame: Uint8Array) =>
        this.frames.push({ from: index, to: SET.findIndex(({ key }) => key === to), frame }) > 0,
      log: () => void this.logged++,
    };
    return new OpenProposals(host, boardSchema.parse(JSON.parse(this.disks[index])));
  }

  /** Kills all nodes, and starts them from their disks. */
  crash(): void {
    this.#delivered = this.frames.length;
    this.links.fill(++this.time);
    for (const index of KEYS.keys()) this.nodes[index] = this.#start(index);
  }

  async pass(seconds = 1): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.time += 1_000;
      for (const node of this.nodes) node.tick();
      while (this.#delivered < this.frames.length) {
        const { from, to, frame } = this.frames[this.#delivered++];
        this.nodes[to].receive(SET[from].key, frame);
      }
      await new Promise(setImmediate);
    }
  }

  /** State and missing approvals of each node's newest proposal. */
  get seen(): string[] {
    return this.nodes
      .map((node) => node.views().at(-1))
      .map((view) => (view ? `${view.state} ${view.missing}` : "none"));
  }
}

const all = (seen: string): string[] => KEYS.map(() => seen);

describe("Open proposals", () => {
  it("Approvals from both ends add up everywhere, and then nothing more is sent", async () => {
    const line = new Line();
    line.nodes[0].publish(approvedBy(open(), A));
    line.nodes[3].publish(approvedBy(open(), D, D));
    await line.pass(2);
    const { length } = line.frames;
    await line.pass(20);
    expect([line.seen, line.frames.length, line.submitted]).toEqual([all("open 1"), length, []]);
  });

  it("A node that was away and behind learns them when it has caught up, and a command is sent nothing", async () => {
    const line = new Line();
    line.features[3] = [];
    line.links[1] = undefined;
    line.chains[2] = chainAfter(0);
    line.nodes[0].publish(approvedBy(open(), A));
    await line.pass(2);
    line.links[1] = line.time;
    await line.pass(2);
    line.chains[2] = chainAfter(1);
    await line.pass(2);
    expect(line.seen).toEqual(["open 2", "open 2", "open 2", "none"]);
    expect(line.frames.filter(({ to }) => to === 3)).toEqual([]);
  });

  it.each([
    ["a stranger's proposal", open(0, STRANGER), "is not a current producer"],
    ["a stranger's approval", approvedBy(open(), STRANGER), "is not a current producer"],
    ["a stranger's withdrawal", withWithdrawal(CHAIN_ID, open(), STRANGER), "is not a current producer"],
    ["a later expiry than was signed", { ...open(), expiresAt: 2 * HOUR_MS }, "is wrong"],
    [
      "the withdrawal of another proposal",
      { ...open(), withdrawals: withWithdrawal(CHAIN_ID, open(1), A).withdrawals },
      "is wrong",
    ],
    [
      "an approval that is none",
      { ...open(), approvals: [{ producer: B.publicKey, signature: open().signature }] },
      "is wrong",
    ],
    ["too long a life", opened(CHAIN_ID, REMOVAL, { openedAt: 0, expiresAt: LIFETIME_MAX_MS + 1 }, A), "90 days"],
    ["a replaced base", opened(CHAIN_ID, { ...REMOVAL, changesBefore: 0 }, open(), A), "BASE_REPLACED"],
    ["a field of later rules", opened(CHAIN_ID, { ...REMOVAL, force: true }, open(), A), "CHANGE_UNDECODABLE"],
  ])("A node refuses %s", (_, signed, why) => {
    const [node] = new Line().nodes;
    expect([node.publish(signed), node.views()]).toEqual([{ ok: false, error: expect.stringContaining(why) }, []]);
  });

  it("After a malformed frame nothing more is read on that link, but on the next link", async () => {
    const line = new Line();
    await line.pass();
    line.nodes[1].receive(A.publicKey, Uint8Array.of(0xf0, 0x7b));
    line.nodes[0].publish(open());
    await line.pass(2);
    expect(line.seen[1]).toBe("none");
    line.links[0] = line.time;
    await line.pass(2);
    expect(line.seen).toEqual(all("open 3"));
  });

  it("A withdrawn or expired proposal stays ended after a crash, whatever is replayed or approved", async () => {
    const line = new Line();
    line.nodes[0].publish(approvedBy(open(), A, B));
    line.nodes[0].publish(withWithdrawal(CHAIN_ID, open(), A));
    line.nodes[1].publish(open(1, B));
    await line.pass(3);
    line.time += HOUR_MS;
    line.crash();
    for (const signed of [open(), open(1, B)]) line.nodes[3].publish(approvedBy(signed, A, B, C, D));
    await line.pass(20);
    const states = line.nodes.map((node) =>
      node
        .views()
        .map(({ state }) => state)
        .join(),
    );
    expect([states, line.submitted]).toEqual([all("withdrawn,expired"), []]);
  });

  it("An approval that was taken back does not count, and is not submitted", () => {
    const line = new Line();
    line.nodes[0].publish(approvedBy(open(), A, B));
    line.nodes[0].publish(withWithdrawal(CHAIN_ID, open(), B));
    expect(line.nodes[0].publish(approvedBy(open(), B, C)).value.missing).toBe(1);
    line.nodes[0].publish(approvedBy(open(), D));
    expect(line.submitted).toEqual([{ by: 0, approvals: 3 }]);
  });

  it("A producer has a bounded number of places, and a proposal that lost its place cannot return", () => {
    const [node] = new Line().nodes;
    for (let at = 0; at < PLACES_PER_PRODUCER; at++) node.publish(open(at));
    expect(node.publish(open(100)).error).toContain("withdraw");
    node.publish(withWithdrawal(CHAIN_ID, open(), A));
    expect([node.publish(open(100)).ok, node.publish(open(0, B)).ok]).toEqual([true, true]);
    expect([node.publish(open()).error, node.views().length]).toEqual([
      expect.stringContaining("too many later"),
      PLACES_PER_PRODUCER + 1,
    ]);
  });

  it("A producer that opens proposals without end costs few checks and log lines, and loses no proposal by it", async () => {
    const line = new Line();
    await line.pass();
    const frameOf = (signed: SignedProposal) => Buffer.from(`\xf0${JSON.stringify({ signed })}`, "latin1");
    line.nodes[0].publish(open(1_000));
    line.frames.pop();
    for (let at = 0; at < 500; at++) line.nodes[1].receive(A.publicKey, frameOf(open(at)));
    expect(line.nodes[1].views().at(-1).signed.openedAt).toBeLessThan(400);
    expect(line.logged).toBeLessThan(20);
    await line.pass(5);
    expect(line.nodes.map((node) => node.views().at(-1).signed.openedAt)).toEqual(KEYS.map(() => 1_000));
  });

  it("One node submits at once; after a crash and a standstill only the first producer does", async () => {
    const line = new Line();
    await line.pass();
    line.nodes[2].publish(approvedBy(open(), A, B, C));
    await line.pass(2);
    line.crash();
    line.canCommit = false;
    await line.pass(60);
    expect(line.submitted.map(({ by }) => by)).toEqual([2]);
    line.canCommit = true;
    await line.pass(1 + TURN_MS / 1_000);
    line.chains.fill({ ...chainAfter(2), newest: makeConfiguration(REMOVAL.producers.map(({ key }) => key)).hash });
    await line.pass(60);
    expect([line.submitted.map(({ by }) => by), line.seen]).toEqual([[2, 0], all("accepted 0")]);
  });

  it("A node that the chain refuses says why, and does not try again", async () => {
    const line = new Line();
    line.refusal = "the transaction is too large";
    line.nodes[0].publish(approvedBy(open(), A, B, C));
    await line.pass(60);
    expect(line.submitted.map(({ by }) => by)).toEqual([0, 1, 2, 3]);
    expect(line.nodes[3].views()).toMatchObject([{ state: "refused", because: line.refusal }]);
  });

  it("A proposal ends when another change comes first, but not when a crash has set its node's chain back", async () => {
    const line = new Line();
    line.nodes[0].publish(open());
    await line.pass(3);
    line.chains.splice(0, 2, chainAfter(0), chainAfter(2));
    line.crash();
    await line.pass();
    expect(line.seen.slice(0, 2)).toEqual(["open 3", "replaced 3"]);
  });
});
