/**
 * The browser bundles, run without any global of Node.js. They submit to a node, read from it and verify its answers.
 */
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { createContext, runInContext } from "node:vm";
import { expect, test } from "vitest";
import { NetworkProcesses } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const BUILD = fileURLToPath(new URL("../../../scripts/build-browser.mjs", import.meta.url));

/** Globals of a web page that JavaScript itself lacks. */
const WEB_GLOBALS = [
  "fetch",
  "Response",
  "Headers",
  "ReadableStream",
  "AbortController",
  "AbortSignal",
  "DOMException",
  "TextEncoder",
  "TextDecoder",
  "URL",
  "URLSearchParams",
  "crypto",
  "setTimeout",
  "clearTimeout",
] as const;

test("The browser bundles are small, and submit, read, stream and verify with nothing but web globals", async () => {
  const dir = scratchDirectory();
  const network = NetworkProcesses.create({
    dir: join(dir, "net"),
    producers: 1,
    followers: 0,
    basePort: await reservePorts(),
  });
  try {
    const file = join(dir, "client.js");
    execFileSync(process.execPath, [BUILD, dir]);
    const [bundle, light] = [file, join(dir, "light.js")].map((each) => readFileSync(each, "utf8")) as [string, string];
    expect(bundle.length).toBeLessThan(133 * 1024);
    // The light client has the arithmetic of Ed25519, too, and the relay.
    expect(light.length).toBeLessThan(142 * 1024);
    // The client of documents has age and the light client.
    const documents = readFileSync(join(dir, "documents.js"), "utf8");
    expect(documents.length).toBeLessThan(250 * 1024);
    for (const each of [bundle, light, documents]) expect(/["'`]node:|\brequire\(/.test(each)).toBe(false);
    await network.startAll(["--dev-http"]);
    await network.awaitLeader();
    const url = network.nodes[0]?.url ?? "";
    const told = await inPage(bundle, { url }, CLIENT_PAGE);
    expect(told).toMatchObject({ Buffer: "undefined", process: "undefined", status: "irreversible", text: "hällo" });
    expect(told["streamed"]).toBe(told["height"]);
    expect(told["change"]).toMatchObject({ kind: "put", key: "greeting", value: "hällo" });
    expect(told["refused"]).toBe("INVALID_ARGUMENT");
    expect(runExample(dir, file, url)).toEqual(["irreversible", "hello"]);
    const genesis: unknown = await (await fetch(`${url}/v1/genesis`)).json();
    const id = told["id"] as string;
    const verified = await inPage(light, { url, genesis: JSON.stringify(genesis), id }, LIGHT_PAGE);
    expect(verified).toEqual({ verdict: "current", id, height: told["height"], forged: "NOT_PROVEN" });
    expect(await network.stopAll()).toEqual([0]);
  } finally {
    await network.stopAll("SIGKILL");
    rmSync(dir, { recursive: true, force: true });
  }
}, 300_000);

/**
 * Runs the example of docs/guides/client.md unchanged, with the bundle as the package.
 * @returns its outcome and the value that it read
 */
function runExample(dir: string, bundle: string, url: string): string[] {
  const guide = readFileSync(new URL("../../../docs/guides/client.md", import.meta.url), "utf8");
  const example = /```js\n([^`]*)```/.exec(guide)?.[1] ?? "";
  const script = join(dir, "example.mjs");
  writeFileSync(
    script,
    example.replace("cairn-ledger/client", pathToFileURL(bundle).href).replaceAll(/http:\/\/[\d.:]+/g, url),
  );
  const lines = execFileSync(process.execPath, [script], { encoding: "utf8" }).split("\n");
  return [lines[0]?.split(" ")[0] ?? "", lines[1] ?? ""];
}

const CLIENT_PAGE = `
    const { CairnClient, ClientError } = bundle;
    const client = new CairnClient(url);
    const prepared = client.prepare({ put: { key: "greeting", value: "hällo" } });
    const outcome = await client.submit(prepared);
    const { text } = await client.kvGet("greeting");
    let streamed, change, refused;
    for await (const block of client.stream({ from: 1 })) if ((streamed = block.height) >= outcome.height) break;
    for await (change of client.watch("gree", { from: 1 })) break;
    try { client.prepare({ put: { key: "" } }); } catch (error) { refused = error instanceof ClientError && error.code; }
    return JSON.stringify({ Buffer: typeof Buffer, process: typeof process, ...outcome, text, streamed, change, refused });`;

/** Script that verifies a transaction, first with the right genesis, then with one that has another producer. */
const LIGHT_PAGE = `
    const { LightClient } = bundle;
    const light = await LightClient.open(JSON.parse(genesis), [url]);
    const { nodes: [{ verdict }] } = await light.sync();
    const proven = await light.transaction(id);
    const other = JSON.parse(genesis);
    other.producers[0].key = "ab".repeat(32);
    const misled = await LightClient.open(other, [url]);
    const forged = await misled.sync().catch((error) => error.code);
    return JSON.stringify({ verdict, id: proven.id, height: proven.height, forged });`;

/**
 * Runs a script of a page with a bundle. Scripts in a context cannot export, so a variable takes the exports of the
 * bundle's last line.
 */
async function inPage(
  bundle: string,
  given: Readonly<Record<string, unknown>>,
  script: string,
): Promise<Record<string, unknown>> {
  const exported = /export\s*\{([^}]*)\};?/.exec(bundle);
  if (exported?.[1] === undefined) throw new Error("the bundle exports nothing");
  const names = exported[1].replace(/([\w$]+) as ([\w$]+)/g, "$2: $1");
  // The bundle has its own scope, because a minified name could hide a given one, such as `id`.
  const page = `(async () => {
    const bundle = await (async () => {
      ${bundle.replace(exported[0], "").replace(/\/\/# sourceMappingURL.*/, "")}
      return { ${names} };
    })();
    ${script}
  })()`;
  const globals = Object.fromEntries(WEB_GLOBALS.map((name) => [name, globalThis[name]]));
  const context = createContext({ ...globals, ...given });
  return JSON.parse((await runInContext(page, context)) as string) as Record<string, unknown>;
}
