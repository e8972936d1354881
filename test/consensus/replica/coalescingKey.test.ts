import { describe, expect, it } from "vitest";
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { encodeSigned } from "../../../consensus/messages/engineMessages.ts";
import { READ_MESSAGES } from "../../../consensus/reads/messages.ts";
import { encodeCertificatePayload } from "../../../consensus/sync/messages.ts";
import { BLOCK_PREFIX, STREAM_MESSAGES } from "../../../consensus/sync/streamMessages.ts";
import { encodeEnvelope } from "../../../net/transport/envelope.ts";
import { getCoalescingKey } from "../../../consensus/replica/coalescingKey.ts";
import { CHAIN_ID, fakeSignature, KEYS } from "../../fixtures/naiveChain.ts";

const [A, B] = KEYS as [string, string];

function framed(source: string, destination: string, payload: Uint8Array): Uint8Array {
  return Buffer.concat(encodeEnvelope({ source, destinations: [destination], ttl: 1, broadcast: false }, payload));
}

const heartbeat = (round: number): Uint8Array =>
  encodeSigned(CHAIN_ID, A, { kind: "heartbeat", content: { view: 1, round, irreversibleHeight: 0 } }, () =>
    fakeSignature("x"),
  );
const reply = (round: number): Uint8Array =>
  encodeSigned(CHAIN_ID, A, { kind: "heartbeatReply", content: { view: 1, round } }, () => fakeSignature("x"));

describe("Messages that a newer one replaces in a full lane", () => {
  it("On the urgent lane a message replaces older ones of its sender, recipients and kind", () => {
    const key = (frame: Uint8Array): string | undefined => getCoalescingKey("urgent", frame);
    const first = key(framed(A, B, heartbeat(1)));
    expect(first).toBeDefined();
    expect(key(framed(A, B, heartbeat(2)))).toBe(first);
    for (const other of [framed(B, A, heartbeat(1)), framed(A, A, heartbeat(1)), framed(A, B, reply(1))]) {
      expect(key(other)).not.toBe(first);
    }
    expect(key(framed(A, B, encodeCertificatePayload(Uint8Array.of(1))))).toBeDefined();
    // Each question needs its own answer.
    expect(key(framed(A, B, READ_MESSAGES.readIndex.encode({ number: 1 })))).toBeUndefined();
    for (const junk of [EMPTY_BYTES, Uint8Array.of(0), Uint8Array.of(255, 255, 1)]) expect(key(junk)).toBeUndefined();
  });

  it("On the chain lane only hellos are replaced", () => {
    const head = { height: 1, view: 1, id: A };
    const hello = (seq: number): Uint8Array =>
      STREAM_MESSAGES.hello.encode({ seq, echo: 0, head, certified: head, locator: [head] });
    expect(getCoalescingKey("chain", hello(1))).toBe(getCoalescingKey("chain", hello(2)));
    expect(getCoalescingKey("chain", hello(1))).toBeDefined();
    expect(getCoalescingKey("chain", STREAM_MESSAGES.blockRequest.encode({ id: A }))).toBeUndefined();
    expect(getCoalescingKey("chain", BLOCK_PREFIX)).toBeUndefined();
  });

  it("On the bulk lane nothing is replaced", () => {
    expect(getCoalescingKey("bulk", framed(A, B, heartbeat(1)))).toBeUndefined();
  });
});
