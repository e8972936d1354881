import { expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { CodeExchange } from "../../../consensus/gossip/codeExchange.ts";
import { decoded } from "./delivery.ts";

const FILES = ["one", "two", "three"].map(utf8);
const CODES = FILES.map((file) => sha256Hex(file));
const [FILE] = FILES;
const [CODE] = CODES;

/** Nodes with their files, all linked with "me", whose frames arrive at once. A node named "silent" gets none. */
function linked(files: Record<string, Record<string, Uint8Array>>, named = [CODE]) {
  const clock = { now: 0 };
  const sent: string[] = [];
  const faults: string[] = [];
  const exchangeOf = (self: string) =>
    new CodeExchange({
      now: () => clock.now,
      store: { has: (code) => code in files[self], read: (code) => files[self][code], isReferenced: () => false },
      listReferencedCodeHashes: () => named,
      storeCode: (code, file) => void (files[self][code] = file),
      reportFault: (peer, what) => void faults.push(`${peer} ${what}`),
      send: (to, frame) => {
        const message = decoded(frame);
        sent.push(`${self}>${to}${message.file?.length > 0 ? " file" : ""}`);
        if (to === "silent") return;
        if (message.kind === "codeRequest") nodes[to].onRequest(self, message);
        else nodes[to].onResponse(self, message);
      },
    });
  const nodes = Object.fromEntries(Object.keys(files).map((name) => [name, exchangeOf(name)]));
  for (const name of Object.keys(files)) if (name !== "me") nodes.me.onPeerUp(name);
  const heldAt = (now: number): number => {
    clock.now = now;
    for (const node of Object.values(nodes).toReversed()) node.tick();
    return Object.keys(files.me).length;
  };
  return { files, sent, faults, nodes, heldAt };
}

test("A node asks one neighbour after the other for code, and takes only the bytes that have the hash", () => {
  const net = linked({ me: {}, empty: {}, byzantine: { [CODE]: FILES[1] }, honest: { [CODE]: FILE } });
  net.heldAt(0);
  expect([net.files.me, net.faults]).toEqual([{ [CODE]: FILE }, ["byzantine refusedMessage"]]);
  expect(net.sent.filter((each) => each.startsWith("me"))).toEqual(["me>empty", "me>byzantine", "me>honest"]);
});

test("A node stores one file in a second, and a silent neighbour costs one timeout however many files are wanted", () => {
  const [one, two, three] = CODES.map((code, index) => ({ [code]: FILES[index] }));
  const { heldAt } = linked({ me: {}, silent: {}, a: one, b: two, c: three }, CODES);
  expect([0, 14_000, 15_000, 16_000, 17_000].map(heldAt)).toEqual([0, 0, 1, 2, 3]);
});

test("A node that loses the link over which it asked for code asks another neighbour with the next tick", () => {
  const { nodes, heldAt } = linked({ me: {}, silent: {}, honest: { [CODE]: FILE } });
  heldAt(0);
  nodes.me.onPeerDown("silent");
  expect(heldAt(1_000)).toBe(1);
});

test("A file that was not asked for is dropped, and counts against its sender", () => {
  const { nodes, files, faults } = linked({ me: {} });
  nodes.me.onResponse("peer", { kind: "codeResponse", code: CODE, file: FILE });
  expect([files.me, faults]).toEqual([{}, ["peer unrequested"]]);
});

test("A node serves only code that the chain or a proposal names", () => {
  const { nodes, sent } = linked({ me: { [CODE]: FILE, [CODES[1]]: FILES[1] } });
  for (const code of [CODES[1], CODE]) nodes.me.onRequest("silent", { kind: "codeRequest", code });
  expect(sent).toEqual(["me>silent", "me>silent file"]);
});

test("A file that arrives after its timeout is stored, and only a second copy counts against its sender", () => {
  const { nodes, files, faults, heldAt } = linked({ me: {}, silent: {} });
  for (const now of [0, 15_000]) heldAt(now);
  for (const file of [FILE, FILE]) nodes.me.onResponse("silent", { kind: "codeResponse", code: CODE, file });
  expect([files.me, faults]).toEqual([{ [CODE]: FILE }, ["silent unrequested"]]);
});
