/** The login service of examples/claims with a real node, an identity provider, and Chromium. */
// @module-tag release
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, globSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import Provider from "oidc-provider";
import { expect, onTestFinished, test } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import { generateNodeKey, readNodeKey, writeNodeKey } from "../../../src/keys.ts";
import { PACKAGE } from "../../../tools/bench/project.ts";
import { CAIRN, poll } from "../../../tools/network/processes.ts";
import { CHROMIUM, openBrowser } from "../../explorer/browser.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const WAIT_MS = 120_000;
const BASE_PORT = await reservePorts();
const NODE_URL = `http://127.0.0.1:${BASE_PORT + 1}`;
const PAGE_URL = `http://localhost:${BASE_PORT + 5}`;
const ISSUER = `http://127.0.0.1:${BASE_PORT + 6}`;
const CLERK_TOKEN = "5f0c81d2ae";
/** A node for development that has a token refuses requests without one, as a real node does. */
const CLOSED = { CAIRN_HTTP_TOKENS: `clerks write ${CLERK_TOKEN}` };
const project = scratchDirectory();

function copyProject(): void {
  for (const folder of ["src", "login"])
    cpSync(join(PACKAGE, "examples", "claims", folder), join(project, folder), { recursive: true });
  mkdirSync(join(project, "node_modules"));
  symlinkSync(PACKAGE, join(project, "node_modules", "cairn-ledger"));
  for (const name of ["zod", "openid-client"])
    symlinkSync(join(PACKAGE, "node_modules", name), join(project, "node_modules", name));
  const north = { title: "North", admins: { ann: "@ann", bob: "@bob" } };
  const south = { title: "South", admins: { sam: "@sam", sue: "@sue" } };
  const cairn = {
    application: "./src/pair.ts",
    origins: [PAGE_URL],
    devKeys: ["ann", "bob", "sam", "sue"],
    initialState: { organisations: { north, south } },
  };
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module", cairn }));
  writeNodeKey(join(project, "login.key"), generateNodeKey());
}

async function stop(child: ChildProcess): Promise<void> {
  if (child.kill()) await once(child, "exit");
}

async function start(args: string[], env = {}): Promise<ChildProcess & { readLog: () => string }> {
  const child = spawn(process.execPath, args, { cwd: project, env: { ...process.env, ...env } });
  onTestFinished(() => stop(child), WAIT_MS);
  let said = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (said += chunk));
  await poll(args.join(" "), WAIT_MS, async () => said.includes("ready http") || child.exitCode !== null || undefined);
  expect(said).toContain("ready http");
  return Object.assign(child, { readLog: () => said });
}

/** The provider's own forms load a font from the internet, so it gets a plain one. @returns the ID tokens that it issues */
async function startProvider(): Promise<string[]> {
  const provider = new Provider(ISSUER, {
    clients: [{ client_id: "claims", client_secret: "secret", redirect_uris: [`${PAGE_URL}/`] }],
    claims: { openid: ["sub", "roles"] },
    features: { devInteractions: { enabled: false } },
    ttl: { AuthorizationCode: 600, AccessToken: 600, IdToken: 300, Interaction: 600, Session: 600, Grant: 600 },
    renderError: (context, out) => void (context.body = out),
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, roles: sub === "visitor" ? [] : ["admin", "clerk"] }),
    }),
  });
  const tokens: string[] = [];
  provider.on("grant.success", ({ body }) => tokens.push(body.id_token));
  const serve = provider.callback();
  const respond = async (request, response) => {
    const { pathname, searchParams } = new URL(request.url, ISSUER);
    if (!pathname.startsWith("/interaction/")) return serve(request, response);
    const accountId = searchParams.get("person");
    if (accountId === null)
      return response.end('<!doctype html><form><input name="person" aria-label="Person"></form>');
    const grant = new provider.Grant({ accountId, clientId: "claims" });
    grant.addOIDCScope("openid");
    return provider.interactionFinished(request, response, {
      login: { accountId },
      consent: { grantId: await grant.save() },
    });
  };
  const server = createServer((request, response) => void respond(request, response)).listen(
    BASE_PORT + 6,
    "127.0.0.1",
  );
  server.keepAliveTimeout = WAIT_MS;
  onTestFinished(() => void server.close());
  await once(server, "listening");
  return tokens;
}

test.skipIf(CHROMIUM === undefined)(
  "Clerks sign in and file claims until the service is removed, and the chain has neither names nor tokens",
  async () => {
    copyProject();
    const tokens = await startProvider();
    const node = await start([CAIRN, "dev", "--base-port", `${BASE_PORT}`], CLOSED);
    expect((await fetch(`${NODE_URL}/v1/status`)).status).toBe(401);
    const readKey = (name: string) => readNodeKey(join(project, `${name}.key`)).value;
    const admins = ["ann", "bob"].map((name) => new CairnClient(NODE_URL).for("claims", { signer: readKey(name) }));
    for (const { submit } of admins)
      await submit.setLoginService({ key: readKey("login").publicKey, roles: ["clerk"] });
    const settings = {
      OIDC_ISSUER: ISSUER,
      OIDC_CLIENT_ID: "claims",
      OIDC_CLIENT_SECRET: "secret",
      PAGE_URL,
      PORT: BASE_PORT + 5,
      PSEUDONYM_SECRET: "s".repeat(32),
      CAIRN_KEY: "login.key",
      CAIRN_URL: NODE_URL,
      CLERK_TOKEN,
    };
    const service = await start(["login/service.ts"], settings);
    const browser = await openBrowser();
    onTestFinished(() => browser.close(), WAIT_MS);
    const page = await browser.newPage();
    page.setDefaultTimeout(WAIT_MS);
    const click = (name: string) => page.getByRole("button", { name }).click();
    const readAccount = () => page.locator("#account:visible").innerText();
    const signIn = async (person: string) => {
      await page.context().clearCookies();
      await click("Sign in");
      await page.getByLabel("Person").fill(person);
      await page.keyboard.press("Enter");
    };
    let finished = "";
    page.on("request", (request) => {
      if (request.url().endsWith("/finish")) finished = request.postData();
    });

    await page.goto(PAGE_URL);
    await signIn("visitor");
    await page.getByText("You lack the role clerk").waitFor();
    const began = Date.now();
    await signIn("carl.miller");
    const carl = await readAccount();
    await page.getByLabel("Claim number").fill("hail-7");
    await page.getByLabel("Amount in cents").fill("120000");
    await click("File the claim");
    await page.getByText("The claim north/hail-7 is filed.").waitFor();
    const { key } = JSON.parse(finished);
    expect(await admins[0].query.accountOfKey({ key })).toMatchObject({ name: carl, roles: ["clerk"] });
    const { logins } = (await admins[0].query.listAccounts({})).find(({ name }) => name === carl);
    expect(logins[0].expiresAt).toBeGreaterThanOrEqual(began + 12 * 3_600_000);

    // A used code registers no further key.
    for (const body of [finished.replace(key, "1".repeat(64)), "{", "{}"])
      expect((await fetch(`http://127.0.0.1:${BASE_PORT + 5}/finish`, { method: "POST", body })).status).toBe(400);
    await expect.poll(service.readLog).toContain("invalid_grant");

    await click("Sign out");
    await signIn("carl.miller");
    expect(await readAccount()).toBe(carl);
    expect(finished).not.toContain(key);

    // The next clerk finds Carl's key in the browser, and gets a new one.
    await admins[0].submit.setRoles({ account: carl, roles: [] });
    await signIn("dora.smith");
    expect(await readAccount()).not.toBe(carl);

    for (const { submit } of admins) await submit.removeLoginService({});
    await page.getByText("Your login has ended.").waitFor();
    await click("Sign in");
    await page.getByText("The login has failed.").waitFor();

    await stop(service);
    const refused = await start(["login/service.ts"], { ...settings, OIDC_CLIENT_SECRET: "expired" });
    await click("Sign in");
    await expect.poll(refused.readLog).toContain("invalid_client");
    expect(tokens.filter((token) => service.readLog().includes(token))).toEqual([]);

    await stop(node);
    const files = globSync(join(project, ".cairn", "**")).filter((file) => statSync(file).isFile());
    const stored = Buffer.concat(files.map((file) => readFileSync(file)));
    expect(tokens).not.toEqual([]);
    expect([carl, "carl.miller", "dora.smith", ...tokens].filter((text) => stored.includes(text))).toEqual([carl]);
  },
  5 * WAIT_MS,
);
