/** Deliberate faults in what web pages may do, in live queries, and in the keys of a genesis (docs/guides/web.md). */
import type { MutationSpec } from "./runner.ts";

const tests = ["test/http/guards/origins.test.ts"];
const LIVE = { tag: "web", file: "src/client/query/liveQuery.ts", tests: ["test/client/query/query.test.ts"] };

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
  {
    tag: "web",
    name: "a key for development gets into a real genesis",
    file: "src/cli/setup/keyNames.ts",
    find: 'if (purpose === "development")',
    replace: "if (true)",
    tests: ["test/cli/project.test.ts"],
  },
];
