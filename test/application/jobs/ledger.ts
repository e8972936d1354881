/** An application whose jobs count their visits of each entry, and whose entries say what a visit costs. */
import { z } from "zod";
import {
  application,
  type CallContext,
  collection,
  event,
  fail,
  onlyScheduled,
  repeating,
  type StateOf,
} from "../../../src/application/index.ts";

const item = z.object({
  rank: z.number(),
  isBad: z.boolean().optional(),
  loops: z.int().optional(),
  reads: z.int().optional(),
  calls: z.int().optional(),
  eventLength: z.int().optional(),
  padding: z.string().optional(),
});
export type Item = z.infer<typeof item>;

export const parts = {
  items: collection<Item, number>()
    .index("rank", ({ rank }) => rank)
    .index("isEven", (_, key) => key % 2 === 0),
  visits: collection<number, number>(),
  sums: collection<number[]>(),
  runs: collection<number[]>(),
  noted: event<string>(),
};
type State = StateOf<typeof parts>;

export function visit(key: number, value: Item, state: State, { schedule, time }: CallContext): number {
  const { loops = 0, reads = 0, calls = 0, eventLength = 0 } = value;
  state.visits.set(key, (state.visits.get(key) ?? 0) + 1);
  for (let i = 0; i < loops; i++);
  for (let i = 0; i < reads; i++) state.items.has(key);
  for (let i = 0; i < calls; i++) schedule(`remind/${key}/${i}`, time + 1e9, "remind", {});
  if (eventLength > 0) state.noted("é".repeat(eventLength));
  return value.isBad === true ? fail("BAD", "the item is bad") : key;
}

export function done(sum: number, { sums }: State, { id }: { readonly id: string }): void {
  if (sums.has("blocked")) fail("BLOCKED", "no sum is taken");
  sums.set(id, [...(sums.get(id) ?? []), sum]);
}

function noteRun({ id }: { id: string }, { runs, sums }: State, context: CallContext & { scheduledFor: number }): void {
  const times = [...(runs.get(id) ?? []), context.scheduledFor];
  runs.set(id, times);
  if (id === "thrice" && times.length === 3) context.cancel(id);
  if (id === "odd" && context.scheduledFor % 4_000 < 2_000) fail("EVEN", "every second run fails");
  if (sums.has("endless")) for (;;);
  if (sums.has("blocked")) fail("BLOCKED", "no run is taken");
}

export const range = z.object({ reverse: z.boolean().optional(), limit: z.int().optional() });
const job = z.enum(["byKey", "byRank", "even"]);
const id = z.string().default("a");
const monthly = (after: number) => Date.UTC(new Date(after).getUTCFullYear(), new Date(after).getUTCMonth() + 1);

export const ledger = application("ledger", parts)
  .genesis(z.int().nullable(), (count, { items }) => {
    for (let key = 0; key < (count ?? 0); key++) items.set(key, { rank: key });
  })
  .job("byKey", range, {
    over: (_, { items }) => items,
    range: (input) => input,
    total: 0,
    each: ([key, value], state, context) => context.total + visit(key, value, state, context),
    done,
  })
  .job("even", range, {
    over: (_, { items }) => items.by("isEven", true),
    range: (input) => input,
    total: 0,
    each: ([key, value], state, context) => context.total + visit(key, value, state, context),
    done,
  })
  .job("byRank", range, {
    over: (_, { items }) => items.by("rank"),
    range: (input) => input,
    total: { sum: 0 },
    each: ([[rank, key], value], state, context) => {
      context.total.sum += visit(key, value, state, context);
      // The entry moves ahead of the cursor.
      state.items.set(key, { ...value, rank: rank + (context.input.reverse === true ? -50 : 50) });
    },
    done: ({ sum }, state, context) => done(sum, state, context),
  })
  .operation("put", z.object({ key: z.int(), item }), (input, { items }) => items.set(input.key, input.item))
  .operation("remove", z.object({ key: z.int() }), ({ key }, { items }) => items.delete(key))
  .operation("start", range.extend({ job, id }), ({ job, id, ...rest }, state) => state[job].start(id, rest))
  .operation("stop", z.object({ job, id }), ({ job, id }, state) => state[job].cancel(id))
  .operation("resume", z.object({ job, id }), ({ job, id }, state) => state[job].retry(id))
  .query("progress", z.object({ job, id }), ({ job, id }, state) => state[job].get(id))
  .operation("remind", z.object({}), onlyScheduled, () => undefined)
  .operation("plan", z.object({ id, at: z.int(), name: z.string() }), ({ id, at, name }, _, { schedule }) =>
    schedule(id, at, name, { id }),
  )
  .operation("cancel", z.object({ id }), ({ id }, _, { cancel }) => cancel(id))
  .operation("retry", z.object({ id }), ({ id }, _, { retry }) => retry(id))
  .operation("tick", z.object({ id }), repeating(2_000), noteRun)
  .operation("poll", z.object({ id }), repeating(2_000, { skipMissed: true }), noteRun)
  .operation(
    "daily",
    z.object({ id }),
    repeating((after) => after + 86_400_000),
    noteRun,
  )
  .operation(
    "rent",
    z.object({ id }),
    repeating((after) => new Date(after).setUTCMonth(new Date(after).getUTCMonth() + 1)),
    noteRun,
  )
  .operation("bill", z.object({ id }), repeating(monthly), noteRun);
