/** Linearizable reads: questions of a node to the leader, and a leader's answers [R2]. */
import { describe, expect, it } from "vitest";
import { READ_RETRY_MS } from "../../../consensus/reads/quorumReads.ts";
import {
  LinearizableReads,
  createRequestIdGenerator,
  READ_REQUESTERS_MAX,
  READ_TIMEOUT_MS,
  READS_MAX,
} from "../../../consensus/reads/linearizableReads.ts";
import { toHex } from "../../../base/bytes.ts";
import { decodePayload } from "../../../consensus/replica/protocols.ts";
import { CHAIN_ID, fakeSignature, KEYS } from "../../fixtures/naiveChain.ts";

const [SELF, LEADER, NEXT, A, B] = KEYS;

class Node {
  now = 1_000;
  readonly state = { view: 1, leader: LEADER };
  readonly irreversible = { height: 5, setsAfter: { current: {} } };
  readonly engine: number[] = [];
  readonly sent: { to: string; number: number; height?: number }[] = [];
  readonly told: unknown[] = [];
  #signed = 0;
  readonly reads = new LinearizableReads(
    {
      options: {
        self: SELF,
        genesis: { chainId: CHAIN_ID, engine: "raft" },
        seed: 1,
        // Numbers of questions are taken from the first six bytes: 1, 2 and so on.
        sign: () => new Uint8Array(64).with(5, ++this.#signed),
      },
      now: () => this.now,
      ledger: { irreversible: this.irreversible, head: this.irreversible, isVoter: () => true },
      effects: { add: ({ kind: _, ...outcome }) => void this.told.push(outcome) },
    },
    {
      unicast: (to, _, payload) => {
        const { value } = decodePayload(CHAIN_ID, payload);
        const { number, height } = value.answer ?? value;
        this.sent.push({ to, number, ...(height !== undefined && { height }) });
      },
    },
    { flush: () => undefined },
    () => ({ state: this.state, lead: { requestReadIndex: (question) => void this.engine.push(question) } }),
    { mayBeSuperseded: false },
  );
  read(...requests: number[]): void {
    for (const request of requests) this.reads.read(request);
    this.reads.onStepEnd();
  }
  pass(ms: number): void {
    this.now += ms;
    this.reads.tick();
    this.reads.onStepEnd();
  }
  reply(number: number, height: number, from = LEADER): void {
    this.reads.onReadIndexReply(from, number, height);
    this.reads.onStepEnd();
  }
}

it("The numbers of read index requests cannot be predicted without the node's key", () => {
  const numbersOf = (secret: string): number[] => {
    const sign = (digest: Uint8Array): Uint8Array => fakeSignature(`${secret} ${toHex(digest)}`);
    const numbers = createRequestIdGenerator({ seed: 7, sign });
    return [numbers(), numbers(), numbers()];
  };
  const [ours, theirs] = [numbersOf("ours"), numbersOf("theirs")];
  expect(new Set([...ours, ...theirs]).size).toBe(6);
  for (const each of ours) expect(Number.isSafeInteger(each)).toBe(true);
  expect((ours[1] as number) - (ours[0] as number)).not.toBe((ours[2] as number) - (ours[1] as number));
});

describe("A node that asks for a read index", () => {
  it("A node asks once for all waiting reads, and reads when its state has reached the index", () => {
    const node = new Node();
    node.read(1, 2);
    node.read(3);
    expect(node.sent).toEqual([{ to: LEADER, number: 1 }]);
    node.reply(1, 7);
    expect(node.told).toEqual([]);
    expect(node.sent[1]).toEqual({ to: LEADER, number: 2 });
    node.irreversible.height = 7;
    node.reads.onStepEnd();
    expect(node.told).toEqual([{ requests: [1, 2], height: 7 }]);
  });

  it("A read index is accepted only from the leader that was asked, and for the pending request", () => {
    const node = new Node();
    node.read(1);
    node.reply(1, 5, "another");
    node.reply(2, 5);
    expect(node.told).toEqual([]);
    node.reply(1, 5);
    expect(node.told).toEqual([{ requests: [1], height: 5 }]);
  });

  it("A node repeats a read index request with the same number, so that a slow answer is accepted", () => {
    const node = new Node();
    node.read(1);
    for (let i = 0; i < 3; i++) node.pass(READ_RETRY_MS);
    expect(node.sent).toEqual(Array.from({ length: 4 }, () => ({ to: LEADER, number: 1 })));
    node.reply(1, 5);
    expect(node.told).toEqual([{ requests: [1], height: 5 }]);
  });

  it("A node asks a new leader, and ignores the answer of the one before", () => {
    const node = new Node();
    node.read(1);
    node.state.leader = NEXT;
    node.state.view = 2;
    node.pass(1);
    expect(node.sent[1]).toEqual({ to: NEXT, number: 2 });
    node.reply(1, 5);
    expect(node.told).toEqual([]);
  });

  it("Reads are refused when no leader answers, when the state is behind, and when too many wait", () => {
    const node = new Node();
    node.state.leader = undefined;
    node.read(1);
    expect(node.reads.deadline).toBe(1_000 + READ_TIMEOUT_MS);
    node.pass(READ_TIMEOUT_MS);
    node.state.leader = LEADER;
    node.read(2);
    node.reply(1, 9);
    node.pass(READ_TIMEOUT_MS);
    expect(node.told).toEqual([
      { requests: [1], why: "noLeader" },
      { requests: [2], why: "behind" },
    ]);
    expect([node.reads.waiting, node.reads.deadline]).toEqual([0, Number.POSITIVE_INFINITY]);
    node.read(...Array.from({ length: READS_MAX + 1 }, (_, i) => 10 + i));
    expect(node.told.at(-1)).toEqual({ requests: [10 + READS_MAX], why: "busy" });
  });
});

describe("A leader that is asked for a read index", () => {
  it("A leader confirms one read index request per peer at a time, and then that peer's newest one", () => {
    const node = new Node();
    node.reads.onReadIndexRequest(A, 1);
    node.reads.onReadIndexRequest(A, 1);
    node.reads.onReadIndexRequest(A, 2);
    node.reads.onReadIndexRequest(A, 3);
    node.reads.onReadIndexRequest(B, 1);
    expect([node.engine, node.reads.askers]).toEqual([[1, 2], 2]);
    node.reads.onEngineReadIndex([1, 2], 8);
    expect(node.sent).toEqual([
      { to: A, number: 1, height: 8 },
      { to: B, number: 1, height: 8 },
    ]);
    expect(node.engine).toEqual([1, 2, 3]);
    node.reads.onEngineReadIndex([3], 8);
    expect(node.sent[2]).toEqual({ to: A, number: 3, height: 8 });
    expect(node.reads.askers).toBe(0);
    // A repeated question is not asked twice.
    node.reads.onReadIndexRequest(NEXT, 1);
    node.reads.onReadIndexRequest(NEXT, 1);
    node.reads.onEngineReadIndex([4], 8);
    expect([node.engine, node.reads.askers]).toEqual([[1, 2, 3, 4], 0]);
  });

  it("A former leader answers nothing, and a peer whose link is down is forgotten", () => {
    const node = new Node();
    node.reads.onReadIndexRequest(A, 1);
    node.reads.onReadIndexRequest(B, 1);
    node.reads.onPeerDown(B);
    node.reads.onEngineReadIndex([1], undefined);
    node.reads.onEngineReadIndex([2], 8);
    expect([node.sent, node.reads.askers]).toEqual([[], 0]);
  });

  it("A leader keeps read index requests of a bounded number of peers", () => {
    const node = new Node();
    for (let i = 0; i <= READ_REQUESTERS_MAX; i++) node.reads.onReadIndexRequest(`asker ${i}`, 1);
    expect([node.reads.askers, node.engine.length]).toEqual([READ_REQUESTERS_MAX, READ_REQUESTERS_MAX]);
  });
});
