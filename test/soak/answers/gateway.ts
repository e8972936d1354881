/** The gateway of a run, with the operator who restarts it after a recovery, and the program that calls it. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CairnClient } from "../../../src/client/index.ts";
import { type Gateway, startGateway } from "../../../src/gateway/gateway.ts";
import { Failure } from "../../../src/system/failure.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { type Chain, SIGNERS } from "./chain.ts";
import { type Answer, type Call, readRefusal } from "./history.ts";

const REPEAT_AFTER_MS = 300;
const running = new WeakMap<Chain, Promise<Gateway | undefined>>();

/** Resolves with undefined if the gateway cannot start at present. */
async function start(chain: Chain): Promise<Gateway | undefined> {
  const urls = chain.nodes.map((node) => chain.relays.get(node)!.url);
  const toCaller = (name: string) => ({ token: name, key: join(chain.dir, `${name}.key`), operations: undefined });
  try {
    const settings = {
      chain: (await new CairnClient(urls).status()).chainId,
      listen: "127.0.0.1:0",
      withoutTls: false,
      nodes: urls.map((url) => ({ url })),
      callers: Object.fromEntries(SIGNERS.map((name) => [name, toCaller(name)])),
      webhooks: {},
      cursors: chain.dir,
      complain: (_: string, message: string) => new Failure("invalid", message),
    };
    return await startGateway(settings, SILENT);
  } catch {
    running.delete(chain);
    return undefined;
  }
}

export async function stopGateway(chain: Chain, which = running.get(chain)): Promise<void> {
  if (running.get(chain) === which && running.delete(chain)) await (await which)?.stop();
}

/** Starts a gateway for the chain that the nodes run now. The earlier one ends meanwhile. */
export async function restartGateway(chain: Chain): Promise<void> {
  void stopGateway(chain);
  await running.getOrInsertComputed(chain, start);
}

/** Repeats a request until its status is final, as docs/guides/gateway.md says, or its time is over. */
export async function postToGateway(
  chain: Chain,
  operation: string,
  input: unknown,
  { order, signer, limitMs }: Pick<Call, "order" | "signer" | "limitMs">,
): Promise<Answer> {
  const signal = AbortSignal.timeout(limitMs);
  const headers = { authorization: `Bearer ${signer}`, "idempotency-key": order };
  let last: { code?: string; detail?: string } = {};
  for (; !signal.aborted; await sleep(REPEAT_AFTER_MS)) {
    const which = running.getOrInsertComputed(chain, start);
    const gateway = await Promise.race([which, sleep(REPEAT_AFTER_MS)]);
    const request = { method: "POST", headers, body: JSON.stringify(input), signal };
    const answer = gateway && (await fetch(`${gateway.url}/calls/${operation}`, request).catch(() => undefined));
    const body = await answer?.json().catch(() => undefined);
    if (answer === undefined || body === undefined) continue;
    const { id, height, result, code: why, detail: message } = (last = body);
    if (answer.status === 200) return { told: "done", id, height, result };
    if (answer.status === 202) return { told: "waiting", id, height };
    if (answer.status === 208) return { told: "done", id, height, lacksResult: true };
    if (answer.status === 422) return { told: "conflict", why, message };
    if (answer.status === 400) return { told: readRefusal(why), why, message, isOfApplication: true };
    if (answer.status !== 409 && answer.status < 500) return { told: "other", why, message };
    if (why === "OTHER_CHAIN") void stopGateway(chain, which);
  }
  return { told: "unknown", why: last.code, message: last.detail };
}
