/**
 * Verifies transactions and values in the browser (docs/design/proofs.md). The light client's root of trust is the genesis,
 * whose hash is the chain id. This file reports which of the client's checks passed.
 */
import { toBase64Url } from "../../base/base64url.ts";
import { fetchAfterPause } from "./nodeApi.ts";
import { describeCommitGuarantee } from "../client/light/trustAssumption.ts";
import type { LightClient, LightError, ProvenAt } from "../client/light/index.ts";
import { provenContent, provenReceipt } from "../client/light/provenJson.ts";
import { compareFieldsWithProof } from "../client/light/readableFields.ts";
import { readApplicationName } from "../client/light/trustedGenesis.ts";

export const CHECKS = ["genesis", "certificates", "inclusion", "receipt"] as const;
export type Check = (typeof CHECKS)[number];

export interface VerifyStep {
  readonly check: Check;
  readonly state: "waits" | "holds" | "fails";
  readonly text: string;
}

export interface VerifyOutcome {
  readonly holds: boolean;
  readonly steps: readonly VerifyStep[];
  /** Duration of the verification, ms, and total size of the node's responses, bytes. */
  readonly ms: number;
  readonly bytes: number;
}

/** A check that failed. It ends the verification. */
class CheckFailed extends Error {
  readonly check: Check;
  constructor(check: Check, text: string) {
    super(text);
    this.check = check;
  }
}

/** A transaction as the page shows it: the node's answer, with the `time` of its block. */
interface DisplayedTransaction {
  readonly id: string;
}

/**
 * Verifies a displayed transaction with the light client.
 * @param url the node's URL
 * @param chainId the chain id that the user expects; empty to accept the node's own
 * @param tell called after each check, with the state of all checks
 */
export async function verifyTransaction(
  url: string,
  shown: DisplayedTransaction,
  chainId: string,
  tell: (steps: readonly VerifyStep[]) => void,
): Promise<VerifyOutcome> {
  const began = performance.now();
  let bytes = 0;
  const counted = async (url: string, init: RequestInit): Promise<Response> => {
    const response = await fetchAfterPause(url, init);
    const body = await response.arrayBuffer();
    bytes += body.byteLength;
    return new Response(body, { status: response.status, headers: response.headers });
  };
  let steps: readonly VerifyStep[] = CHECKS.map((check) => ({ check, state: "waits", text: "not checked" }));
  const done = (check: Check, state: VerifyStep["state"], text: string): void => {
    steps = steps.map((step) => (step.check === check ? { check, state, text } : step));
    tell(steps);
  };
  try {
    await runTransactionChecks(url, shown, chainId, counted, (check, text) => done(check, "holds", text));
  } catch (error) {
    if (!(error instanceof CheckFailed)) throw error;
    done(error.check, "fails", error.message);
  }
  const holds = steps.every(({ state }) => state === "holds");
  return { holds, steps, ms: performance.now() - began, bytes };
}

/** Result of verifying a part of the state that the page shows. */
export interface StateOutcome {
  readonly holds: boolean;
  readonly text: string;
}

/**
 * Verifies in the browser that a key has the displayed value.
 * @param key the key as text or bytes
 * @param shown the displayed value (base64url and text) and its version; undefined if the key is shown as absent
 */
export function verifyValue(
  url: string,
  key: string | Uint8Array,
  shown: { readonly value: string; readonly text?: string | undefined; readonly version: number } | undefined,
): Promise<StateOutcome> {
  return verifyState(url, async (light) => {
    const found = await light.get(key);
    const isValue = (found.value && toBase64Url(found.value)) === shown?.value;
    return {
      found,
      isSame: isValue && found.text === shown?.text && found.version === shown?.version,
      what: "verified",
    };
  });
}

/**
 * Verifies in the browser that the displayed entries are a collection's first entries with `prefix`. A proof covers at
 * most 1,000.
 * @param isAll whether the page shows the list as complete
 */
export function verifyEntries(
  url: string,
  collection: string,
  prefix: string,
  shown: readonly { readonly key: unknown; readonly value: unknown }[],
  isAll: boolean,
): Promise<StateOutcome> {
  return verifyState(url, async (light) => {
    const limit = Math.min(Math.max(shown.length + Number(isAll), 1), 1_000);
    const found = await light.entries(collection, { prefix, limit });
    const { entries, more } = found;
    const isSame = JSON.stringify(entries) === JSON.stringify(shown.slice(0, entries.length));
    const what = `verified that these are the first ${entries.length} entries`;
    return { found, isSame: isSame && (more || entries.length === shown.length), what };
  });
}

/**
 * Verifies an entry of a collection, or that there is none. @param what the text that follows "verified" in the result
 */
export function verifyEntry(
  url: string,
  collection: string,
  key: unknown,
  isShown: (value: unknown) => boolean,
  what: string,
): Promise<StateOutcome> {
  return verifyState(url, async (light) => {
    const found = await light.entry(collection, key as string);
    return { found, isSame: isShown(found.value), what: `verified ${what}` };
  });
}

async function verifyState(
  url: string,
  read: (light: LightClient) => Promise<{ readonly found: ProvenAt; readonly isSame: boolean; readonly what: string }>,
): Promise<StateOutcome> {
  try {
    const light = await openLightClient(
      await (await fetchAfterPause(`${url}/v1/genesis`)).json(),
      url,
      fetchAfterPause,
    );
    await light.sync();
    const { found, isSame, what } = await read(light);
    const { height } = found;
    const committed = `The block was committed ${describeCommitGuarantee(found, light.genesis)}`;
    if (isSame)
      return { holds: true, text: `${what} after block ${height} of chain ${light.genesis.chainId}. ${committed}` };
    return { holds: false, text: `after block ${height} the proven state differs from this page: reload the page` };
  } catch (error) {
    const failure = toCheckFailure(error, "inclusion");
    if (!(failure instanceof CheckFailed)) throw error;
    return { holds: false, text: `not proven: ${failure.message}` };
  }
}

type Fetch = (url: string, init: RequestInit) => Promise<Response>;

async function runTransactionChecks(
  url: string,
  shown: DisplayedTransaction,
  chainId: string,
  counted: Fetch,
  holds: (check: Check, text: string) => void,
): Promise<void> {
  const genesis: unknown = await (await counted(`${url}/v1/genesis`, {})).json().catch(() => undefined);
  const light = await openLightClient(genesis, url, counted);
  const { chainId: found } = light.genesis;
  if (chainId !== "" && chainId !== found)
    throw new CheckFailed("genesis", `the node's genesis belongs to chain ${found}, not ${chainId}`);
  const known =
    chainId === "" ? "compare it with the chain id that a member has given you" : "it matches the expected id";
  holds("genesis", `its SHA-256 is the chain id ${found}: ${known}`);

  await light.sync().catch((error: unknown) => {
    throw toCheckFailure(error, "certificates");
  });
  const { height: newest = 0 } = light.head ?? {};
  const proven = await light.transaction(shown.id).catch((error: unknown) => {
    throw toCheckFailure(error, "inclusion");
  });
  const signers = new Set(proven.claims.map(({ key }) => key)).size;
  holds(
    "certificates",
    `a quorum of ${signers} producers signed block ${proven.certifiedHeight}; the newest proven block is ${newest}. The transaction was committed ${describeCommitGuarantee(proven, light.genesis)}`,
  );
  const { height, index, blockId } = proven;
  const { operations, payload } = provenContent(proven.transaction);
  const [wrong] = compareFieldsWithProof(shown, { kind: "transaction", proven }, readApplicationName(genesis)).wrong;
  if (wrong !== undefined)
    throw new CheckFailed(CHECK_BY_FIELD[wrong] ?? "inclusion", `the ${wrong} on this page differs from the proof`);
  holds(
    "inclusion",
    `block ${height}, whose id is ${blockId}, has this transaction at index ${index}: ${JSON.stringify(operations ?? payload)}`,
  );
  holds("receipt", `in the same block: ${JSON.stringify(provenReceipt(proven))}`);
}

async function openLightClient(genesis: unknown, url: string, fetching: Fetch): Promise<LightClient> {
  // Load the light client on demand, because most users never verify anything.
  const light = await import("../client/light/index.ts");
  try {
    // Ignore `onStale`, because the page has its own warning for a stale node.
    return await light.LightClient.open(genesis, [url], { onStale: () => undefined, platform: { fetch: fetching } });
  } catch (error) {
    throw toCheckFailure(error, "genesis");
  }
}

/** Maps each proof field to the check that fails if the field is wrong. Other fields fail the check in progress. */
const CHECK_BY_FIELD: Readonly<Record<string, Check>> = {
  chainId: "genesis",
  certificate: "certificates",
  receipt: "receipt",
  receiptPath: "receipt",
  countPeaks: "receipt",
};

function toCheckFailure(error: unknown, otherwise: Check): unknown {
  if (!(error instanceof Error) || error.name !== "LightError") return error;
  const [why = error.message] = Object.values((error as LightError).details.nodes ?? {});
  return new CheckFailed(CHECK_BY_FIELD[/^\w+/.exec(why)?.[0] ?? ""] ?? otherwise, why);
}
