/** Hellos by which a scripted peer makes a node ask it for the proof of its chain. */
import type { BlockRef } from "../../../../chain/block/header.ts";
import { decodeSyncMessage, STREAM_MESSAGES } from "../../../../consensus/sync/streamMessages.ts";
import type { ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";

export const FAR_AHEAD = { view: 1_000, height: 100_000, id: "a".repeat(64) };

/** Answers a node's last hello with one that shows this block as certified. */
export function sayHello(peer: ScriptedPeer, to: number, seq: number, { view, height, id }: BlockRef): void {
  const heard = peer.heard.flatMap(({ from, lane, frame }) =>
    from === to && lane === "chain" ? [decodeSyncMessage(frame)] : [],
  );
  const echo = Math.max(0, ...heard.map((each) => (each.ok && each.value.kind === "hello" ? each.value.hello.seq : 0)));
  const head = { view, height, id };
  peer.sendFrame(
    to,
    "chain",
    STREAM_MESSAGES.hello.encode({ seq, echo, head, certified: head, locator: [{ height, id }] }),
  );
}
