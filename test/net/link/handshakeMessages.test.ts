// Payloads of the Init and close frames. The decoder is strict and bounded, because they come from unknown peers.

import { describe, expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import {
  CLOSE_BYTES,
  encodeClose,
  encodeInit,
  INIT_BYTES,
  decodeCloseReason,
  decodeInitMessage,
} from "../../../net/link/handshakeMessages.ts";
import { initOf } from "./nodes.ts";

const own = initOf({ name: "own" });
const reasonOf = (value: unknown): string => {
  const read = decodeInitMessage(utf8(JSON.stringify(value)), own);
  return read.ok ? "ok" : read.error.reason;
};

describe("Init frames", () => {
  test("A decoded Init equals the encoded one", () => {
    const theirs = initOf({
      name: "Zoë",
      features: ["x"],
      listenAddresses: ["/ip4/127.0.0.1/tcp/1"],
      role: "follower",
    });
    expect(decodeInitMessage(encodeInit(theirs), own)).toEqual({ ok: true, value: theirs });
  });

  test("The largest allowed Init fits its frame", () => {
    const most = initOf({
      chainId: "c".repeat(128),
      name: "ä".repeat(64),
      features: Array.from({ length: 32 }, () => "f".repeat(64)),
      listenAddresses: Array.from({ length: 16 }, () => '"'.repeat(256)),
    });
    expect(encodeInit(most).length).toBeLessThanOrEqual(INIT_BYTES);
  });

  test.each([
    ["an unknown field", { ...own, more: 1 }],
    ["a missing field", { ...own, name: undefined }],
    ["a number as text", { ...own, firstHeight: "0" }],
    ["a fraction", { ...own, irreversibleHeight: 0.5 }],
    ["a negative height", { ...own, firstHeight: -1 }],
    ["a name with a line break", { ...own, name: "a\nb" }],
    ["a name with an escape sequence", { ...own, name: "\u001b[31m" }],
    ["a long name", { ...own, name: "a".repeat(65) }],
    ["too many features", { ...own, features: Array.from({ length: 33 }, () => "f") }],
    ["a nonce in capitals", { ...own, startNonce: "A".repeat(16) }],
    ["a list", []],
    ["null", null],
  ])("An Init with %s is refused", (_what, value) => {
    expect(reasonOf(value)).toBe("badInit");
  });

  test("An Init that is not JSON or not UTF-8 is refused", () => {
    expect(decodeInitMessage(utf8("{"), own)).toMatchObject({ ok: false, error: { reason: "badInit" } });
    expect(decodeInitMessage(new Uint8Array([0xff]), own)).toMatchObject({ ok: false, error: { reason: "badInit" } });
  });

  test("The error for another chain shows no empty name for a node that hides its name", () => {
    const read = decodeInitMessage(encodeInit(initOf({ name: "", chainId: "d".repeat(64) })), own);
    expect(read).toMatchObject({ error: { detail: expect.stringContaining(`one node is on ${"d".repeat(64)}`) } });
  });

  test("The error for another chain names both chains", () => {
    const read = decodeInitMessage(encodeInit(initOf({ name: "theirs", chainId: "d".repeat(64) })), own);
    expect(read).toMatchObject({ ok: false, error: { reason: "wrongChain" } });
    if (!read.ok)
      for (const part of ["own", "theirs", own.chainId, "d".repeat(64)]) expect(read.error.detail).toContain(part);
  });

  test("The error for another major version names the versions, whatever else the Init contains", () => {
    expect(reasonOf({ ...own, versionMajor: 2 })).toBe("wrongVersion");
    expect(reasonOf({ versionMajor: 7, hello: "future" })).toBe("wrongVersion");
    expect(reasonOf({ ...own, versionMinor: 9 })).toBe("ok");
  });

  test("This node's own Init must keep the same limits", () => {
    expect(() => encodeInit(initOf({ name: "a".repeat(65) }))).toThrow();
  });

  test("A name is sent without the format characters that some scripts write", () => {
    const read = decodeInitMessage(encodeInit(initOf({ name: "نود\u200cها" })), own);
    expect(read.ok && read.value.name).toBe("نودها");
  });
});

describe("close frames", () => {
  test("The decoded reason equals the encoded one, with short and safe text", () => {
    expect(decodeCloseReason(encodeClose("shutdown", "bye"))).toEqual({
      ok: true,
      value: { reason: "shutdown", detail: "bye" },
    });
    const long = encodeClose("misbehaviour", "\u001b".repeat(2_000) + "\u{1f600}".repeat(500));
    expect(long.length).toBeLessThanOrEqual(CLOSE_BYTES);
    const read = decodeCloseReason(long);
    expect(read).toEqual({ ok: true, value: { reason: "misbehaviour", detail: expect.stringMatching(/^\P{Cc}+$/u) } });
  });

  test("An unknown reason closes the link all the same", () => {
    const read = decodeCloseReason(utf8(JSON.stringify({ reason: "boredom", detail: "x" })));
    expect(read).toMatchObject({ ok: true, value: { reason: "connectionLost" } });
  });

  test("Other content is refused", () => {
    expect(decodeCloseReason(utf8("{}"))).toMatchObject({ ok: false, error: { reason: "undecodable" } });
  });
});
