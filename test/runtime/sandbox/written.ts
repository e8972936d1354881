/** Applications that tests write to a folder and load as a node does. */
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Application } from "../../../chain/execution/application.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { loadApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";
import { contextOf } from "../../fixtures/naiveChain.ts";

export type Files = Readonly<Record<string, string>>;

const INTERFACE = new URL("../../../src/application/index.ts", import.meta.url).href;

export function write(dir: string, files: Files): string {
  const folder = mkdtempSync(join(dir, "app-"));
  for (const [name, text] of Object.entries({ "package.json": '{"type":"module"}', ...files })) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

/** Source of an application whose operation and query `it` have this body. */
export function sourceWith(body: string, head = ""): string {
  return `import { application, sha256 } from "${INTERFACE}";\n${head}
const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
const it = (input) => {${body}};
export default application("odd", {}).operation("it", any, it).query("it", any, it);`;
}

export function load(dir: string, body: string, head = "", others: Files = {}): Application {
  const application = loadApplication("./main.js", write(dir, { "main.js": sourceWith(body, head), ...others }));
  if (!application.ok) throw new Error(application.error);
  return application.value;
}

const state = Object.assign(new MemoryState(), { put: () => undefined, delete: () => undefined });

/** The result of the operation `it`, or the code or name of its error. */
export function outcome(application: Application, rules = RULES_VERSION, input: unknown = null): unknown {
  try {
    const receipt = application.execute(encodePayload({ it: input }), state, { ...contextOf(1, 1_000, 1), rules });
    return (JSON.parse(new TextDecoder().decode(receipt)) as { result?: unknown }).result;
  } catch (error) {
    return (error as { code?: string }).code ?? (error as Error).name;
  }
}

export function beginChain(application: Application, rules: number): void {
  application.initialize(null, state, 1, rules);
}
