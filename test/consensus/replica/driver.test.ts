import { describe, expect, it } from "vitest";
import { invariant } from "../../../base/invariant.ts";
import { ReplicaDriver, type Shell, type PassThroughEffect } from "../../../consensus/replica/driver.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import { KEYS, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";
import { makeReplica } from "../../fixtures/replica.ts";

const send = (to: string, after?: number): Effect => ({
  kind: "send",
  to,
  lane: "urgent",
  parts: [],
  ...(after !== undefined && { after }),
});
const log: Effect = { kind: "log", level: "info", layer: "node", message: "hello" };
const tick: Input = { kind: "tick" };
const peerUp: Input = { kind: "peerUp", peer: "x" };
const kinds = (inputs: readonly Input[]): string[] => inputs.map((input) => input.kind);

/** Makes a driver around a replica with the given answers. `done` lists everything that the driver does, in order. */
function makeDriver(answer: (input: Input) => Iterable<Effect> = () => []) {
  const done: string[] = [];
  const inputs: Input[] = [];
  const errors: unknown[] = [];
  const world = {
    now: 1_000,
    tell: (_effect: PassThroughEffect): void => undefined,
    /** Callbacks that the shell owes, and those for signatures that are being checked. */
    soon: [] as (() => void)[],
    checks: [] as ((valid: readonly boolean[]) => void)[],
  };
  const shell: Shell = {
    now: () => world.now,
    getWallTime: () => world.now,
    wakeAt: (at) => void done.push(`wake at ${at}`),
    defer: (run) => void world.soon.push(run),
    checkSignatures: (_claims, told) => void world.checks.push(told),
    persist: ({ token }) => void done.push(`persist ${token}`),
    flush: ({ flush }) => void done.push(`flush ${flush.height}`),
    send: (to) => void done.push(`send ${to}`),
    emit: (effect) => {
      done.push(effect.kind);
      world.tell(effect);
    },
    onFatalError: (error) => void errors.push(error),
  };
  const step = (input: Input): Iterable<Effect> => {
    inputs.push(input);
    return answer(input);
  };
  return { driver: new ReplicaDriver({ step }, shell), done, inputs, errors, world, shell };
}

describe("Messages that wait for the disk [S5]", () => {
  it("A message that names a token leaves when that token is on disk, and others leave at once", () => {
    const { driver, done } = makeDriver((input) =>
      input.kind === "tick" ? [{ kind: "persist", token: 2, blocks: [] }, send("durable", 2), send("plain")] : [],
    );
    driver.step(tick);
    expect(done).toEqual(["persist 2", "send plain"]);
    driver.onPersisted(1);
    expect(done).toEqual(["persist 2", "send plain"]);
    driver.onPersisted(2);
    expect(done).toEqual(["persist 2", "send plain", "send durable"]);
  });

  it("Held messages leave in order, up to the token that is on disk", () => {
    const given = [send("a", 1), send("b", 2), send("c", 2), send("d", 3)];
    const { driver, done } = makeDriver((input) => (input.kind === "tick" ? given : []));
    driver.step(tick);
    driver.onPersisted(2);
    expect(done).toEqual(["send a", "send b", "send c"]);
    driver.onPersisted(3);
    expect(done.at(-1)).toBe("send d");
  });

  it("A message whose token is on disk already leaves at once", () => {
    const { driver, done } = makeDriver((input) => (input.kind === "tick" ? [send("a", 5)] : []));
    driver.onPersisted(5);
    driver.step(tick);
    expect(done).toEqual(["send a"]);
  });

  it("Held messages leave before the replica hears of their token", () => {
    const { driver, done } = makeDriver((input) => (input.kind === "tick" ? [send("held", 1)] : [send("next")]));
    driver.step(tick);
    driver.onPersisted(1);
    expect(done).toEqual(["send held", "send next"]);
  });

  it("At most 16,384 messages are held, and the oldest are dropped first", () => {
    const many = Array.from({ length: 16_386 }, (_, number) => send(`${number}`, 1));
    const { driver, done } = makeDriver((input) => (input.kind === "tick" ? many : []));
    driver.step(tick);
    driver.onPersisted(1);
    expect([done.length, done[0], done.at(-1)]).toEqual([16_384, "send 2", "send 16385"]);
  });
});

describe("Steps of the driver", () => {
  it("An input that comes while effects are carried out waits for the next step", () => {
    const { driver, inputs, done, world } = makeDriver((input) =>
      input.kind === "tick" ? [log, send("after the log")] : [send("second")],
    );
    world.tell = () => {
      driver.step(peerUp);
      expect(kinds(inputs)).toEqual(["tick"]);
    };
    driver.step(tick);
    expect(kinds(inputs)).toEqual(["tick", "peerUp"]);
    expect(done).toEqual(["log", "send after the log", "send second"]);
  });

  it("The input `continue` comes after everything that came in meanwhile", () => {
    const { driver, inputs, world } = makeDriver((input) => (input.kind === "tick" ? [{ kind: "continue" }] : []));
    driver.step(tick);
    driver.step(peerUp);
    for (const run of world.soon) run();
    expect(kinds(inputs)).toEqual(["tick", "peerUp", "continue"]);
  });

  it("Results of signature checks come back with their batch, at the earliest after the step", () => {
    const { driver, inputs, world, shell } = makeDriver((input) =>
      input.kind === "tick" ? [{ kind: "checkSignatures", batch: 7, claims: [] }, log] : [],
    );
    driver.step(tick);
    expect(kinds(inputs)).toEqual(["tick"]);
    world.checks[0]?.([true, false]);
    expect(inputs.at(-1)).toEqual({ kind: "signaturesChecked", batch: 7, valid: [true, false] });

    shell.checkSignatures = (_claims, told) => told([false]);
    world.tell = () => expect(inputs.at(-1)).toEqual(tick);
    driver.step(tick);
    expect(inputs.at(-1)).toEqual({ kind: "signaturesChecked", batch: 7, valid: [false] });
  });
});

describe("The timer of the driver", () => {
  it("A driver that is woken too early sets its timer again, and the replica gets one tick", () => {
    const { driver, inputs, done, world } = makeDriver((input) =>
      input.kind === "peerUp" ? [{ kind: "setTimer", at: 1_100.5 }] : [],
    );
    driver.step(peerUp);
    world.now = 1_100;
    driver.onTimer();
    expect(done).toEqual(["wake at 1100.5", "wake at 1100.5"]);
    world.now = 1_101;
    driver.onTimer();
    driver.onTimer();
    expect(kinds(inputs)).toEqual(["peerUp", "tick"]);
  });
});

describe("The end of the driver", () => {
  it("A step that throws is reported once, and stops the driver", () => {
    const bug = new Error("a bug");
    const { driver, inputs, errors, done } = makeDriver((input) => {
      if (input.kind === "peerUp") throw bug;
      return [send("held", 1)];
    });
    driver.step(tick);
    driver.step(peerUp);
    driver.step(tick);
    driver.onPersisted(1);
    expect(errors).toEqual([bug]);
    expect(kinds(inputs)).toEqual(["tick", "peerUp"]);
    expect(done).toEqual(["wake at Infinity"]);
  });

  it("A driver that is stopped within a step carries out no further effects", () => {
    const { driver, done, world } = makeDriver(() => [log, send("x"), { kind: "setTimer", at: 2_000 }]);
    world.tell = () => driver.stop();
    driver.step(tick);
    driver.onTimer();
    expect(done).toEqual(["log", "wake at Infinity", "wake at Infinity"]);
  });
});

describe("A violated invariant", () => {
  /** Makes a driver around a real replica. `told` lists the effects that the shell is told. */
  function running() {
    const replica = makeReplica(testGenesis(), KEYS[0], START_TIME);
    const made = makeDriver((input) => replica.step(input, START_TIME));
    const told: PassThroughEffect[] = [];
    made.world.tell = (effect) => void told.push(effect);
    made.driver.step(tick);
    return { ...made, replica, told };
  }

  it("A violation in the core halts the replica with the rule, its values and the stack", () => {
    const { driver, replica, told, errors, done } = running();
    driver.onPersisted(99);
    const reason = {
      code: "INVARIANT_VIOLATED",
      invariant: expect.stringMatching(/the disk confirms only writes that it was given \(token 99, last \d+\)/),
    };
    expect(replica.getStatus().halted).toEqual(reason);
    expect(told.at(-1)).toMatchObject({ kind: "halt", reason });
    expect(told).toContainEqual(
      expect.objectContaining({ fields: { input: "persisted", stack: expect.stringContaining("stepEffects") } }),
    );
    expect(errors).toEqual([]);
    done.length = 0;
    driver.step({ kind: "peerUp", peer: KEYS[1] });
    expect(done).toEqual([]);
  });

  it("A violation in the storage halts the replica, and the rest of the step is not sent", () => {
    const persist: Effect = { kind: "persist", token: 1, blocks: [] };
    const { driver, shell, done, inputs } = makeDriver((input) => (input.kind === "tick" ? [persist, send("a")] : []));
    shell.persist = () => invariant(false, "writes are in order");
    driver.step(tick);
    expect(inputs.at(-1)).toEqual({
      kind: "halt",
      reason: { code: "INVARIANT_VIOLATED", invariant: expect.stringContaining("writes are in order") },
    });
    expect(done).toEqual(["log"]);
  });
});
