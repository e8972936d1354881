/**
 * `node byzantineSource.ts start DIR` runs a node as `cairn start DIR` does. In every range of blocks that it serves,
 * one byte of one block is wrong.
 */
import { LinkLayer } from "../../net/link/linkLayer.ts";
import type { Lane } from "../../net/types.ts";
import { decodeEnvelope } from "../../net/transport/envelope.ts";
import { decodePayload } from "../../consensus/replica/protocols.ts";
import { getElement } from "../../chain/block/byteList.ts";
import { concatBytes } from "../../base/bytes.ts";
import { readDirectory, serveNode } from "../../tools/network/serveNode.ts";

const send = Reflect.get(LinkLayer.prototype, "send") as LinkLayer["send"];
LinkLayer.prototype.send = function (this: LinkLayer, to: string, lane: Lane, parts: readonly Uint8Array[]): boolean {
  return send.call(this, to, lane, lane === "bulk" ? tampered(parts) : parts);
};

/** Changes the last byte of the middle block of a range. */
function tampered(parts: readonly Uint8Array[]): readonly Uint8Array[] {
  const frame = concatBytes(...parts);
  const opened = decodeEnvelope(frame);
  const decoded = opened && decodePayload("", opened.payload);
  if (decoded?.ok !== true || decoded.value.kind !== "rangeResponse") return parts;
  const { blocks } = decoded.value.response;
  if (blocks.count === 0) return parts;
  const block = getElement(blocks, blocks.count >>> 1);
  block[block.length - 1] = (block.at(-1) as number) ^ 1;
  return [frame];
}

await serveNode(readDirectory(process.argv[3] ?? ""));
