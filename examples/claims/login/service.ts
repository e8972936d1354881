/** An organisation's login service. It registers the key of a clerk's browser after a login by OpenID Connect. */
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";
import { CairnClient } from "cairn-ledger/client";
import { readNodeKey } from "cairn-ledger/keys";
import * as oidc from "openid-client";
import { z } from "zod";
import type claims from "../src/pair.ts";

/**
 * A login lasts a long working day, and the chain allows 24 hours. The ID token's expiry only limits when that token is
 * accepted, and says nothing about the session (OpenID Connect Core, section 2).
 */
const LOGIN_MS = 12 * 3_600_000;
const BODY_MAX_BYTES = 16_384;

const settings = z
  .object({
    OIDC_ISSUER: z.url(),
    OIDC_CLIENT_ID: z.string(),
    OIDC_CLIENT_SECRET: z.string(),
    PAGE_URL: z.url(),
    PORT: z.coerce.number().default(8080),
    PSEUDONYM_SECRET: z.string().min(32),
    CAIRN_KEY: z.string(),
    CAIRN_URL: z.url(),
    // Each clerk gets this token. It has a name of its own, since CAIRN_TOKEN may hold the token of an operator.
    CLERK_TOKEN: z.string().min(1),
  })
  .parse(process.env);

const signer = readNodeKey(settings.CAIRN_KEY);
if (!signer.ok) throw new Error(signer.error.message);
const node = { url: settings.CAIRN_URL, token: settings.CLERK_TOKEN };
const app = new CairnClient(node.url, { token: node.token }).for<typeof claims>("claims", { signer: signer.value });

const page = new URL("/", settings.PAGE_URL);
const issuer = new URL(settings.OIDC_ISSUER);
const provider = await oidc.discovery(
  issuer,
  settings.OIDC_CLIENT_ID,
  {},
  oidc.ClientSecretBasic(settings.OIDC_CLIENT_SECRET),
  {
    execute: ["localhost", "127.0.0.1"].includes(issuer.hostname) ? [oidc.allowInsecureRequests] : [],
  },
);

/** The page keeps the verifier and the state, so only the tab that has begun a login can finish it. */
async function beginLogin(): Promise<object> {
  const [verifier, state] = [oidc.randomPKCECodeVerifier(), oidc.randomState()];
  const url = oidc.buildAuthorizationUrl(provider, {
    redirect_uri: page.href,
    scope: "openid",
    code_challenge: await oidc.calculatePKCECodeChallenge(verifier),
    code_challenge_method: "S256",
    state,
  });
  return { url, verifier, state };
}

const callback = z.object({
  search: z.string().startsWith("?"),
  verifier: z.string().min(43),
  state: z.string(),
  key: z.string().regex(/^[0-9a-f]{64}$/),
});

type Answer = readonly [status: number, body: object];

async function finishLogin({ search, verifier, state, key }: z.infer<typeof callback>): Promise<Answer> {
  const checks = { pkceCodeVerifier: verifier, expectedState: state, idTokenExpected: true };
  const tokens = await oidc.authorizationCodeGrant(provider, new URL(search, page), checks);
  const { iss, sub, roles } = tokens.claims()!;
  if (![roles].flat().includes("clerk")) return [403, { message: "You lack the role clerk. Ask your administrator." }];
  // Without the secret, other organisations could hash a list of names and compare.
  const hash = createHmac("sha256", settings.PSEUDONYM_SECRET).update(JSON.stringify([iss, sub]));
  const pseudonym = hash.digest("hex").slice(0, 32);
  const expiresAt = Date.now() + LOGIN_MS;
  // This line is the organisation's record of who is behind an account.
  console.log(JSON.stringify({ subject: sub, pseudonym, key, expiresAt }));
  await app.submit.registerLogin({ pseudonym, roles: ["clerk"], key, expiresAt });
  return [200, node];
}

async function answer(request: IncomingMessage): Promise<Answer> {
  const route = `${request.method} ${request.url}`;
  if (route === "POST /begin") return [200, await beginLogin()];
  if (route !== "POST /finish") return [404, { message: "There is no such page." }];
  if (!(Number(request.headers["content-length"]) <= BODY_MAX_BYTES))
    return [413, { message: `A request needs a Content-Length of at most ${BODY_MAX_BYTES}.` }];
  return finishLogin(callback.parse(await json(request)));
}

/** The log takes only these fields of an error, because others can hold tokens. */
const loggedFields = z.object({ status: z.number(), error: z.string(), error_description: z.string() }).partial();

async function describeFailure(error: Error): Promise<object> {
  const { message, cause } = error;
  const sources = [error, cause];
  if (error instanceof oidc.WWWAuthenticateChallengeError)
    sources.push(error.cause[0]?.parameters, await error.response.json().catch(() => undefined));
  const fields = sources.map((each) => loggedFields.safeParse(each).data);
  return Object.assign({ failure: message, cause: cause instanceof Error ? cause.message : undefined }, ...fields);
}

async function explainFailure(error: Error): Promise<Answer> {
  console.error(JSON.stringify(await describeFailure(error)));
  const message = "The login has failed. Sign in again, or ask your administrator to read the service's log.";
  return [400, { message, code: app.codeOf(error) }];
}

const FILES = new Map([
  ["/", readFileSync(new URL("index.html", import.meta.url))],
  ["/page.js", readFileSync(new URL("page.js", import.meta.url))],
  ["/client.js", readFileSync(new URL("dist/browser/client.js", import.meta.resolve("cairn-ledger/package.json")))],
]);

createServer((request, response) => {
  // Every script of this origin can sign with a clerk's key.
  response.setHeader("content-security-policy", "script-src 'self'; frame-ancestors 'none'");
  const [path] = request.url!.split("?");
  if (FILES.has(path)) {
    response.writeHead(200, { "content-type": path === "/" ? "text/html" : "text/javascript" }).end(FILES.get(path));
    return;
  }
  void answer(request)
    .catch(explainFailure)
    .then(([status, body]) =>
      response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body)),
    );
}).listen(settings.PORT, "127.0.0.1", () => console.log(`ready ${page.href}`));
