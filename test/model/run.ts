/**
 * `npm run model`: searches everything that can happen between two nodes, within the bounds of `searches.ts`.
 *
 *     npm run model                  all of it
 *     npm run model -- --fast        the part that the tests run
 *     npm run model -- --json        a line of JSON for each search
 *     npm run model -- TEXT          searches whose name contains TEXT
 *     npm run model producers        another model: the engines of two or three producers that crash and lose disks
 *     npm run model bft              another model: the votes of BFT producers
 *     npm run model engines          another model: a chain that changes its engine
 *
 * Exit 1 when a rule is broken, with what led there; 2 when a search was cut off by its bound of states.
 */
const args = process.argv.slice(2);
if (args[0] === "producers" || args[0] === "bft" || args[0] === "engines") {
  await import(`./${args[0]}/run.ts`);
  process.exit();
}
// These are loaded only here, because the search of the producers loads the sources in its own way.
const { Search } = await import("./search.ts");
const { FAST, WHOLE } = await import("./searches.ts");
const { shapes } = await import("./universe.ts");
const json = args.includes("--json");
const wanted = args.find((arg) => !arg.startsWith("--")) ?? "";
const plans = (args.includes("--fast") ? FAST : WHOLE).filter(({ name }) => name.includes(wanted));
let totalStates = 0;
let totalTransitions = 0;
let isWhole = true;

for (const { name, blocks, bounds } of plans) {
  for (const shape of shapes(blocks)) {
    const began = performance.now();
    const search = new Search(shape, bounds);
    const outcome = search.run(json || !process.stderr.isTTY ? undefined : showProgress);
    const seconds = (performance.now() - began) / 1000;
    totalStates += outcome.states;
    totalTransitions += outcome.transitions;
    isWhole &&= outcome.isWhole || name.endsWith("as far as it goes");
    if (json) console.log(JSON.stringify({ name, seconds, totalStates, ...outcome }));
    else {
      console.log(
        `${name}: ${outcome.universe}: ${outcome.states} states, ${outcome.transitions} transitions, depth ${outcome.depth}, ${outcome.nodeStates} states of a node, at rest within ${outcome.restMs} ms, ${seconds.toFixed(1)} s${outcome.isWhole || outcome.counterexample !== undefined ? "" : ", CUT OFF"}`,
      );
    }
    if (outcome.counterexample === undefined) continue;
    if (!json) console.log(`\n${outcome.counterexample.rule}\n\n${outcome.counterexample.trace.join("\n")}`);
    process.exit(1);
  }
}
if (!json) console.log(`${totalStates} states, ${totalTransitions} transitions: no rule is broken`);
if (!isWhole) process.exitCode = 2;

function showProgress(found: number, done: number): void {
  process.stderr.write(`\r${done} of ${found} states\u001b[K\r`);
}
