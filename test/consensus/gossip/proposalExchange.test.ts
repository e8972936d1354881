import { expect, test } from "vitest";
import { ProposalExchange } from "../../../consensus/gossip/proposalExchange.ts";

const held = (id, bytes) => ({
  id,
  position: "p",
  signed: { proposal: id.padEnd(bytes), proposer: "producer", approvals: [], withdrawals: [] },
});

function linked() {
  const sent = [];
  const exchange = new ProposalExchange({
    now: () => 0,
    send: (_, { frame }) => sent.push(JSON.parse(Buffer.from(frame.subarray(1)).toString()).signed?.proposal.trim()),
  });
  exchange.onPeerUp("peer");
  return { exchange, sent };
}

test("A producer's older proposals cross a link although the neighbour asks for all of them after each one", () => {
  const { exchange, sent } = linked();
  const board = ["a", "b", "c"].map((id) => held(id, 70_000));
  for (let ticks = 0; ticks < board.length; ticks++) {
    exchange.onPeerGovernanceEpoch("peer", "p");
    exchange.tick();
    exchange.gossip(board, "p");
  }
  expect(sent.filter(Boolean)).toEqual(["c", "b", "a"]);
});
