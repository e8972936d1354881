import { expect, it } from "vitest";
import { PlumtreeLinks } from "../../../net/transport/plumtreeLinks.ts";

it("A node takes back its prune if that link brings the next block first", () => {
  const sent = [];
  const links = new PlumtreeLinks({
    now: () => 0,
    sendPrune: (peer) => sent.push(`prune ${peer}`),
    sendGraft: (peer) => sent.push(`graft ${peer}`),
    onStateChanged: () => undefined,
  });
  for (const peer of ["relay", "leader"]) links.onPeerUp(peer);
  links.onBlockArrived("closing", "relay");
  links.onBlockArrived("closing", "leader");
  links.onBlockArrived("opening", "leader");
  expect(sent).toEqual(["prune leader", "graft leader"]);
  expect(links.isActive("leader")).toBe(true);
});
