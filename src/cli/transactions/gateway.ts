/** `cairn gateway`: serves one organisation's programs over plain HTTP. */
import { existsSync, readdirSync } from "node:fs";
import { join, parse } from "node:path";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { startGateway } from "../../gateway/gateway.ts";
import { type GatewaySettings, readGatewaySettings } from "../../gateway/settings.ts";
import { isDevChain } from "../../directory/devChain.ts";
import { Failure } from "../../system/failure.ts";
import { makeLogger } from "../../system/logging.ts";
import { listenToSignals } from "../../system/signals.ts";
import { resolveUrls } from "../client.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { resolveUrlAndTokenFlags } from "../producers/localNodeClient.ts";
import { resolveNamedPublicKey } from "../setup/keyNames.ts";
import { readProject } from "../setup/project.ts";
import { ignoreOutputErrors, print } from "../terminal.ts";
import type { Flags } from "./commands.ts";

/** Distance from the HTTP port of `cairn dev` to its gateway's. It gives the default port, and follows `--base-port`. */
const DEV_PORT_OFFSET = 4;

export async function gatewayCommand(file: string | undefined, flags: Flags["gateway"]): Promise<ExitStatus> {
  const settings = file === undefined ? await makeDevSettings() : readGatewaySettings(file);
  const log = makeLogger({ level: "info", format: flags.json ? "json" : "text" });
  const gateway = await startGateway(settings, log);
  ignoreOutputErrors();
  const { promise: ended, resolve: end } = Promise.withResolvers<string>();
  const unlisten = listenToSignals(end, () => log.write("warn", "gateway", "restart it to read its settings again"));
  const callers = Object.keys(settings.callers);
  if (file === undefined && !flags.json) print(`each key's name is its token: ${callers.join(", ")}`);
  print(flags.json ? JSON.stringify({ url: gateway.url, callers }) : `listening ${gateway.url}`);
  await ended;
  // A second signal ends the process at once.
  unlisten();
  await gateway.stop();
  return EXIT.ok;
}

/** Makes the settings for the chain of `cairn dev`. Each key of the project is a caller, whose token is the key's name. */
async function makeDevSettings(): Promise<GatewaySettings> {
  const { folder = ".", devKeys = [] } = readProject() ?? {};
  const dir = join(folder, ".cairn", "node0");
  const genesis = existsSync(dir) ? readGenesisFile(join(dir, "genesis.json")) : undefined;
  if (genesis?.ok !== true || !isDevChain(genesis.value))
    throw new Failure("invalid", "name a settings file, or run the command in a project in which cairn dev runs");
  const files = readdirSync(folder).filter((name) => /^[\w-]+\.key$/.test(name));
  const found = new Set([...devKeys, ...files.map((name) => parse(name).name)]);
  const names = found.size > 0 ? [...found] : ["me"];
  // This generates the keys that are missing.
  for (const name of names) resolveNamedPublicKey(name);
  const toCaller = (name: string) => ({ token: name, key: join(folder, `${name}.key`), operations: undefined });
  const urls = resolveUrls(await resolveUrlAndTokenFlags([dir], {}));
  return {
    chain: genesis.value.chainId,
    listen: `127.0.0.1:${Number(new URL(urls[0] as string).port) + DEV_PORT_OFFSET}`,
    withoutTls: false,
    nodes: urls.map((url) => ({ url })),
    callers: Object.fromEntries(names.map((name) => [name, toCaller(name)])),
    webhooks: {},
    cursors: dir,
    complain: (_, message) => new Failure("invalid", message),
  };
}
