/** `cairn kv get --verify`. */
import { toBase64Url } from "../../../base/base64url.ts";
import { ClientError } from "../../client/errors.ts";
import { describeCommitGuarantee } from "../../client/light/trustAssumption.ts";
import { LightClient, LightError } from "../../client/light/index.ts";
import { describeMissingKey } from "../../client/light/readableFields.ts";
import { checkSaved } from "../../client/light/savedProof.ts";
import { GENESIS_MAX_BYTES, type GenesisFile } from "../../directory/genesisFile.ts";
import { toPrintable, formatUtcTime } from "../../system/displayText.ts";
import { readJson } from "../../system/textFile.ts";
import { type ClientFlags, createCliClient, resolveTokens, resolveUrls } from "../client.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus, explainClientError } from "../error.ts";
import { parseTrustedGenesis } from "../proofs/audit.ts";
import { describeSigners, parseFreshnessFlags } from "../proofs/verifyProof.ts";
import { withUnresponsiveWarning } from "../unresponsiveNodes.ts";
import { createStaleNodeWarner } from "../staleNodes.ts";
import { printError, printJson } from "../terminal.ts";
import { requireTrustAnchor } from "../trustFlags.ts";
import type { Flags } from "./commands.ts";
import { throwKeyNotFound, printValue } from "./kvOutput.ts";

/** Fetches a value and verifies its proof with a light client, trusting only the genesis. */
export async function getValueWithProof(key: string, flags: Flags["kvGet"]): Promise<ExitStatus> {
  if (flags.linearizable || flags.at === "head")
    throw new Failure("invalid", "--verify reads the newest certified block: not with --linearizable or --at head");
  if (key === "") throw new Failure("invalid", "a key has at least one byte");
  const freshness = parseFreshnessFlags(flags);
  requireTrustAnchor(flags);
  const client = createCliClient(flags);
  const genesis =
    flags.genesis === undefined
      ? await withProofErrors(flags, () => client.genesis())
      : readJson(flags.genesis, GENESIS_MAX_BYTES);
  const { chainId } = parseTrustedGenesis(genesis, flags.genesis ?? "the node");
  const { name = "kv" } = (genesis as Partial<GenesisFile>).application ?? {};
  if (name !== "kv") throwNotProven(`this chain runs the application ${JSON.stringify(name)}, not kv`, flags);
  const token = resolveTokens(flags);
  const [found, committed] = await withProofErrors(flags, async () => {
    const light = await LightClient.open(genesis, resolveUrls(flags), {
      token,
      onStale: createStaleNodeWarner(),
      platform: { fetch: withUnresponsiveWarning() },
    });
    await light.sync();
    const proven = await light.get(key, freshness);
    return [proven, describeCommitGuarantee(proven, light.genesis)] as const;
  });
  const { value, text, height, time, version, ...saved } = found;
  const when = `after block ${height} of ${formatUtcTime(time)}`;
  const compare = flags.genesis === undefined ? "; compare the chain id, or give --genesis FILE" : "";
  const tellSigners = async (): Promise<void> => {
    const verdict = await checkSaved({ proof: saved.proof, producers: saved.producers }, genesis, [], {});
    if (verdict.kind === "state") printError(`certified ${describeSigners(verdict.proven, genesis as GenesisFile)}`);
  };
  if (value === undefined) {
    if (!flags.json) {
      printError(`chain ${chainId}${compare}`);
      await tellSigners();
    }
    return throwKeyNotFound(describeMissingKey(key, height, time), flags, { key, height, time, ...saved });
  }
  if (flags.json) {
    printJson({ key, value: toBase64Url(value), ...(text !== undefined && { text }), version, height, time, ...saved });
    return EXIT.ok;
  }
  printValue(value, text);
  printError(`proven ${when}, chain ${chainId}${compare}`);
  printError(`committed ${committed}`);
  await tellSigners();
  return EXIT.ok;
}

async function withProofErrors<T>(flags: ClientFlags, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof ClientError) return throwNotProven(explainClientError(error).message, flags);
    if (!(error instanceof LightError)) throw error;
    const why = Object.entries(error.details.nodes ?? {}).map(([url, reason]) => `${url}: ${reason}`);
    return throwNotProven(why.length === 0 ? error.message : why.join("; "), flags, error.code);
  }
}

/** Fails with exit status 3, because status 1 means that the key is proven to be absent. */
function throwNotProven(why: string, { json }: ClientFlags, code = "NOT_PROVEN"): never {
  const message = `not proven: ${toPrintable(why)}`;
  if (json) printJson({ error: { code, message } });
  throw new Failure("unavailable", message);
}
