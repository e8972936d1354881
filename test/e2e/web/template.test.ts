/** The template web, from `cairn new` to a proof in Chromium. The project uses the packages of this checkout. */
// @module-tag release
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Browser, Page } from "playwright-core";
import { afterAll, expect, test } from "vitest";
import { newCommand } from "../../../src/cli/setup/new.ts";
import { CAIRN, poll, runProgram } from "../../../tools/network/processes.ts";
import { addAuthenticator, CHROMIUM, openBrowser } from "../../explorer/browser.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const NODE_URL = `http://127.0.0.1:${BASE_PORT + 1}`;
const PAGE_URL = `http://localhost:${BASE_PORT + 5}`;
const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const PATH = join(REPOSITORY, "node_modules", ".bin") + delimiter + process.env["PATH"];
const PUBLIC_TOKEN = "5f0c81d2ae";
/** A node for development that has a token refuses requests without one, as a real node does. */
const CLOSED = { CAIRN_HTTP_TOKENS: `page write ${PUBLIC_TOKEN}`, PUBLIC_TOKEN };
const root = scratchDirectory();
const project = join(root, "web");
const read = (file: string): string => readFileSync(join(project, file), "utf8");
const edit = (file: string, from: string, to: string): void =>
  writeFileSync(join(project, file), read(file).replace(from, to));

for (const template of ["web", "tickets", "payments"])
  await newCommand(join(root, template), { template, install: false, package: "unused" });
mkdirSync(join(root, "node_modules", "@types"), { recursive: true });
symlinkSync(REPOSITORY, join(root, "node_modules", "cairn-ledger"));
for (const name of ["zod", "vite", "@types/node"])
  symlinkSync(join(REPOSITORY, "node_modules", name), join(root, "node_modules", name));
for (const file of ["package.json", "vite.config.ts"]) edit(file, "5173", String(BASE_PORT + 5));
const { scripts } = JSON.parse(read("package.json")) as { scripts: Record<"dev" | "test" | "typecheck", string> };

let dev: ChildProcess | undefined;
let browser: Browser | undefined;
afterAll(async () => {
  dev?.kill();
  await browser?.close();
});

const TYPES = `import { CairnClient, type Done, type SubmitOptions } from "cairn-ledger/client";
import type board from "./src/application.ts";
const { submit, live } = new CairnClient("").for<typeof board>("board");
const notice = { text: "a", minutes: 1 };
declare const options: SubmitOptions;
export const ids: number[] = [
  (await submit.post(notice)).result,
  (await submit.post(notice, options)).result,
  (await submit.post(notice, { timeoutMs: 1 })).result,
  (await submit.post(notice, { wait: "included" })).result,
  ({} as Awaited<ReturnType<typeof submit.post>>).result,
  // @ts-expect-error: there is no result yet
  (await submit.post(notice, { wait: "accepted" })).result,
  // @ts-expect-error: there may be no result yet
  (await submit.post(notice, { wait: options.signal ? "accepted" : "included" })).result,
];
export const accepted: Done = await submit.post(notice, { wait: "accepted" });
export const replacement: typeof submit.post = async () => ({ id: "", height: 1, index: 0, result: 1 });
// @ts-expect-error: a notice has no title
live.current({}, (notices) => notices[0]?.title);
// @ts-expect-error: the key is missing
live.accountOfKey({}, () => undefined);
`;

test("Every template passes its check of types, which knows results and live answers, and the tests of web pass", async () => {
  writeFileSync(join(project, "types.ts"), TYPES);
  const run = (line: string, cwd: string) => runProgram("sh", ["-c", line], { cwd, env: { PATH }, withinMs: 120_000 });
  for (const template of ["web", "tickets", "payments"]) await run(scripts.typecheck, join(root, template));
  expect(await run(scripts.test, project)).toMatch(/pass 2\n.*fail 0\n/);
});

test.skipIf(CHROMIUM === undefined)(
  "A person signs in, posts, sees a live list and checks a proof, at a node that needs the page's token",
  async () => {
    const args = [CAIRN, ...scripts.dev.split(" ").slice(1), "--base-port", `${BASE_PORT}`];
    const running = (dev = spawn(process.execPath, args, { cwd: project, env: { ...process.env, PATH, ...CLOSED } }));
    let said = "";
    for (const stream of [running.stdout, running.stderr]) stream.on("data", (chunk) => (said += chunk));
    browser = await openBrowser();
    await poll("Vite", 60_000, async () => said.includes("Local:") || running.exitCode !== null || undefined);
    expect(said).toContain("Local:");
    const context = await browser.newContext();
    const tabs = [await context.newPage(), await context.newPage()] as const;
    const [first, second] = tabs;
    const faults: Error[] = [];
    context.on("weberror", (error) => faults.push(error.error()));
    const notice = (tab: Page, text: string) => tab.locator("li", { hasText: text });
    for (const tab of tabs) await tab.goto(PAGE_URL);
    await notice(first, "second window").waitFor();
    expect((await fetch(`${NODE_URL}/v1/status`)).status).toBe(401);
    const secrets = ["ann.key", ...globSync(".cairn/**/local.token", { cwd: project })];
    const statuses = secrets.map(async (file) => (await fetch(`${PAGE_URL}/@fs${project}/${file}`)).status);
    expect(await Promise.all(statuses)).toEqual([403, 403]);

    await Promise.all(tabs.map((tab) => tab.getByRole("button", { name: "Sign in" }).click()));
    const [command = "", ofSecond] = await Promise.all(
      tabs.map((tab) => tab.locator("#join code:visible").innerText()),
    );
    expect(ofSecond).toBe(command);
    const words = `${command} --yes`.split(" ").slice(3);
    expect(await answerOf(words, project)).toMatchObject({ status: 0 });
    // Seven visible tabs are more than the browser has connections to the node.
    const further = await Promise.all(Array.from({ length: 5 }, () => context.newPage()));
    for (const tab of further) await tab.goto(PAGE_URL).then(() => notice(tab, "second window").waitFor());
    await first.getByLabel("Notice").fill("<b>From the page</b>");
    await first.getByRole("button", { name: "Post" }).click();
    for (const tab of further)
      await notice(tab, "From the page")
        .waitFor()
        .then(() => tab.close());
    await notice(second, "<b>From the page</b>").getByRole("button", { name: "Check proof" }).click();
    await second.getByText("Proven after block").waitFor();
    await second.reload();
    await second.getByText("Signed in as club/member-").waitFor();

    const used = await second.evaluate(clientInPage(read("ann.key")));
    const ann = (await answerOf(["keys", "show", "ann.key"], project)).out.trim();
    const refusals = ["INVALID_ARGUMENT", "INVALID_ARGUMENT"];
    expect(used).toEqual({
      keys: 1,
      isExtractable: false,
      ann,
      refusals,
      isKept: false,
      long: { name: null, isUsed: false },
    });

    // A Byzantine node changes the list, and cannot prove the change.
    await second.route("**/v1/query/current*", async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, body: (await response.text()).replace("Welcome", "Forged") });
    });
    await second.route("**/v1/live", (route) => route.abort());
    await second.reload();
    await notice(second, "Forged").getByRole("button", { name: "Check proof" }).click();
    await second.getByText("The chain does not have this notice").waitFor();
    await second.unrouteAll({ behavior: "ignoreErrors" });

    // The account is removed, and its owner gets another one with a key that survives the browser's storage.
    const account = `club/${words[2]}`;
    const removal = ["call", "removeAccount", JSON.stringify({ account }), "--key", "ann", "--url", NODE_URL];
    expect(await answerOf(removal, project)).toMatchObject({ status: 0 });
    await second.getByText("Your earlier key has been replaced").waitFor();
    const offered = await second.locator("#join code:visible").innerText();
    expect(offered).not.toBe(command);
    const { devtools } = await addAuthenticator(second, { hasPrf: true });
    await second.getByRole("button", { name: "key in a passkey" }).click();
    await second.locator("#ended").waitFor({ state: "hidden" });
    const again = await second.locator("#join code:visible").innerText();
    expect(await answerOf(`${again} --yes`.split(" ").slice(3), project)).toMatchObject({ status: 0 });
    await devtools.send("Storage.clearDataForOrigin", { origin: PAGE_URL, storageTypes: "all" });
    await second.reload();
    await second.getByRole("button", { name: "Use a passkey" }).click();
    await second.getByText("Signed in as club/member-").waitFor();

    // A syntax error leaves the node running.
    edit("src/application.ts", "const MINUTE_MS", "const const MINUTE_MS");
    await expect.poll(() => said).toContain("the node keeps running");
    expect((await fetch(`${NODE_URL}/health/ready`)).ok).toBe(true);
    edit("src/application.ts", "const const MINUTE_MS", "const MINUTE_MS");

    // The node starts again with changed code, in which the notice of the page expires by the clock alone.
    edit("src/application.ts", "from: [now + 1]", `from: [now + 1 + (now % 4_000 < 2_000 ? 0 : 2 * 86_400_000)]`);
    for (const state of ["detached", "attached"] as const) await notice(first, "From the page").waitFor({ state });
    expect(faults).toEqual([]);

    running.kill();
    expect(await once(running, "close")).toEqual([0, null]);
    await expect(fetch(PAGE_URL)).rejects.toThrow("fetch failed");
  },
  180_000,
);

/** A script that uses keys of the browser and a long query. It is a string, since vitest would rewrite its `import`. */
function clientInPage(keyFile: string): string {
  return `(async () => {
    const cairn = await import(${JSON.stringify(`/@fs${join(REPOSITORY, "dist", "browser", "client.js")}`)});
    const done = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const codeOf = (call) => call.catch((error) => error.code);
    const signers = await Promise.all([1, 2, 3].map(() => cairn.browserSigner("race")));
    const keyFile = ${JSON.stringify(keyFile)};
    await cairn.browserSigner("ann", { keyFile });
    const ann = (await cairn.browserSigner("ann")).publicKey;
    const pairs = await done((await done(indexedDB.open("cairn"))).transaction("keys").objectStore("keys").getAll());
    const refusals = [
      await codeOf(cairn.browserSigner("race", { keyFile })),
      await codeOf(cairn.browserSigner("new", { keyFile: "no key" })),
    ];
    await cairn.forgetBrowserSigner("ann");
    // Each quote takes six characters of a URL, which makes the input too long for one. No account has such a key.
    const key = '"'.repeat(1_000);
    return {
      keys: new Set(signers.map(({ publicKey }) => publicKey)).size,
      isExtractable: pairs.some(({ privateKey }) => privateKey.extractable),
      ann,
      refusals,
      isKept: await cairn.hasBrowserSigner("ann"),
      long: await new cairn.CairnClient("${NODE_URL}", { token: "${PUBLIC_TOKEN}" }).for("board").query.statusOfKey({ key }),
    };
  })()`;
}
