/**
 * `npm run model producers`: searches the production engines within the bounds of `searches.ts`.
 *
 *     npm run model producers                        all searches, some minutes
 *     npm run model producers -- TEXT                those whose name contains TEXT
 *     npm run model producers -- TEXT --plant NAME   with the fault NAME of `plantedFaults.ts`
 *     npm run model producers -- --json              a line of JSON for each search
 *
 * Exit 1 when a rule is broken, with what led there; 2 when a search was cut off, or none has that name.
 */
import { registerHooks } from "node:module";
import { parseArgs } from "node:util";
import { PLANTED_FAULTS } from "./plantedFaults.ts";
import { MAX_STATES, SEARCHES } from "./searches.ts";

const options = { json: { type: "boolean" }, plant: { type: "string" } } as const;
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const wanted = positionals.find((each) => each !== "producers") ?? "";
const planted = PLANTED_FAULTS.find(({ name }) => name === values.plant);
const searches = Object.entries(SEARCHES).filter(([name]) => name.includes(wanted));
if (searches.length === 0 || (values.plant !== undefined && planted === undefined)) {
  console.error("No search or planted fault has that name. See searches.ts and plantedFaults.ts.");
  process.exit(2);
}

// The search saves and compares the engines' states, so their private fields become ordinary ones.
registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    if (!url.endsWith(".ts")) return loaded;
    let source = Buffer.from(loaded.source as Uint8Array).toString();
    if (planted !== undefined && url.endsWith(planted.file)) source = source.replace(planted.find, planted.replace);
    return { ...loaded, source: source.replaceAll(/#(?=[A-Za-z])/g, "$") };
  },
});
const { Search } = await import("./search.ts");

for (const [name, bounds] of searches) {
  const began = process.cpuUsage();
  const outcome = new Search(bounds).run(MAX_STATES);
  const { states, producerStates, isWhole, counterexample } = outcome;
  const seconds = (process.cpuUsage(began).user / 1e6).toFixed(1);
  const end = counterexample?.rule ?? (isWhole ? "no rule is broken" : "CUT OFF");
  const summary = `${name}: ${states} states, ${producerStates} of one producer, ${seconds} s of CPU: ${end}`;
  console.log(
    values.json ? JSON.stringify({ name, ...outcome }) : [summary, ...(counterexample?.trace ?? [])].join("\n"),
  );
  if (counterexample !== undefined) process.exit(1);
  if (!isWhole) process.exitCode = 2;
}
