/** The application of the checker, in the variants between which the operators change. */
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { FIRST_RUNTIME } from "../../../chain/execution/runtimes.ts";
import { getRulesNeeded, readPacked } from "../../../src/runtime/loading/packedFile.ts";
import { unwrapOrFail } from "../../../src/system/failure.ts";
import { moveToRuntime } from "../../runtime/isolation/guests.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { runProgram } from "../../../tools/network/processes.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

/** `extra` is what an order's input needs under a variant. */
export const VARIANTS = {
  keyless: { hasKeys: false, fields: "", extra: {} },
  plain: { hasKeys: true, fields: "", extra: {} },
  defaulted: { hasKeys: true, fields: 'note: z.string().default("none")', extra: {} },
  demanding: { hasKeys: true, fields: "currency: z.string()", extra: { currency: "EUR" } },
};

export interface Code {
  readonly variant: keyof typeof VARIANTS;
  readonly version: number;
}

/**
 * Each execution gets a serial number, and its result resembles an approval. `admit` refuses `rush` half of the time, and a
 * large amount can fail. An administrator approves a `grant`, which another one or a clerk has asked for.
 */
function buildSource({ variant, version }: Code): string {
  const { hasKeys, fields } = VARIANTS[variant];
  return `
import { accounts, approvedBy } from "cairn-ledger/accounts/v2";
import { anybody, application, collection, fail } from "cairn-ledger/application";
import { z } from "zod";

const input = z.object({ order: z.string(), size: z.int(), amount: z.int(), until: z.int().optional(), ${fields} });

function execute({ order, size, amount }: any, { log, totals }: any) {
  const serial = (totals.get("") ?? 0) + 1;
  if (amount > 50 && serial % 3 === 0) fail("FULL", "there is no room for a large amount");
  totals.set("", serial);
  totals.set(order, serial);
  log.set(serial, { order, size, serial, time: Date.now() });
  return { serial, text: "x".repeat(size), approvedBy: [], missing: 0 };
}

const byTwo = approvedBy(
  (_: any, __: any, { roles }: any) => [{ role: roles[0] }, { role: "admin" }],
  { deadline: ({ until = Number.MAX_SAFE_INTEGER }: any) => until },
);

const define = () =>
  application("orders", { log: collection<any, number>().versioned(), totals: collection<number>(), stock: collection<any, number>() })
    .strict()${hasKeys ? ".idempotencyKeys()" : ""}
    .use(accounts({ roles: ["clerk"] }))
    .admit((names, { totals }) => {
      if (names.includes("rush") && (totals.get("") ?? 0) % 16 >= 8) fail("CLOSED", "rush orders are closed");
    })
    .operation("place", input, anybody, execute)
    .operation("rush", input, anybody, execute)
    .operation("grant", input, byTwo, execute)
    .operation("fill", z.object({ count: z.int() }), anybody, ({ count }, { stock }) => {
      for (let i = 0; i < count; i++) stock.set(i, { i });
    })
    .query("has", z.object({ order: z.string() }), ({ order }, { totals }) => totals.has(order))
    .query("log", z.object({}), (_, { log }) => [...log.values()].map((each) => {
      const [{ transaction: id, height }] = log.history(each.serial);
      return { ...each, id, height };
    }));

export default ${version === 1 ? "define()" : "define().upgradeFrom(define(), { stock: (each: any) => ({ ...each, unit: 1 }) })"};
`;
}

const packedFiles = new Map<string, Promise<string>>();

/** Packs a variant with a checkout, once for all runs. Returns a file that a chain with these rules can name. */
export async function packOrders(checkout: string, code: Code, rules: number): Promise<string> {
  const name = `${checkout} ${code.variant} ${code.version}`;
  const file = await packedFiles.getOrInsertComputed(name, () => pack(checkout, code));
  const packed = unwrapOrFail(readPacked(file));
  if (getRulesNeeded(packed) <= rules) return file;
  const earlier = `${file}.first-runtime.cairn`;
  if (!existsSync(earlier)) writeFileSync(earlier, moveToRuntime(packed, FIRST_RUNTIME).bytes);
  return earlier;
}

async function pack(checkout: string, code: Code): Promise<string> {
  const cwd = join(scratchDirectory(), "orders");
  mkdirSync(cwd);
  const words = ["pack", writeProject(cwd, buildSource(code), checkout), "--out", "orders.cairn"];
  await runProgram(process.execPath, [join(checkout, "bin", "cairn.js"), ...words], { cwd, withinMs: 180_000 });
  return join(cwd, "orders.cairn");
}
