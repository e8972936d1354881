/** The driver of the replica on the event loop of Node.js. */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { StateReadError } from "../../chain/state/tree/leafCache.ts";
import { createEventLoopShell } from "../../src/system/eventLoopShell.ts";
import { BATCH_SIGNATURES } from "../../src/system/signatureThreadPool.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { ReplicaDriver, type Shell } from "../../consensus/replica/driver.ts";
import type { Effect, Input } from "../../consensus/replica/types.ts";

const peerUp: Input = { kind: "peerUp", peer: "x" };
const kinds = (inputs: readonly Input[]): string[] => inputs.map((input) => input.kind);
const nothing = (): void => undefined;

/** A driver whose replica gives the next of these effects each time a link comes up. */
function makeDriver(...effects: Effect[]) {
  const inputs: Input[] = [];
  const errors: Error[] = [];
  const world = { now: 1_000 };
  const step = (input: Input): Effect[] => {
    inputs.push(input);
    return input.kind === "peerUp" ? effects.splice(0, 1) : [];
  };
  const shell: Shell = {
    ...createEventLoopShell(
      { now: () => world.now, getWallTime: () => world.now },
      () => driver.onTimer(),
      (error) => void errors.push(error),
    ),
    persist: nothing,
    flush: nothing,
    send: nothing,
    emit: nothing,
  };
  const driver = new ReplicaDriver({ step }, shell);
  return { driver, inputs, errors, world };
}

it("A damaged state database is not a bug: its error says what to do", () => {
  const errors: Error[] = [];
  const { onFatalError: failed } = createEventLoopShell(
    { now: () => 0, getWallTime: () => 0 },
    nothing,
    (error) => void errors.push(error),
  );
  const damaged = new StateReadError("state.db is damaged: delete it");
  failed(damaged);
  failed(new TypeError("x is undefined"));
  expect(errors).toEqual([damaged, expect.objectContaining({ message: expect.stringContaining("which is a bug") })]);
});

describe("The timer of the replica", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => {
    // In this order: what a spy restores is the timer of its time.
    vi.restoreAllMocks();
    vi.useRealTimers();
  });
  const timer = (at: number): Effect => ({ kind: "setTimer", at });
  const pass = (world: { now: number }, ms: number): void => {
    world.now += ms;
    vi.advanceTimersByTime(ms);
  };

  it("The replica never wakes before its time, even if the clock runs slow", () => {
    const { driver, inputs, world } = makeDriver(timer(1_100.5));
    driver.step(peerUp);
    pass(world, 100);
    expect(kinds(inputs)).toEqual(["peerUp"]);
    vi.advanceTimersByTime(50);
    expect(kinds(inputs)).toEqual(["peerUp"]);
    pass(world, 1);
    expect(kinds(inputs)).toEqual(["peerUp", "tick"]);
  });

  it("After a standstill the replica first gets the messages that have come meanwhile", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    const { driver, inputs, world } = makeDriver(timer(1_100));
    driver.step(peerUp);
    world.now += 700;
    vi.advanceTimersByTime(100);
    driver.step({ kind: "drained", peer: "x", lane: "bulk", bytes: 1 });
    await new Promise((resolve) => setImmediate(resolve));
    expect(kinds(inputs)).toEqual(["peerUp", "drained", "tick"]);
  });

  it("A new time replaces the old one, and Infinity means never", () => {
    const { driver, inputs, world } = makeDriver(timer(1_100), timer(1_500), timer(1_600), timer(Infinity));
    driver.step(peerUp);
    driver.step(peerUp);
    pass(world, 499);
    expect(kinds(inputs)).toEqual(["peerUp", "peerUp"]);
    pass(world, 1);
    expect(kinds(inputs)).toEqual(["peerUp", "peerUp", "tick"]);
    driver.step(peerUp);
    driver.step(peerUp);
    expect(vi.getTimerCount()).toBe(0);
  });

  it("A time that is put off costs no new timer", () => {
    const { driver, inputs, world } = makeDriver(timer(1_100), timer(1_500), timer(1_600));
    const set = vi.spyOn(globalThis, "setTimeout");
    for (let i = 0; i < 3; i++) driver.step(peerUp);
    expect(set).toHaveBeenCalledTimes(1);
    for (let i = 0; i < 6; i++) pass(world, 100);
    expect(kinds(inputs)).toEqual(["peerUp", "peerUp", "peerUp", "tick"]);
  });

  it("A time beyond the longest timer of Node.js is reached in several steps", () => {
    const { driver, inputs, world } = makeDriver(timer(1_000 + 2 ** 32));
    driver.step(peerUp);
    pass(world, 2 ** 31);
    expect(kinds(inputs)).toEqual(["peerUp"]);
    pass(world, 2 ** 31);
    expect(kinds(inputs)).toEqual(["peerUp", "tick"]);
  });

  it("No timer is left after the driver has stopped", () => {
    const { driver, inputs, world } = makeDriver(timer(1_100));
    driver.step(peerUp);
    world.now += 700;
    vi.advanceTimersByTime(100);
    driver.stop();
    vi.runAllTimers();
    expect([kinds(inputs), vi.getTimerCount()]).toEqual([["peerUp"], 0]);
  });
});

describe("Slices of work", () => {
  it("The event loop runs between two slices of work", async () => {
    const { driver, inputs } = makeDriver({ kind: "continue" });
    driver.step(peerUp);
    driver.step({ kind: "stopping" });
    await new Promise((resolve) => setImmediate(resolve));
    expect(kinds(inputs)).toEqual(["peerUp", "stopping", "continue"]);
  });
});

describe("Signature checks", () => {
  const key = generateNodeKey();
  const digest = new Uint8Array(32);
  const claim: SignatureClaim = { key: key.publicKey, digest, signature: key.sign(digest) };
  const wrong = { ...claim, digest: new Uint8Array(32).fill(1) };
  const check = (...claims: SignatureClaim[]): Effect => ({ kind: "checkSignatures", batch: 7, claims });

  it("A few signatures are checked at once on this thread", () => {
    const { driver, inputs } = makeDriver(check(claim, wrong));
    driver.step(peerUp);
    expect(inputs.at(-1)).toEqual({ kind: "signaturesChecked", batch: 7, valid: [true, false] });
  });

  it("Many signatures are checked on other threads", async () => {
    const { driver, inputs } = makeDriver(check(wrong, ...Array(BATCH_SIGNATURES).fill(claim)));
    driver.step(peerUp);
    expect(kinds(inputs)).toEqual(["peerUp"]);
    const valid = [false, ...Array(BATCH_SIGNATURES).fill(true)];
    await expect.poll(() => inputs.at(-1)).toEqual({ kind: "signaturesChecked", batch: 7, valid });
  });

  it("A failed check is reported as a bug", async () => {
    const broken = { ...claim, digest: undefined as unknown as Uint8Array };
    const { driver, errors } = makeDriver(check(...Array(BATCH_SIGNATURES + 1).fill(broken)));
    driver.step(peerUp);
    await expect
      .poll(() => errors.map(({ message }) => message))
      .toEqual([expect.stringContaining("a bug: TypeError")]);
  });
});
