import { expect, it } from "vitest";
import { application, collection, fail } from "../../../src/application/index.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { withStepLimit } from "../../../src/runtime/trusted/sandbox.ts";
import { OperationStatistics } from "../../../src/node/usage/operationStatistics.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";
import { contextOf } from "../../fixtures/naiveChain.ts";

const any = { "~standard": { version: 1, vendor: "none", validate: (value: unknown) => ({ value }) } } as const;

it.each([false, true])("Operations, failures and time are counted by name (executed twice: %s)", (isTwice) => {
  const first = application("shop", { open: collection() }).operation("open", any, () => undefined);
  const shop = withStepLimit(
    application("shop", { open: collection() })
      .after(first)
      .operation("open", any, () => undefined)
      .operation("close", any, () => fail("NOT_YOURS", "no")),
  );
  const statistics = new OperationStatistics(shop, isTwice);
  const state = Object.assign(new MemoryState(), { put: () => undefined, delete: () => undefined });
  const run = (json: unknown, version = 2): void => {
    for (let i = 0; i < (isTwice ? 2 : 1); i++) {
      try {
        shop.execute(encodePayload(json), state, { ...contextOf(1, 1_000, 1), version });
      } catch {
        // it fails
      }
    }
  };
  run({ open: {} }, 1);
  run({ open: {} });
  run([{ open: {} }, { close: {} }]); // all or none
  run({ anything: {} });
  const [open, close, ...others] = statistics.listCounts();
  expect([open, close, others]).toMatchObject([
    { name: "open", executed: 3, failed: 1 },
    { name: "close", executed: 1, failed: 1 },
    [],
  ]);
  expect(open?.seconds).toBeGreaterThan(0);
});
