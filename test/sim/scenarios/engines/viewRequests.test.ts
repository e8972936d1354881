/** A BFT producer with a new vote record asks the others for the view from which it may vote [B11]. */
import { expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { VIEW_REQUEST_ID } from "../../../../consensus/bft/viewSkipRequests.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { decodeEnvelope } from "../../../../net/transport/envelope.ts";
import { ViewSkipRequests } from "../../../../consensus/bft/viewSkipRequests.ts";
import { createDeclaredCostApplication, encodeCostPayload } from "../../../../tools/sim/flood/application.ts";
import { type Cluster, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { countViewChanges } from "../../../fixtures/viewChanges.ts";

function loseDisk(cluster: Cluster, loser: number): void {
  cluster.crash(loser);
  cluster.damageDisk(loser, "replaced");
  cluster.start(loser);
}

it.each([0, 1, 2, 3])(
  "Producer %i of an idle chain votes again after a lost disk, and nobody else restarts",
  (loser) => {
    const cluster = openBftCluster(4);
    cluster.commit(0);
    cluster.awaitConvergence();
    loseDisk(cluster, loser);
    cluster.runUntil("it votes again", () => cluster.status(loser).engine.status !== "recovering", 5_000);
    const { view } = cluster.head(loser);
    cluster.advance(5_000);
    expect(cluster.head(loser).view).toBe(view);
    // The next commit needs its vote, in the same view.
    cluster.crash(cluster.listOtherNodes(loser, cluster.leader)[0] as number);
    cluster.commit(loser);
    expect(cluster.head(loser).view).toBe(view);
  },
);

/** Opens a chain whose producers have last run at a thirtieth of the nominal speed, so that a deadline is 90 s. */
function openWithLongDeadlines(producers: number) {
  const cluster = openBftCluster(producers, { costs: true, application: createDeclaredCostApplication });
  const { workload, nodes } = cluster.simulation;
  const write = (at: number, execute: number, boundMs: number): void => {
    const payload = encodeCostPayload({ check: 1, execute });
    const [id] = workload.submit(cluster.node(at), [workload.makeSignedTransaction(cluster.node(at), payload, 0)]);
    cluster.runUntil("a write commits", () => cluster.findTransactionPosition(id) !== undefined, boundMs);
  };
  for (const node of nodes) node.slowness = 30;
  write(0, 10_000_000, 30_000);
  cluster.advance(5_000);
  for (const node of nodes) node.slowness = 1;
  return { cluster, write };
}

it.each([2, 3, 4].flatMap((producers) => [0, 1, 2].slice(0, producers).map((loser) => [producers, loser])))(
  "Of %i producers with long deadlines, none waits for a turn that cannot commit without producer %i",
  (producers, loser) => {
    const { cluster, write } = openWithLongDeadlines(producers);
    loseDisk(cluster, loser);
    cluster.runUntil("it votes again", () => cluster.status(loser).engine.status !== "recovering", 5_000);
    write(loser, 1, 1_000);
  },
);

it("A producer comes back although a busy leader ignores its request", () => {
  const cluster = openBftCluster(4);
  const { leader } = cluster;
  const { chainId } = cluster.simulation.genesis;
  cluster.interceptFrames(0, (lane, parts, to) => {
    const payload = lane === "urgent" && to === leader ? decodeEnvelope(concatBytes(...parts))?.payload : undefined;
    const decoded = payload && decodePayload(chainId, payload);
    const message = decoded?.ok === true && decoded.value.kind === "signed" ? decoded.value.message : undefined;
    return message?.kind === "summary" && message.content.question === VIEW_REQUEST_ID ? [] : [parts];
  });
  loseDisk(cluster, 0);
  for (let ms = 0; ms < 6_000 && cluster.status(0).engine.status === "recovering"; ms += 200) {
    cluster.submit(leader);
    cluster.advance(200);
  }
  expect(cluster.status(0).engine.status).not.toBe("recovering");
});

it("A Byzantine producer that asks for later views all the time gets ever fewer of them, and the chain goes on", () => {
  const cluster = openBftCluster(4);
  const byzantine = cluster.replaceWithScriptedPeer(3);
  const honest = [0, 1, 2];
  for (const to of honest) byzantine.connect(to);
  const viewsIn = (seconds: number, ahead: number): number => {
    const before = cluster.status(0).engine.view;
    for (let second = 0; second < seconds; second++) {
      const content = { view: cluster.status(0).engine.view + ahead, irreversibleHeight: 0, question: VIEW_REQUEST_ID };
      for (const to of honest) byzantine.sendSignedMessage(to, { kind: "summary", content });
      cluster.advance(1_000);
    }
    return cluster.status(0).engine.view - before;
  };
  expect(viewsIn(3, 7)).toBe(0);
  // Requests count after 0, 10, 30 and 70 s. The Byzantine producer's own turn may add a view to each.
  expect(viewsIn(38, 6)).toBeLessThanOrEqual(3 * 7);
  expect(viewsIn(28, 6)).toBe(0);
  cluster.commit(0);
});

it("A request for a later view makes no turn fail but the requester's own, where a fault is tolerated", () => {
  const cluster = openBftCluster(4);
  const { view } = cluster.status(0).engine;
  const byzantine = cluster.replaceWithScriptedPeer((view + 3) % 4);
  const viewChanges = countViewChanges(cluster);
  const content = { view: view + 2, irreversibleHeight: 0, question: VIEW_REQUEST_ID };
  for (const to of cluster.up) {
    byzantine.connect(to);
    byzantine.sendSignedMessage(to, { kind: "summary", content });
  }
  cluster.advance(2_000);
  expect([cluster.head(cluster.leader).view, viewChanges()]).toEqual([view + 2, 0]);
});

it("Requests for a later view are granted without a pause only where no fault is tolerated", () => {
  const grantTwice = (faults: number): boolean[] => {
    const requests = new ViewSkipRequests();
    return [1, 3].map((view) => requests.tryGrant("producer", view + 2, view, faults, 0));
  };
  expect([grantTwice(0), grantTwice(1)]).toEqual([
    [true, true],
    [true, false],
  ]);
});
