/** Encrypted connections, with each other and with the library's own noise. */
import { noise, type NoiseComponents } from "@chainsafe/libp2p-noise";
import { generateKeyPairFromSeed } from "@libp2p/crypto/keys";
import type { ConnectionEncrypter, MessageStream } from "@libp2p/interface";
import { type AbstractMessageStream, multiaddrConnectionPair } from "@libp2p/utils";
import { afterEach, expect, test, vi } from "vitest";
import { concatBytes } from "../../../base/bytes.ts";
import { type Random, createSeededRandom } from "../../../base/random.ts";
import { createFastNoise, withSingleWrite } from "../../../net/link/encryption.ts";
import { createBoundedYamux } from "../../../net/link/muxer.ts";

afterEach(() => void vi.unstubAllGlobals());

type Create = (components: NoiseComponents) => ConnectionEncrypter;

/** Two connected streams after the handshake. The first one has dialed. */
async function securedPair(
  dialer: Create,
  listener: Create,
  prepare: (raw: AbstractMessageStream) => void = () => undefined,
): Promise<[MessageStream, MessageStream]> {
  const pair = multiaddrConnectionPair() as unknown as [AbstractMessageStream, AbstractMessageStream];
  pair.forEach(prepare);
  const muxer = createBoundedYamux()();
  const make = async (create: Create, seed: number): Promise<ConnectionEncrypter> =>
    create({
      privateKey: await generateKeyPairFromSeed("Ed25519", new Uint8Array(32).fill(seed)),
      logger: { forComponent: () => pair[0].log },
      upgrader: { getStreamMuxers: () => new Map([[muxer.protocol, muxer]]) },
    } as unknown as NoiseComponents);
  const [outbound, inbound] = await Promise.all([make(dialer, 1), make(listener, 2)]);
  const secured = await Promise.all([outbound.secureOutbound(pair[0]), inbound.secureInbound(pair[1])]);
  return [secured[0].connection, secured[1].connection];
}

/** Resolves with the first `length` bytes that arrive. */
function read(stream: MessageStream, length: number): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  let missing = length;
  return new Promise((resolve, reject) => {
    stream.addEventListener("message", ({ data }) => {
      pieces.push(data.subarray());
      missing -= data.byteLength;
      if (missing <= 0) resolve(concatBytes(...pieces));
    });
    stream.addEventListener("close", ({ error }) => reject(error ?? new Error("closed")));
  });
}

/** Delivers what arrives in other pieces: single bytes, parts of messages, or several messages at once. */
function recut(stream: AbstractMessageStream, random: Random): void {
  const deliver = stream.onData.bind(stream);
  let waiting: Uint8Array = new Uint8Array(0);
  const next = (): void => {
    const cut = Math.ceil(waiting.length * random.next() ** 3);
    const piece = waiting.subarray(0, cut);
    waiting = waiting.subarray(cut);
    if (waiting.length > 0) setImmediate(next);
    if (piece.length > 0) deliver(piece);
  };
  stream.onData = (data) => {
    if (waiting.length === 0) setImmediate(next);
    waiting = concatBytes(waiting, data.subarray());
  };
}

/** Around the size at which the cipher changes, and around the longest message. */
const SIZES = [1, 15, 1_183, 1_184, 1_199, 1_200, 65_519, 65_520, 150_000];

test.each([
  ["dials", createFastNoise(), noise()],
  ["listens", noise(), createFastNoise()],
])("A node that %s understands the library's own noise, however the bytes are cut", async (_, dialer, listener) => {
  for (let seed = 1; seed <= 5; seed++) {
    const random = createSeededRandom(seed);
    const ends = await securedPair(dialer, listener, (raw) => recut(raw, random));
    const sent = Array.from({ length: 12 }, (_each, i) =>
      new Uint8Array(SIZES[random.below(SIZES.length)]!).fill(i + seed),
    );
    const whole = concatBytes(...sent);
    const arrived = Promise.all(ends.map((end) => read(end, whole.length)));
    for (const message of sent) {
      for (const end of ends) end.send(message);
      if (random.next() < 0.5) await new Promise((resolve) => setImmediate(resolve));
    }
    for (const bytes of await arrived) expect(Buffer.compare(bytes, whole)).toBe(0);
  }
});

test.each([100, 5_000])("A changed byte in a message of %i bytes ends the connection", async (length) => {
  let changes = false;
  const [dialer, listener] = await securedPair(createFastNoise(), createFastNoise(), (raw) => {
    const deliver = raw.onData.bind(raw);
    raw.onData = (data) => {
      const bytes = data.slice();
      if (changes) bytes[length >> 1]! ^= 1;
      deliver(bytes);
    };
  });
  const arrived = read(listener, length);
  changes = true;
  dialer.send(new Uint8Array(length));
  await expect(arrived).rejects.toThrow();
});

test("A message that arrives causes no exception", async () => {
  const [dialer, listener] = await securedPair(createFastNoise(), createFastNoise());
  const real = RangeError;
  const thrown = vi.fn((message: string) => new real(message));
  thrown.prototype = real.prototype;
  vi.stubGlobal("RangeError", thrown);
  for (let i = 0; i < 3; i++) {
    const arrived = read(listener, 10);
    dialer.send(new Uint8Array(10));
    await arrived;
  }
  expect(thrown).not.toHaveBeenCalled();
});

test("A connection ends after its maximum number of encrypted messages", async () => {
  const seen: (number | string)[] = [];
  const raw = {
    send: (data: Uint8Array) => seen.push(data.length) > 0,
    abort: (error: Error) => seen.push(error.message),
  } as unknown as MessageStream;
  const noise = {
    protocol: "/noise",
    secureOutbound: async (connection: MessageStream) => ({ connection, streamMuxer: {} }),
  } as unknown as ConnectionEncrypter;
  await withSingleWrite(() => noise, 4)({}).secureOutbound(raw);
  raw.send(new Uint8Array(10));
  raw.send(new Uint8Array(70_000)); // two messages
  await Promise.resolve();
  expect(seen).toEqual([10, 70_000]);
  raw.send(new Uint8Array(11));
  raw.send(new Uint8Array(12));
  await Promise.resolve();
  expect(seen).toEqual([10, 70_000, 11, 12, expect.stringContaining("renewed")]);
});
