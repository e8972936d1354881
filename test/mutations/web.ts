/** Deliberate faults in what web pages may do, in live queries, and in the keys of a genesis (docs/guides/web.md). */
import type { MutationSpec } from "./runner.ts";

const tests = ["test/http/guards/origins.test.ts"];
const LIVE = { tag: "web", file: "src/client/query/liveQuery.ts", tests: ["test/client/query/query.test.ts"] };
const TIME_SHARE = { tag: "web", file: "src/http/guards/timeShare.ts", tests: ["test/http/timeShare.test.ts"] };

export const WEB: readonly MutationSpec[] = [
  {
    tag: "web",
    name: "every origin gets CORS headers",
    file: "src/http/guards/origins.ts",
    find: " || !origins.has(origin)",
    replace: "",
    tests,
  },
  {
    tag: "web",
    name: "a listed page uses the routes of operators",
    file: "src/http/guards/access.ts",
    find: "if (isListed && !isForPages(",
    replace: "if (false && !isForPages(",
    tests,
  },
  {
    ...LIVE,
    name: "a live query takes the answer of a node that is behind",
    find: ": answer.height > before.height",
    replace: ": true",
  },
  {
    ...LIVE,
    name: "a live query takes the answer of a slow clock",
    find: "(answer.now ?? 0) >= (before.now ?? 0)",
    replace: "true",
  },
  { ...TIME_SHARE, name: "no pause follows a slow query", find: "pauseMs > 0 ?", replace: "false ?" },
  {
    ...TIME_SHARE,
    name: "the slow queries of one client all run before those of another",
    file: "src/http/guards/fairQueue.ts",
    find: "client.usedMs += tookMs;",
    replace: "",
  },
  {
    ...TIME_SHARE,
    name: "work in steps ends after its first step",
    find: "if (hasMore(result)) return false;",
    replace: "",
  },
  {
    ...TIME_SHARE,
    name: "new readers keep out those that had time before",
    file: "src/http/guards/fairQueue.ts",
    find: "this.#shareMs += tookMs / this.#active;",
    replace: "",
  },
  {
    ...TIME_SHARE,
    name: "slow live queries take all of a node's time",
    file: "src/http/live/liveLane.ts",
    find: "await this.#context.readers.run(this, step, ({ done, value }) => !done && value === undefined)",
    replace: "await eventLoop(step())",
  },
  {
 tag: "web", name: "long queries stay on the consensus thread", file: "src/node/queries/nodeQueries.ts", find: "10 * STEPS_A_MS", replace: "10_000 * STEPS_A_MS", tests: ["test/node/queries/readerThreads.test.ts"] },
  {
 tag: "web", name: "pins do not learn of a flush", file: "src/node/node.ts", find: "this.queries.pins.onFlush(effect.flush);", replace: "", tests: ["test/node/queries/readerThreads.test.ts"] },
  {
 tag: "web", name: "a pin lacks the blocks that wait for a flush", file: "chain/ledger.ts", find: "above < this.oldest.height ? this.unflushed.all : []", replace: "[] as BlockNode[]", tests: ["test/chain/ledger.test.ts"] },
  {
 tag: "web", name: "a pin saves nothing before a flush", file: "src/node/queries/statePins.ts", find: "this.#save(keys, read);", replace: "", tests: ["test/chain/ledger.test.ts"] },
  {
 tag: "web", name: "a read that a flush overtakes is not repeated", file: "src/node/queries/savedValues.ts", find: "if (!applyReceived()) return found;", replace: "return applyReceived(), found;", tests: ["test/node/queries/statePins.test.ts"] },
  {
 tag: "web", name: "a stream sends answers beside outdated ones", file: "src/http/live/liveStream.ts", find: "queries.some(({ isDue }) => isDue) ? -1", replace: "false ? -1", tests: ["test/http/live.test.ts"] },
  {
 tag: "web", name: "a client hands over the answers of one state one by one", file: "src/client/query/liveGroup.ts", find: "if (body[\"more\"] === true) continue;", replace: "", tests: ["test/client/query/query.test.ts"] },
  {
 tag: "web", name: "live queries poll one by one", file: "src/client/query/liveGroup.ts", find: "if (await this.#askTogether()) continue;", replace: "", tests: ["test/http/live.test.ts"] },
  {
    tag: "web",
    name: "a key for development gets into a real genesis",
    file: "src/cli/setup/keyNames.ts",
    find: 'if (purpose === "development")',
    replace: "if (true)",
    tests: ["test/cli/project.test.ts"],
  },
];
