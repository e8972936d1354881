/** Open proposals on four nodes in memory, linked in a line, with real signatures and a chain that the test moves. */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { decodeProducerChange, type ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { SignedProposal } from "../../../src/api/proposals.ts";
import { addApproval } from "../../../src/governance/proposalFile.ts";
import { type NodeKey, nodeKeyFromSeed } from "../../../src/directory/keys.ts";
import { OpenProposals, SUBMIT_STAGGER_MS } from "../../../consensus/gossip/openProposals.ts";
import {
  type ProposalBoard,
  type GovernanceState,
  PROPOSALS_PER_PRODUCER,
} from "../../../consensus/gossip/storedProposals.ts";
import {
  LIFETIME_MAX_MS,
  createSignedProposal,
  withApprovals,
  withWithdrawal,
} from "../../../consensus/gossip/signedProposal.ts";
import { verifySignature } from "../../../src/system/signatureThreadPool.ts";
import { proposalsFileSchema } from "../../../src/node/proposals/proposalsFile.ts";
import { encodeGossip } from "../../../consensus/gossip/messages.ts";
import { decoded } from "./delivery.ts";
import { RULES_VERSION, NEWCOMER_RULES } from "../../../chain/versions.ts";
import { DEFAULT_LIMITS } from "../../../src/directory/genesisFile.ts";

const CHAIN_ID = "ab".repeat(32);
const [A, B, C, D, STRANGER] = [1, 2, 3, 4, 5].map((fill) => nodeKeyFromSeed(new Uint8Array(32).fill(fill)));
const KEYS = [A, B, C, D];
const SET = KEYS.map(({ publicKey: key }, index) => ({ key, name: `node${index}`, address: "" }));
const CONFIGURATION = makeConfiguration(SET.map(({ key }) => key));
const REMOVAL: ProducerProposal = { base: CONFIGURATION.hash, changesBefore: 1, producers: SET.slice(0, 3) };
const HOUR_MS = 3_600_000;

function chainAfter(changes: number, version = RULES_VERSION): GovernanceState {
  const rules = { engine: "raft", versions: { rules: version, application: 1 }, terms: {} } as const;
  const base = { ...rules, limits: DEFAULT_LIMITS, configuration: CONFIGURATION, isUnderWay: false, changes } as const;
  return {
    chainId: CHAIN_ID,
    height: changes,
    base,
    governed: { ...rules, producers: SET },
    newest: CONFIGURATION.hash,
  };
}

const open = (openedAt = 0, key = A) =>
  createSignedProposal(CHAIN_ID, REMOVAL, { openedAt, expiresAt: openedAt + HOUR_MS }, key);
const approvedBy = (signed: SignedProposal, ...keys: NodeKey[]) =>
  withApprovals(signed, keys.reduce(addApproval, { chainId: CHAIN_ID, proposal: REMOVAL, approvals: [] }).approvals);

class Line {
  time = 0;
  canCommit = true;
  logged = 0;
  /** The chain's answer to a submission. */
  refusal: string | undefined;
  readonly chains = KEYS.map(() => chainAfter(1));
  readonly disks = KEYS.map(() => "[]");
  /** Link `i` joins node `i` and the next node. */
  readonly #links = [false, false, false];
  readonly frames = [];
  readonly faults: string[] = [];
  readonly submitted: { by: number; approvals: number }[] = [];
  readonly nodes = KEYS.map((_, index) => this.#start(index));
  #delivered = 0;

  constructor(links = [0, 1, 2]) {
    for (const index of links) this.link(index);
  }

  #start(index: number): OpenProposals {
    const submit = (payload: Uint8Array, _, refuse) => {
      this.submitted.push({ by: index, approvals: decodeProducerChange(payload).approvals.length });
      if (this.refusal !== undefined) refuse(this.refusal);
    };
    const host = {
      self: SET[index].key,
      getCommonTime: () => this.time,
      now: () => this.time,
      getGovernanceState: () => this.chains[index],
      canChainCommit: () => this.canCommit,
      verify: verifySignature,
      saveProposals: (board: ProposalBoard) => void (this.disks[index] = JSON.stringify(board)),
      submitter: { isWaiting: false, submit },
      send: (to: string, frame) =>
        void this.frames.push({ from: index, to: SET.findIndex(({ key }) => key === to), frame }),
      reportFault: (_, what: string) => void this.faults.push(what),
      log: () => {
        this.logged++;
      },
    };
    return new OpenProposals(host, proposalsFileSchema.parse(JSON.parse(this.disks[index])));
  }

  /** Makes a link, or replaces it by a new one. */
  link(index: number): void {
    this.#links[index] = true;
    this.nodes[index].onPeerUp(SET[index + 1].key);
    this.nodes[index + 1].onPeerUp(SET[index].key);
  }

  /** Publishes at a node, as its shell does. */
  publish(index: number, signed: SignedProposal) {
    const judged = this.nodes[index].validate(signed, this.time);
    if (!judged.ok) return judged;
    if (judged.value.board !== undefined) this.disks[index] = JSON.stringify(judged.value.board);
    this.nodes[index].onPublished(signed);
    return { ok: true, value: judged.value.view };
  }

  deliver(from: number, to: number, frame): void {
    const message = decoded(frame);
    if (message.kind === "position") this.nodes[to].onPeerGovernanceEpoch(SET[from].key, message.position);
    else this.nodes[to].onProposal(SET[from].key, message.signed);
  }

  /** Hands a node a proposal in the name of a neighbour. */
  say(from: number, to: number, signed: SignedProposal): void {
    this.deliver(from, to, encodeGossip({ kind: "proposal", signed }));
  }

  /** Drops the frames that are on their way. */
  lose(): void {
    this.#delivered = this.frames.length;
  }

  /** Kills all nodes, and starts them from their disks. */
  crash(): void {
    this.lose();
    for (const index of KEYS.keys()) this.nodes[index] = this.#start(index);
    for (const [index, isUp] of this.#links.entries()) if (isUp) this.link(index);
  }

  pass(seconds = 1): void {
    for (let second = 0; second < seconds; second++) {
      this.time += 1_000;
      for (const node of this.nodes) node.tick();
      while (this.#delivered < this.frames.length) {
        const { from, to, frame } = this.frames[this.#delivered++];
        this.deliver(from, to, frame);
      }
    }
  }

  /** State and missing approvals of each node's newest proposal. */
  get seen(): string[] {
    return this.nodes
      .map((node) => node.listProposals(this.time).at(-1))
      .map((view) => (view ? `${view.state} ${view.missing}` : "none"));
  }
}

const all = (seen: string): string[] => KEYS.map(() => seen);

describe("Open proposals", () => {
  it("Code is expected only while its proposal is open and has more approvals than its proposer's", () => {
    const [line, code] = [new Line(), "cd".repeat(32)];
    const proposal = { ...REMOVAL, code };
    const signed = createSignedProposal(CHAIN_ID, proposal, { openedAt: 0, expiresAt: HOUR_MS }, A);
    const approve = (key: NodeKey) =>
      withApprovals(signed, addApproval({ chainId: CHAIN_ID, proposal, approvals: [] }, key).approvals);
    const expected = [approve(A), approve(B), withWithdrawal(CHAIN_ID, signed, A)].map((each) => {
      line.publish(0, each);
      return line.nodes[0].listNearlyApprovedCodeHashes();
    });
    expect(expected).toEqual([[], [code], []]);
  });

  it("Approvals given at different nodes reach every node, and are resent at growing intervals", () => {
    const line = new Line();
    line.publish(0, approvedBy(open(), A));
    line.publish(3, approvedBy(open(), D, D));
    line.pass(2);
    expect(line.seen).toEqual(all("open 1"));
    line.pass(400);
    const { length } = line.frames;
    line.pass(200);
    expect([line.frames.length, line.submitted]).toEqual([length, []]);
  });

  it.each(["position", "proposal"])("A %s that a full lane has dropped is sent again", (kind) => {
    const line = new Line();
    if (kind === "proposal") line.pass(400);
    line.publish(0, open());
    line.lose();
    line.pass(4);
    expect(line.seen[1]).toBe("none");
    line.pass(4);
    expect(line.seen).toEqual(all("open 3"));
  });

  it("A node that was away and behind learns the proposals when it has caught up", () => {
    const line = new Line([0]);
    line.chains[2] = chainAfter(0);
    line.publish(0, approvedBy(open(), A));
    line.pass(2);
    line.link(1);
    line.pass(2);
    line.chains[2] = chainAfter(1);
    line.pass(2);
    expect(line.seen).toEqual(["open 2", "open 2", "open 2", "none"]);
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
    [
      "too long a life",
      createSignedProposal(CHAIN_ID, REMOVAL, { openedAt: 0, expiresAt: LIFETIME_MAX_MS + 1 }, A),
      "90 days",
    ],
    ["a replaced base", createSignedProposal(CHAIN_ID, { ...REMOVAL, changesBefore: 0 }, open(), A), "BASE_REPLACED"],
  ])("A node refuses %s", (_, signed, why) => {
    const line = new Line();
    const [node] = line.nodes;
    expect([line.publish(0, signed), node.listProposals(line.time)]).toEqual([
      { ok: false, error: expect.stringContaining(why) },
      [],
    ]);
  });

  it("A node refuses a field of later rules", () => {
    const line = new Line();
    line.chains.fill(chainAfter(1, NEWCOMER_RULES - 1));
    const forced = createSignedProposal(CHAIN_ID, { ...REMOVAL, force: true }, open(), A);
    expect(line.publish(0, forced)).toEqual({ ok: false, error: expect.stringContaining("CHANGE_UNDECODABLE") });
  });

  it("A forged proposal counts against its sender, and nothing more is read until the next link", () => {
    const line = new Line();
    line.pass();
    line.say(0, 1, { ...open(), expiresAt: 1 });
    line.publish(0, open());
    line.pass(2);
    expect([line.seen[1], line.faults]).toEqual(["none", ["refusedMessage"]]);
    line.link(0);
    line.pass(2);
    expect(line.seen).toEqual(all("open 3"));
  });

  it("A withdrawn or expired proposal stays ended after a crash, whatever is replayed or approved", () => {
    const line = new Line();
    line.publish(0, approvedBy(open(), A, B));
    line.publish(0, withWithdrawal(CHAIN_ID, open(), A));
    line.publish(1, open(1, B));
    line.pass(3);
    line.time += HOUR_MS;
    line.crash();
    for (const signed of [open(), open(1, B)]) line.publish(3, approvedBy(signed, A, B, C, D));
    line.pass(20);
    const states = line.nodes.map((node) =>
      node
        .listProposals(line.time)
        .map(({ state }) => state)
        .join(),
    );
    expect([states, line.submitted]).toEqual([all("withdrawn,expired"), []]);
  });

  it("An approval that was taken back does not count, and is not submitted", () => {
    const line = new Line();
    line.publish(0, approvedBy(open(), A, B));
    line.publish(0, withWithdrawal(CHAIN_ID, open(), B));
    expect(line.publish(0, approvedBy(open(), B, C)).value.missing).toBe(1);
    line.publish(0, approvedBy(open(), D));
    expect(line.submitted).toEqual([{ by: 0, approvals: 3 }]);
  });

  it("A node keeps a bounded number of proposals per producer, and refuses one that it has evicted", () => {
    const line = new Line();
    const [node] = line.nodes;
    for (let at = 0; at < PROPOSALS_PER_PRODUCER; at++) line.publish(0, open(at));
    expect(line.publish(0, open(100)).error).toContain("withdraw");
    line.publish(0, withWithdrawal(CHAIN_ID, open(), A));
    expect([line.publish(0, open(100)).ok, line.publish(0, open(0, B)).ok]).toEqual([true, true]);
    expect([line.publish(0, open()).error, node.listProposals(line.time).length]).toEqual([
      expect.stringContaining("too many later"),
      PROPOSALS_PER_PRODUCER + 1,
    ]);
  });

  it(
    "A producer that opens proposals without end costs few log lines, and loses no proposal by it",
    { tags: ["slow"] },
    () => {
      const line = new Line();
      line.pass();
      line.publish(0, open(1_000));
      line.lose();
      for (let at = 0; at < 500; at++) line.say(0, 1, open(at));
      expect(line.logged).toBeLessThan(20);
      line.pass(5);
      expect(line.nodes.map((node) => node.listProposals(line.time).at(-1).signed.openedAt)).toEqual(
        KEYS.map(() => 1_000),
      );
    },
  );

  it("A producer that opens a large proposal every second keeps no other proposal from crossing a link", () => {
    const line = new Line();
    const entry = (index: number) => ({
      key: index.toString(16).padStart(64, "0"),
      name: "",
      address: "a".repeat(256),
    });
    const large = { ...REMOVAL, producers: Array.from({ length: 200 }, (_, index) => entry(index + 1)) };
    const flood = (openedAt: number) =>
      line.say(0, 1, createSignedProposal(CHAIN_ID, large, { openedAt, expiresAt: HOUR_MS }, A));
    line.pass(2);
    flood(0);
    line.publish(1, open(100, B));
    // Neither the oldest nor the newest proposals may come first.
    for (const openedAt of [1, 200, 2, 201]) {
      flood(openedAt);
      line.pass();
    }
    expect(line.nodes[3].listProposals(line.time).map(({ proposer }) => proposer.name)).toContain("node1");
  });

  it("The code of every producer's newest proposal is fetched before that of older proposals", () => {
    const line = new Line();
    line.chains[0].base.versions.rules = RULES_VERSION;
    const naming = (openedAt: number, key: NodeKey) =>
      createSignedProposal(
        CHAIN_ID,
        { ...REMOVAL, code: `${openedAt}`.repeat(64) },
        { openedAt, expiresAt: HOUR_MS },
        key,
      );
    for (const [openedAt, key] of [A, A, B, A, A].entries()) line.publish(0, naming(openedAt + 1, key));
    expect(
      line.nodes[0]
        .listCodeHashes()
        .map((code) => code[0])
        .join(""),
    ).toBe("53421");
  });

  it("An approved proposal is submitted at once by one node, and after a crash only by the first producer", () => {
    const line = new Line();
    line.pass();
    line.publish(2, approvedBy(open(), A, B, C));
    line.pass(2);
    line.crash();
    line.canCommit = false;
    line.pass(60);
    expect(line.submitted.map(({ by }) => by)).toEqual([2]);
    line.canCommit = true;
    line.pass(1 + SUBMIT_STAGGER_MS / 1_000);
    line.chains.fill({ ...chainAfter(2), newest: makeConfiguration(REMOVAL.producers.map(({ key }) => key)).hash });
    line.pass(60);
    expect([line.submitted.map(({ by }) => by), line.seen]).toEqual([[2, 0], all("accepted 0")]);
  });

  it("A node whose submission of a proposal is refused reports why, and does not retry", () => {
    const line = new Line();
    line.refusal = "the transaction is too large";
    line.publish(0, approvedBy(open(), A, B, C));
    line.pass(60);
    expect(line.submitted.map(({ by }) => by)).toEqual([0, 1, 2, 3]);
    expect(line.nodes[3].listProposals(line.time)).toMatchObject([{ state: "refused", because: line.refusal }]);
  });

  it("A proposal that has just ended stays visible, although another producer dates its own far ahead", () => {
    const line = new Line([]);
    for (let changesBefore = 1; changesBefore <= 4; changesBefore++) {
      const publish = (openedAt: number, key: NodeKey) =>
        line.publish(
          0,
          createSignedProposal(
            CHAIN_ID,
            { ...REMOVAL, changesBefore },
            { openedAt, expiresAt: openedAt + HOUR_MS },
            key,
          ),
        );
      for (let place = 0; place < PROPOSALS_PER_PRODUCER; place++) publish(2 ** 52 + place, D);
      const { id } = publish(line.time, A).value;
      line.chains.fill(chainAfter(changesBefore + 1));
      line.pass();
      expect(line.nodes[0].listProposals(line.time).map((view) => view.id)).toContain(id);
    }
  });

  it("A proposal ends when another change comes first, but not when a crash has set its node's chain back", () => {
    const line = new Line();
    line.publish(0, open());
    line.pass(3);
    line.chains.splice(0, 2, chainAfter(0), chainAfter(2));
    line.crash();
    line.pass();
    expect(line.seen.slice(0, 2)).toEqual(["open 3", "replaced 3"]);
  });
});
