/** Starts a gateway, which signs calls for programs in any language, and posts events to them. */
import type { AddressInfo } from "node:net";
import type { Server } from "node:tls";
import { getGovernanceKey, parseClauses } from "../../chain/producers/clauses.ts";
import { describeMissingSupport, IDEMPOTENCY_KEY } from "../../chain/outcomes/keyedCalls.ts";
import { ClientError } from "../client/index.ts";
import { findNearestName } from "../directory/nearestName.ts";
import { parseHostPort } from "../directory/settings.ts";
import { resolveHostAddress } from "../http/hostAddress.ts";
import { readCertificate, TlsCertificateReloader } from "../http/tlsCertificate.ts";
import { acquireLock, type Lock } from "../storage/lock.ts";
import { Failure } from "../system/failure.ts";
import type { Logger } from "../system/logging.ts";
import { makeDirectory } from "../system/ownership.ts";
import { getErrorMessage } from "../system/systemError.ts";
import { Callers } from "./callers.ts";
import { GatewayChain } from "./chain.ts";
import { GatewayMonitor } from "./monitor.ts";
import { fetchNodeSchemas, listNames } from "./openApi.ts";
import { createGatewayServer } from "./server.ts";
import type { GatewaySettings } from "./settings.ts";
import { Webhook } from "./webhook.ts";

const CERTIFICATE_RELOAD_MS = 60_000;

export interface Gateway {
  readonly url: string;
  /** Answers the requests that are under way, and stores the cursors. */
  stop(): Promise<void>;
}

/** Checks the settings against the chain, and begins to serve. Rejects with a Failure, or ClientError if no node answers. */
export async function startGateway(settings: GatewaySettings, log: Logger): Promise<Gateway> {
  const { complain, cursors } = settings;
  const [chain, callers] = [new GatewayChain(settings), new Callers(settings)];
  const files = settings.certificate && { certificate: settings.certificate, key: settings.certificateKey as string };
  const certificate = files
    ? await readCertificate(files).catch((error: unknown) => {
        throw complain("certificate", getErrorMessage(error).replaceAll("http.certificate", "certificate"));
      })
    : undefined;
  const { application, height } = await checkAgainstChain(settings, chain, callers);
  const lock = Object.keys(settings.webhooks).length > 0 ? lockCursors(cursors) : undefined;
  const host = { chain, application, cursors, height, log };
  const webhooks = Object.entries(settings.webhooks).map(([name, each]) => new Webhook(name, each, host));
  const monitor = new GatewayMonitor(chain, webhooks);
  const app = createGatewayServer({ application, chain, callers, monitor, log, certificate });
  const address = parseHostPort(settings.listen) as { readonly host: string; readonly port: number };
  await resolveHostAddress(address.host)
    .then((resolved) => app.listen({ host: resolved, port: address.port }))
    // An address can become free, so a supervisor may try again, which it does not for a wrong setting.
    .catch((error: unknown) => {
      throw new Failure("unavailable", complain("listen", getErrorMessage(error)).message);
    });
  const renewal = { server: app.server as unknown as Server, log, now: Date.now, onState: () => undefined };
  const reloader =
    files && certificate && new TlsCertificateReloader(files, certificate, renewal, CERTIFICATE_RELOAD_MS);
  const stopping = new AbortController();
  const deliveries = webhooks.map((webhook) => webhook.run(stopping.signal));
  const { port } = app.server.address() as AddressInfo;
  return {
    url: `${certificate ? "https" : "http"}://${settings.listen.slice(0, settings.listen.lastIndexOf(":"))}:${port}`,
    async stop() {
      stopping.abort();
      if (reloader) reloader.stop();
      await Promise.all([app.close(), ...deliveries]);
      lock?.release();
    },
  };
}

async function checkAgainstChain(
  settings: GatewaySettings,
  chain: GatewayChain,
  callers: Callers,
): Promise<{ readonly application: string; readonly height: number }> {
  const { complain } = settings;
  const { client } = chain;
  const { chainId, irreversible } = await client.status().catch((error: unknown) => {
    if (!(error instanceof ClientError)) throw error;
    // The usual hint names the flag --url, which a gateway lacks.
    if (error.details.systemCode === "ECONNREFUSED")
      throw new Failure("unavailable", `${error.message}; a gateway starts only while one of its nodes runs`);
    if (error.code !== "REFUSED") throw error;
    const index = settings.nodes.findIndex(({ url }) => url.startsWith(error.details.url ?? ""));
    throw complain(`nodes[${Math.max(0, index)}].token`, error.message);
  });
  if (chainId !== chain.id) throw complain("chain", `the nodes run the chain ${chainId}`);
  const [genesis, { producers, terms }, schemas] = await Promise.all([
    client.genesis({ initialState: false }),
    client.producers(),
    fetchNodeSchemas(chain),
  ]);
  const application = genesis.application.name;
  if (application === "kv") throw complain("chain", "it runs the built-in key-value store, which needs no gateway");
  const requireKnown = (path: string, names: readonly string[], kind: "operation" | "event"): void => {
    const known = listNames(schemas, kind);
    const unknown = names.find((name) => !known.includes(name));
    if (unknown === undefined) return;
    const meant = findNearestName(unknown, known);
    throw complain(path, `${application} has no ${kind} ${unknown}${meant ? `; did you mean ${meant}?` : ""}`);
  };
  const governingKeys = producers.flatMap(({ key }) => [key, getGovernanceKey(parseClauses(terms?.clauses), key)]);
  for (const { name, signer } of callers.all) {
    const { operations } = settings.callers[name] ?? {};
    if (governingKeys.includes(signer.publicKey))
      throw complain(
        `callers.${name}.key`,
        "this key governs the chain; give the caller an account with a key of its own",
      );
    if (operations?.length !== 0 && !(await hasIdempotencyKeys(chain, signer.publicKey)))
      throw complain(`callers.${name}.operations`, describeMissingSupport(application));
    requireKnown(`callers.${name}.operations`, operations ?? [], "operation");
  }
  for (const [name, { events }] of Object.entries(settings.webhooks))
    requireKnown(`webhooks.${name}.events`, events, "event");
  return { application, height: irreversible.height };
}

async function hasIdempotencyKeys({ client }: GatewayChain, author: string): Promise<boolean> {
  try {
    await client.post(`/v1/query/${IDEMPOTENCY_KEY}`, { json: { author, key: "any" }, current: false });
    return true;
  } catch (error) {
    if (error instanceof ClientError && error.details.nodeCode === "UNKNOWN_QUERY") return false;
    throw error;
  }
}

/** Two gateways with one folder would each move the other's cursors. Throws a Failure. */
function lockCursors(folder: string): Lock {
  try {
    makeDirectory(folder);
    return acquireLock(folder);
  } catch (error) {
    const remedy = "each gateway with webhooks needs a folder of its own, in which it can write";
    throw new Failure("unavailable", `${getErrorMessage(error)}\n${remedy}`);
  }
}
