/**
 * A new project with an application of its own, made by the packed package without a checkout. It runs under the oldest
 * Node.js that the package allows, and under the one that npm installs for the project.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, expect, test } from "vitest";
import { poll, runProgram } from "../../../tools/network/processes.ts";
import { ALLOWED_RELEASES, fetchReleases } from "../../fixtures/nodeReleases.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const root = scratchDirectory();
const BASE_PORT = await reservePorts();
const URL_OF_NODE = `http://127.0.0.1:${BASE_PORT + 1}`;
let dev: ChildProcess | undefined;
afterAll(() => {
  dev?.kill("SIGKILL");
});

/** Time for a program that asks the registry for packages, or simulates networks, ms. */
const LONG_WITHIN_MS = 300_000;
/** Limits for npm. By default it waits 5 minutes for each answer of a registry, and asks three times. */
const NPM = {
  npm_config_fetch_timeout: "30000",
  npm_config_fetch_retries: "2",
  npm_config_fetch_retry_mintimeout: "1000",
  npm_config_fetch_retry_maxtimeout: "5000",
  npm_config_prefer_offline: "true",
  npm_config_update_notifier: "false",
  // Each request is told on standard error, which is shown when a program fails.
  npm_config_loglevel: "http",
};

/** Runs a program with the Node.js of a folder. */
function run(cwd: string, folder: string, program: string, ...args: readonly string[]): Promise<string> {
  const env = { ...NPM, PATH: `${folder}:${process.env["PATH"]}`, CAIRN_URL: URL_OF_NODE };
  const withinMs = program === "npm" || args.includes("--package") ? LONG_WITHIN_MS : 60_000;
  return runProgram(program, args, { cwd, env, withinMs });
}

test("a new project runs, answers calls and queries, takes changed code, and passes its own tests", async () => {
  await run(REPOSITORY, "", "npm", "pack", "--ignore-scripts", "--pack-destination", root);
  const [tarball] = readdirSync(root).filter((name) => name.endsWith(".tgz")) as [string];
  const [release] = ALLOWED_RELEASES as [string];
  const fetched = fetchReleases(join(root, "old"), [release]);
  if (typeof fetched === "string") throw new Error(fetched);
  const [oldest] = fetched as [string];
  expect(await run(root, oldest, "node", "--version")).toBe(`v${release}\n`);

  const spec = join(root, tarball);
  await run(root, oldest, "npx", "--yes", "--package", spec, "cairn", "new", "tickets");
  const project = join(root, "tickets");
  const newest = join(project, "node_modules", ".bin");
  // The README of the project links to this page.
  expect(readdirSync(join(project, "node_modules", "cairn-ledger", "docs"))).toContain("applications.md");
  const manifest = JSON.parse(readFileSync(join(project, "package.json"), "utf8"));
  expect(manifest.dependencies["cairn-ledger"]).toBe(`file:${spec}`);
  manifest.cairn.seed = "./seed.ts";
  writeFileSync(join(project, "package.json"), JSON.stringify(manifest));
  writeFileSync(
    join(project, "seed.ts"),
    `import type { Seed } from "cairn-ledger/client";
import type tickets from "./src/application.ts";
export default (async ({ as, keyOf, query }) => {
  await as("ann").open({ id: "0", title: "Seeded" });
  const [ticket] = await query.list();
  if (ticket?.[1].owner !== keyOf("ann")) throw new Error("ann has no ticket");
  console.log("seed is sown");
}) satisfies Seed<typeof tickets>;
`,
  );
  const types = join(REPOSITORY, "node_modules", ".bin", "tsc");
  await run(project, newest, types, "-p", ".");

  dev = spawn(join(newest, "cairn"), ["dev", "--base-port", `${BASE_PORT}`], {
    cwd: project,
    env: { ...process.env, PATH: `${newest}:${process.env["PATH"]}` },
    stdio: ["ignore", "pipe", "inherit"],
  });
  let said = "";
  dev.stdout?.on("data", (chunk) => (said += chunk));
  const hears = async (text: string): Promise<void> => {
    await poll(text, 60_000, async () => said.includes(text) || undefined).catch(() => {
      throw new Error(`cairn dev did not say "${text}" within a minute, only:\n${said}`);
    });
  };
  await hears(`ready ${URL_OF_NODE}`);
  await hears("seed is sown");
  const key = (await run(project, newest, "npx", "cairn", "keys", "generate", "me.key")).trim();
  const cairn = join("node_modules", "cairn-ledger", "bin", "cairn.js");
  await run(project, oldest, "node", cairn, "call", "open", '{"id": "a", "title": "It leaks"}', "--key", "me");
  const listed = JSON.parse(await run(project, newest, "npx", "cairn", "query", "list", '{"after": "0"}'));
  expect(listed).toEqual([["a", { title: "It leaks", owner: key }]]);

  writeFileSync(
    join(project, "program.ts"),
    `import { CairnClient, newSigner } from "cairn-ledger/client";
import type tickets from "./src/application.ts";
const app = new CairnClient("${URL_OF_NODE}").for<typeof tickets>("tickets", { signer: await newSigner() });
await app.submit.open({ id: "b", title: "So does this" });
const found: [string, { title: string }][] = await app.query.list({ after: "a" });
console.log(found[0]?.[1].title);
// @ts-expect-error: there is no such operation
const misspelt = () => app.outcome({ opened: { id: "c", title: "" } });
// @ts-expect-error: the id is text
const mistaken = () => app.events({ name: "opened", where: { id: 5 } });
for await (const event of app.events({ from: 1 })) {
  console.log(event.name, event.data.id);
  if (event.data.id === "b") break;
}
`,
  );
  await run(project, newest, types, "-p", ".");
  expect(await run(project, newest, "node", "program.ts")).toBe("So does this\nopened 0\nopened a\nopened b\n");

  // `cairn dev` makes the chain again with the changed code.
  const file = join(project, "src", "application.ts");
  const source = readFileSync(file, "utf8");
  writeFileSync(file, source.replace("state.opened({ id });", 'if (id > "a") state.tickets.get("none")!.title;'));
  await hears("replayed 3 transactions, 1 of them failed");
  // The receipt has only the name of the error. The terminal shows the whole error to the author.
  await poll("the call", 60_000, async () => {
    await run(
      project,
      newest,
      "sh",
      "-c",
      `npx cairn call open '{"id": "c", "title": "And this"}' --key me.key || true`,
    );
    return /threw TypeError: .*'title'.*application\.ts:\d+/.test(said) ? true : undefined;
  });
  writeFileSync(file, source);

  expect(await run(project, newest, "npm", "test")).toContain("pass 1");
}, 600_000);
