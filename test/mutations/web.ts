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
    find: "this.#shareMs += tookMs / this.#waiting;",
    replace: "",
  },
  {
    ...TIME_SHARE,
    name: "slow live queries take all of a node's time",
    file: "src/http/live/liveQueries.ts",
    find: "await this.#context.readers.run(this, () => this.#slice(round), Boolean)",
    replace: "while (await eventLoop(this.#slice(round)))",
  },
  {
    tag: "web",
    name: "a key for development gets into a real genesis",
    file: "src/cli/setup/keyNames.ts",
    find: 'if (purpose === "development")',
    replace: "if (true)",
    tests: ["test/cli/project.test.ts"],
  },
];
