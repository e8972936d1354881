/**
 * No signed message makes a step throw, under any engine and in any state of its receiver. Raft and VSR promise nothing
 * else against a Byzantine producer, so the other oracles are off.
 */
import { describe, expect, it } from "vitest";
import { VIEW_MAX } from "../../../../chain/constants.ts";
import { computeCounterCeiling } from "../../../../consensus/constants.ts";
import { SIGNED_CONTENT_KINDS } from "../../../../consensus/messages/engineMessages.ts";
import { CHAIN_PROOF_WAIT_MS } from "../../../../consensus/sync/catchUp/syncTarget.ts";
import { INCARNATIONS_MAX } from "../../../../consensus/messages/vsr.ts";
import { decodeFramePayload } from "../../../../tools/sim/byzantine/messageBehaviours.ts";
import { makeChainFieldSource } from "../../../../tools/sim/extreme/chainFieldSource.ts";
import { EXTREME_MESSAGES, sendExtremeMessage } from "../../../../tools/sim/extreme/messages.ts";
import { Cluster, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";

const LAST = Number.MAX_SAFE_INTEGER;
/** Time after its start in which a node believes no long leap of views, ms [E3]. */
const ARRIVAL_MS = 2 * CHAIN_PROOF_WAIT_MS + 500;

function open(engine) {
  const cluster = Cluster.open(engine === "bft" ? 4 : 3, { engine, gossip: true });
  const { leader } = cluster;
  const [byzantine, victim] = cluster.listOtherNodes(leader);
  const { oracles } = cluster.simulation;
  for (const event of ["onStart", "onSend", "onDeliver", "onPersist"]) oracles[event] = () => undefined;
  oracles.onStep = (_node, _input, effects) => {
    for (const { kind, reason } of effects)
      if (kind === "halt" && reason.code === "INVARIANT_VIOLATED") throw new Error(reason.invariant);
  };
  const toolkit = createByzantineToolkit(cluster, byzantine);
  const send = (kind, content) => toolkit.sendPayload(victim, "urgent", toolkit.signMessage({ kind, content }));
  const restart = (index, damage = "none") => {
    cluster.crash(index);
    cluster.damageDisk(index, damage);
    cluster.start(index);
  };
  const expectCommit = () => {
    cluster.write(victim, "afterwards");
    const { ledger } = cluster.node(victim).replica;
    cluster.runUntil("a write commits", () => ledger.state.read("afterwards", "irreversible") !== undefined, 10_000);
  };
  return { cluster, leader, byzantine, victim, toolkit, send, restart, expectCommit };
}

describe.each(["raft", "vsr", "bft"])("%s", (engine) => {
  it.each([
    ["is in a working cluster", undefined],
    ["has lost its leader", "none"],
    ["has lost its vote record", "record"],
    ["replaces its vote record", "confirmed"],
  ])("Extreme messages neither end a producer that %s, nor prevent its start", (_, damage) => {
    const { cluster, leader, victim, toolkit, restart } = open(engine);
    if (damage !== undefined) {
      cluster.crash(leader);
      restart(victim, damage);
    }
    cluster.advance(ARRIVAL_MS);
    // The engine's messages come first, because others get their sender throttled.
    for (const kinds of [SIGNED_CONTENT_KINDS, EXTREME_MESSAGES]) {
      for (let round = 0; round < (kinds === EXTREME_MESSAGES ? 5 : 40); round++) {
        const to = damage === undefined && round % 2 === 0 ? leader : victim;
        const source = makeChainFieldSource(toolkit, 256);
        const [{ key }, { view }, suggest] = [
          cluster.node(to),
          cluster.engineStatus(to),
          source.getPlausibleValue.bind(source),
        ];
        const addressed = { replica: key, candidate: key, primary: key, target: key, reader: key, view };
        source.getPlausibleValue = (message, field) => addressed[field] ?? suggest(message, field);
        for (const kind of Object.keys(kinds)) sendExtremeMessage(source, kind, to);
        cluster.advance(50);
      }
    }
    cluster.startAll();
    cluster.advance(2_000);
    for (const index of cluster.up) restart(index);
    cluster.advance(1_000);
  });
});

describe.each(["raft", "vsr"])("%s", (engine) => {
  it.each([
    ["that a message can hold", () => VIEW_MAX, false],
    ["that a node accepts", computeCounterCeiling, true],
  ])("Producers elect leaders after a message with the highest view %s", (_, findView, isEntered) => {
    const { cluster, leader, victim, send, expectCommit } = open(engine);
    cluster.advance(ARRIVAL_MS);
    const view = findView(cluster.node(victim).clockMs);
    send("heartbeatReply", { view, round: 0 });
    cluster.advance(2_000);
    cluster.crash(leader);
    expectCommit();
    expect(cluster.head(victim).view >= view).toBe(isEntered);
  });

  it("A producer goes on after the only other clock that it hears has shown the greatest time", () => {
    const { cluster, leader, victim, send, restart } = open(engine);
    cluster.crash(leader);
    restart(victim);
    cluster.advance(1_000);
    send("heartbeatReply", { view: 1, round: 0, clock: { clock: LAST, time: LAST } });
    cluster.advance(3_000);
    expect(new Date(cluster.node(victim).timeMs).getTime()).not.toBeNaN();
  });
});

const listStrangers = (count) =>
  Array.from({ length: count }, (_, n) => ({ replica: `${n}`.padStart(64, "0"), number: 1 }));

it.each([
  ["the greatest nonce", () => ({ nonce: LAST })],
  ["the greatest nonce that it accepts", (_, now) => ({ nonce: computeCounterCeiling(now) })],
  ["a full list of unknown replicas", () => ({ incarnations: listStrangers(INCARNATIONS_MAX) })],
  ["the greatest incarnation of itself", (replica) => ({ incarnations: [{ replica, number: LAST }] })],
])("A VSR replica recovers twice although answers name %s", (_, forge) => {
  const { cluster, leader, byzantine, victim, toolkit, send, restart, expectCommit } = open("vsr");
  let forgeries = 0;
  const { key, clockMs } = cluster.node(victim);
  cluster.interceptFrames(byzantine, (lane, parts) => {
    const { kind, content } = (lane === "urgent" && decodeFramePayload(toolkit, parts)?.message) || {};
    if (kind !== "recoveryResponse" || content.nonce === 0 || forgeries++ > 0) return [parts];
    send(kind, { ...content, ...forge(key, clockMs) });
    return [];
  });
  // The second replica learns the incarnations that the first one has adopted, and reports them back.
  for (const index of [victim, byzantine, victim]) {
    restart(index, "record");
    cluster.runUntil("it has recovered", () => cluster.engineStatus(index).status === "follower", 5_000);
  }
  expect(forgeries).toBeGreaterThan(0);
  cluster.crash(leader);
  expectCommit();
});
