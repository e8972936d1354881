/** Reports, proposals and code in whole replicas. */
import { expect, test } from "vitest";
import { utf8 } from "../../../../base/bytes.ts";
import { sha256Hex } from "../../../../base/hash.ts";
import { encodeGossip } from "../../../../consensus/gossip/messages.ts";
import { findFrameFeature } from "../../../../consensus/replica/protocols.ts";
import { ProposalWorkload } from "../../../../tools/sim/proposalWorkload.ts";
import { runSimulation } from "../../../../tools/sim/run.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { proposalOf } from "../../../fixtures/proposals.ts";

const FILE = utf8("packed application");
const code = sha256Hex(FILE);
const FOLLOWER = 3;

const open = (options = {}) => Cluster.open(3, { followers: 1, gossip: true, ...options });
const viewsAt = (cluster: Cluster, index: number) =>
  cluster.node(index).replica.proposals.listProposals(cluster.node(index).timeMs);

test("A halted node reports its halt, learns proposals and fetches their code, and sends and writes nothing else", () => {
  const cluster = open();
  const halted = cluster.node(FOLLOWER);
  halted.step({
    kind: "halt",
    reason: { code: "OPERATOR_REJECTED", id: code, cause: { code: "OPERATOR_REJECTED", detail: "" } },
  });
  const done = new Set<string>();
  cluster.simulation.listeners.push({
    onStep: (node, _, effects) => {
      for (const effect of node === halted ? effects : [])
        done.add(effect.kind === "send" ? (findFrameFeature(effect.lane, effect.parts[0]) ?? "send") : effect.kind);
    },
  });
  for (const index of cluster.listOtherNodes(FOLLOWER)) cluster.simulation.network.breakLink(FOLLOWER, index);
  cluster.node(0).gossipFiles.code.set(code, FILE);
  cluster.node(0).publishProposal(proposalOf(cluster, 0, { code }));
  cluster.commit(cluster.leader);
  cluster.advance(5_000);
  expect(cluster.node(1).replica.reports.all.get(halted.key).report.problems).toEqual(["HALTED"]);
  expect(halted.gossipFiles.read(code)).toEqual(FILE);
  expect([...done].toSorted().join(" ")).toBe("code/1 keepCode keepProposals log proposals/1 reports/1 setTimer");
});

test("A peer that lists no feature, as commands do, gets no gossip, and its gossip counts against it", () => {
  const cluster = open();
  const node = cluster.node(0);
  node.publishProposal(proposalOf(cluster, 0, { code }));
  cluster.advance(2_000);
  const peer = "ab".repeat(32);
  const { lane, frame } = encodeGossip({ kind: "codeRequest", code });
  const effects = [
    { kind: "peerUp", peer },
    { kind: "received", from: peer, lane, frame },
  ].flatMap((input) => node.replica.step(input, 0, node.clockMs));
  expect(effects.filter((each) => each.kind === "send" && findFrameFeature(each.lane, each.parts[0]))).toEqual([]);
  expect(cluster.status(0).faults.refusedMessage).toBe(1);
});

test("A follower whose gossip does not decode loses its link", () => {
  const cluster = open();
  const peer = cluster.replaceWithScriptedPeer(FOLLOWER);
  peer.connect(0);
  peer.sendFrame(0, "urgent", Uint8Array.of(0xf0, 0x7b));
  cluster.advance(10);
  expect([peer.isConnected(0), cluster.status(0).faults.undecodable]).toEqual([false, 1]);
});

test("An approved proposal takes effect by one transaction, which every node names also after a crash", () => {
  const cluster = open();
  cluster.advance(2_000);
  for (const index of [0, 1]) cluster.node(index + 2).publishProposal(proposalOf(cluster, 0, { code }, [index]));
  cluster.simulation.listeners.push({
    onCommit: ({ transactionIds }) =>
      cluster.simulation.oracles.transactions.onSubmit(Buffer.from(transactionIds).toString("hex")),
  });
  cluster.runUntil("the follower has the change", () => viewsAt(cluster, FOLLOWER)[0].state === "accepted", 10_000);
  cluster.crash(FOLLOWER);
  cluster.start(FOLLOWER);
  cluster.advance(20_000);
  const ends = cluster.up.map((index) =>
    viewsAt(cluster, index).map(({ state, transaction }) => [state, transaction?.byNode]),
  );
  expect(ends).toEqual(cluster.up.map(() => [["accepted", true]]));
  expect(cluster.simulation.oracles.transactions.placed).toBe(1);
});

test("A node does not submit an approval that its disk has damaged, and says so", () => {
  const cluster = Cluster.open(1, { gossip: true });
  const node = cluster.node(0);
  const signed = proposalOf(cluster, 0, { code }, [0]);
  const [held] = node.replica.proposals.validate(signed, node.timeMs).value.board;
  cluster.crash(0);
  node.gossipFiles.board = [
    { ...held, signed: { ...signed, approvals: [{ producer: node.key, signature: signed.signature }] } },
  ];
  cluster.start(0);
  cluster.advance(10_000);
  expect(viewsAt(cluster, 0)).toMatchObject([{ state: "refused", because: "a stored approval is damaged" }]);
});

test("A node says why the chain refuses the transaction of an approved proposal", () => {
  const cluster = open({ limits: { transactionBytes: 200 } });
  cluster.advance(2_000);
  cluster.node(1).publishProposal(proposalOf(cluster, 0, { code }, [0, 1]));
  expect(viewsAt(cluster, 1)).toMatchObject([{ state: "refused", because: expect.stringContaining("TOO_LARGE") }]);
});

test("A drawn run with gossip has proposals that are accepted, withdrawn and expired", () => {
  const states = new Set();
  const { violation } = runSimulation({
    seed: 1,
    producers: 3,
    faults: "crashing",
    changes: true,
    gossip: true,
    listener: { onStep: ({ gossipFiles }) => gossipFiles.board.forEach(({ end }) => states.add(end?.state)) },
  });
  expect(violation).toBeUndefined();
  expect([...states]).toEqual(expect.arrayContaining(["accepted", "withdrawn", "expired"]));
});

test("Right after an upgrade of the rules, the simulated operator of a single producer proposes the next version", () => {
  const cluster = Cluster.open(1, { engine: "bft", rules: 1, gossip: true });
  const { simulation } = cluster;
  const { ledger } = cluster.node(0).replica;
  const decided = () => ledger.irreversible.setsAfter.current.versions?.rules;
  const proposers = new ProposalWorkload(simulation);
  cluster.runUntil("the upgrade ends", () => decided() === 2, 30_000);
  expect(ledger.state.getVersionsAt("irreversible").rules).toBe(1);
  simulation.faults.heal();
  simulation.run(proposers.awaitProposalApplied(simulation.nodes, 0));
  cluster.runUntil("the next upgrade ends", () => decided() === 3, 5_000);
});
