/** One member's requests all expire at once, and give their money back. Meanwhile another member goes on writing. */
import { setTimeout as sleep } from "node:timers/promises";
import { join } from "node:path";
import { CairnClient } from "../../src/client/index.ts";
import { type Consortium, readKey, withConsortium } from "../../tools/consortium/consortium.ts";
import type { SoakOptions, SoakReport } from "./underLoad.ts";

const SOURCE = `import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { application, collection } from "cairn-ledger/application";
import { z } from "zod";

export default application("desk", { numbers: collection(z.int()) })
  .use(accounts({ inbox: true }))
  .operation(
    "order",
    z.object({ id: z.int(), until: z.int() }),
    approvedBy({ role: "admin", count: 2 }, {
      deadline: ({ until }) => until,
      reserve: (_, { numbers }) => (numbers.set("held", (numbers.get("held") ?? 0) + 1), 1),
      release: (amount, { numbers }) => numbers.set("held", numbers.get("held")! - amount),
    }),
    () => undefined,
  )
  .operation("note", z.int(), allow(), (number, { numbers }) => numbers.set("note", number))
  .query("held", z.object({}), (_, { numbers }) => numbers.get("held"));
`;

/** The time that the opening of one request may take, and that of the writes before the deadline. */
const [OPENING_MS, BEFORE_MS] = [12, 15_000];
const OPENED_AT_ONCE = 250;
const REST_MS = 100;
/** One write may be overtaken by so many endings. A count does not depend on the machine's speed. */
const OVERTAKING_MAX = 500;
const STUCK_MS = 180_000;

export function expireAtOnce(options: SoakOptions): Promise<SoakReport> {
  const setting = { producers: 4, followers: 0, basePort: options.port, source: SOURCE };
  return withConsortium(setting, async (consortium) => {
    await consortium.startAll();
    return measureExpiry(consortium, options);
  });
}

async function measureExpiry({ nodes }: Consortium, { entries, note }: SoakOptions): Promise<SoakReport> {
  const [dealer, other] = nodes.map(({ node }) =>
    new CairnClient(node.url).for("desk", { signer: readKey(join(node.dir, "..", "ann.key")) }),
  );
  await other.submit.note(0);
  const until = Date.now() + entries * OPENING_MS + 2 * BEFORE_MS;
  note("  opening the requests");
  for (let first = 0; first < entries; first += OPENED_AT_ONCE) {
    const length = Math.min(OPENED_AT_ONCE, entries - first);
    await Promise.all(Array.from({ length }, (_, at) => dealer.submit.order({ id: first + at, until })));
  }
  if (Date.now() > until - BEFORE_MS) throw new Error("this machine opens the requests too slowly");
  await sleep(until - BEFORE_MS - Date.now());

  const [before, meanwhile] = [[] as number[], [] as number[]];
  const readHeld = () => other.query.held({}, { linearizable: true }) as Promise<number>;
  let overtaking = 0;
  for (let held = entries, movedAt = until; held > 0; await sleep(REST_MS)) {
    const [heldBefore, began] = [await readHeld(), Date.now()];
    await other.submit.note(began);
    (began < until ? before : meanwhile).push(Date.now() - began);
    const heldAfter = await readHeld();
    overtaking = Math.max(overtaking, heldBefore - heldAfter);
    if (heldAfter < held) [held, movedAt] = [heldAfter, Date.now()];
    if (Date.now() - movedAt > STUCK_MS) throw new Error(`${held} requests do not end`);
  }
  const figures = {
    requests: entries,
    "ending s": Math.round((Date.now() - until) / 1_000),
    ...describeWrites("before", before),
    ...describeWrites("meanwhile", meanwhile),
    "most endings during a write": overtaking,
  };
  const ended = new Set<string>();
  for await (const { data } of other.events({ name: "requestEnded", from: 1, signal: AbortSignal.timeout(STUCK_MS) }))
    if (ended.add(data.request).size === entries) break;
  const faults = overtaking > OVERTAKING_MAX ? [`a write has waited while ${overtaking} requests ended`] : [];
  if (ended.size < entries) faults.push(`only ${ended.size} requests have an event`);
  if ((await readHeld()) !== 0) faults.push("some reservations were released twice");
  return { figures, faults };
}

function describeWrites(when: string, waits: readonly number[]): Record<string, number> {
  const sorted = waits.toSorted((a, b) => a - b);
  return { [`median write ${when} ms`]: sorted[sorted.length >> 1], [`longest write ${when} ms`]: sorted.at(-1) };
}
