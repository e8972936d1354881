import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { SignatureClaim } from "../../../../chain/block/signing.ts";
import {
  SignatureVerifyQueue,
  SIGNATURE_BATCH_SIZE,
  SIGNATURE_CHECKS_MAX,
} from "../../../../consensus/replica/inbox/signatureVerifyQueue.ts";

const CLAIM: SignatureClaim = { key: "", digest: new Uint8Array(0), signature: new Uint8Array(0) };
const QUEUES = ["a", "b"];
const MAX = 5;
const MAX_BYTES = 100;

describe("Messages that wait for their signatures", () => {
  it("Messages leave each queue in the order in which they came, whatever order their checks end in", async () => {
    const step = fc.record({
      kind: fc.constantFrom("submit", "submit", "checked", "drop"),
      queue: fc.nat(1),
      claims: fc.constantFrom(0, 1, 3, 3 * SIGNATURE_BATCH_SIZE),
      n: fc.nat(9),
      valid: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
        /** Batches under way, and which message they are of. */
        let open: { batch: number; item: number }[] = [];
        const gate = new SignatureVerifyQueue<string, number>(
          { maxWaiting: MAX, maxBytes: MAX_BYTES },
          {
            canCheck: () => true,
            check: (batch, _, item) => open.push({ batch, item }),
          },
        );
        const queues = QUEUES.map(() => [] as { item: number; unchecked: number; valid: boolean }[]);
        steps.forEach(({ kind, queue, claims, n, valid }, item) => {
          const model = queues[queue] as (typeof queues)[0];
          if (kind === "submit") {
            const claimed = Array.from({ length: claims }, () => CLAIM);
            const answer = gate.submit(QUEUES[queue] as string, item, 1, claimed);
            if (claims === 0 && model.length === 0) return expect(answer).toBe("pass");
            if (model.length === MAX) return expect(answer).toBe("full");
            expect(answer).toBe("waits");
            model.push({ item, unchecked: claims, valid: true });
          } else if (kind === "drop") {
            gate.drop(QUEUES[queue] as string);
            open = open.filter((each) => !model.some(({ item: gone }) => gone === each.item));
            model.length = 0;
          } else if (open.length > 0) {
            const [batch] = open.splice(n % open.length, 1) as [(typeof open)[0]];
            const before = open.length;
            const out = gate.onBatchChecked(batch.batch, valid);
            const home = queues.find((each) => each.some((waiting) => waiting.item === batch.item)) ?? [];
            const entry = home.find((waiting) => waiting.item === batch.item);
            if (entry !== undefined && !valid) entry.valid = false;
            // In order, each with what its own checks said, and none that has a batch under way.
            expect(out.map((each) => each.item)).toEqual(home.slice(0, out.length).map((each) => each.item));
            for (const { item: released, valid: isValid } of out) {
              expect(isValid).toBe(home.find((each) => each.item === released)?.valid);
              expect(open.slice(0, before).some((each) => each.item === released)).toBe(false);
            }
            home.splice(0, out.length);
          }
          expect(gate.waiting).toBe(queues.flat().length);
        });
        // Nothing is forgotten: when all checks have ended, all is out.
        for (let next = open.shift(); next !== undefined; next = open.shift()) gate.onBatchChecked(next.batch, true);
        expect(gate.waiting).toBe(0);
      }),
      { numRuns: 500 },
    );
  });

  it("A queue holds a bounded number of bytes, and has room again when messages leave", () => {
    const { gate, batches } = makeGate();
    gate.submit("a", "large", 2 * MAX_BYTES, [CLAIM]); // alone, anything may wait
    expect(gate.submit("a", "small", 1, [CLAIM])).toBe("full");
    expect(gate.submit("b", "other queue", MAX_BYTES, [CLAIM])).toBe("waits");
    gate.onBatchChecked(batches[0]?.batch as number, true);
    expect(gate.submit("a", "small", MAX_BYTES, [CLAIM])).toBe("waits");
    expect(gate.submit("a", "one more", 1, [CLAIM])).toBe("full");
  });

  it("The result of a forgotten or repeated check lets no message through", () => {
    const { gate, batches } = makeGate();
    gate.submit("a", "old", 1, [CLAIM]);
    gate.drop("a");
    gate.submit("a", "new", 1, [CLAIM]);
    const [old, next] = batches.map(({ batch }) => batch) as [number, number];
    expect(gate.onBatchChecked(old, true)).toEqual([]);
    expect(gate.onBatchChecked(next, true)).toEqual([{ item: "new", valid: true }]);
    expect(gate.onBatchChecked(next, true)).toEqual([]);
  });

  it("A queue stands still while its checks are not allowed, and goes on when it is resumed", () => {
    let allowed = 1;
    const { gate, batches } = makeGate(() => batches.length < allowed);
    gate.submit(
      "a",
      "many",
      1,
      Array.from({ length: SIGNATURE_BATCH_SIZE + 1 }, () => CLAIM),
    );
    expect([gate.onBatchChecked(1, true), gate.resume("a")]).toEqual([[], false]);
    allowed++;
    expect([gate.resume("a"), gate.onBatchChecked(2, true)]).toEqual([true, [{ item: "many", valid: true }]]);
  });

  it("A message with many signatures is checked in portions, up to the first invalid one", () => {
    const { gate, batches } = makeGate();
    gate.submit(
      "a",
      "many",
      1,
      Array.from({ length: 10 * SIGNATURE_CHECKS_MAX }, () => CLAIM),
    );
    expect(batches.flatMap(({ batch }) => gate.onBatchChecked(batch, batch > 1))).toEqual([
      { item: "many", valid: false },
    ]);
    expect(batches).toHaveLength(SIGNATURE_CHECKS_MAX / SIGNATURE_BATCH_SIZE);
  });
});

/** A gate, and the batches that it has had checked. */
function makeGate(mayCheck = (): boolean => true) {
  const batches: { batch: number }[] = [];
  const bounds = { maxWaiting: MAX, maxBytes: MAX_BYTES };
  const gate = new SignatureVerifyQueue<string, string>(bounds, {
    canCheck: mayCheck,
    check: (batch) => batches.push({ batch }),
  });
  return { gate, batches };
}
