/** `cairn snapshot`: writes the state of a chain to a file, checks such a file, and makes a node that begins with it. */
import { once } from "node:events";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { decodeBlock } from "../../../chain/block/block.ts";
import { snapshotOfferMessage } from "../../../consensus/sync/snapshotMessages.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { disableImageCache } from "../../runtime/isolation/loadMachine.ts";
import type { Packed } from "../../runtime/loading/packedFile.ts";
import type { ChosenApplication } from "../../directory/genesisApplication.ts";
import { findFetchableGenesisCode, findCode, writeCode } from "../../directory/codeFiles.ts";
import { InstalledCode } from "../../directory/installedCode.ts";
import { findPackedFileNextTo, createFileCodeSource } from "../../directory/codeSources.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { exportIsolatedCode } from "./replayCode.ts";
import { normalizeBaseUrl, findToken } from "../../client/request/nodePool.ts";
import { type GenesisFile, parseGenesis, readGenesisFile } from "../../directory/genesisFile.ts";
import { copyGenesisState, FIRST_STATE_FILE, getGenesisStatePath } from "../../directory/genesisStateFile.ts";
import { generateNodeKey } from "../../directory/keys.ts";
import { joinIntoChunks } from "../../inspect/exportChain.ts";
import { type SnapshotVerifier, createSnapshotVerifier, installSnapshot } from "../../snapshot/installSnapshot.ts";
import { SignedSnapshotVerifier } from "../../snapshot/snapshotVerifier.ts";
import { listUpgradeCodeHashes } from "../../snapshot/snapshotCode.ts";
import { readSnapshot, SnapshotError, type SnapshotRecord, writeSnapshot } from "../../snapshot/snapshotFile.ts";
import { readSignedOrCurrentSnapshot, readUpToDateSnapshot } from "../../snapshot/takeSnapshot.ts";
import { awaitNewestWrites } from "../../backup/backupSource.ts";
import { replayJournalIfPossible } from "../../storage/chain/journalReplay.ts";
import { toStorageError } from "../../storage/errors.ts";
import { toPrintable } from "../../system/displayText.ts";
import { getErrorMessage, getSystemErrorCode, describeReadError } from "../../system/systemError.ts";
import { streamToNewFile } from "../../system/streamedFile.ts";
import { isUrlArgument, openChainSource } from "../inspect/openChainSource.ts";
import { formatStateProgress, withProgress } from "./progressLine.ts";
import { type ClientFlags, createCliClient, resolveTokens } from "../client.ts";
import { download } from "../download.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { EXIT, type ExitStatus, isSystemError, throwWriteError, unwrapDirectoryResult } from "../error.ts";
import { deriveNodeName, toNodeSettings } from "../setup/init.ts";
import { loadChainApplication, resolveApplicationChoice } from "../setup/project.ts";
import { formatSeconds, formatFields, print, printError, printJson, printResult } from "../terminal.ts";
import { requireTrustAnchor } from "../trustFlags.ts";
// oxlint-disable-next-line no-restricted-imports -- A snapshot is binary.
import { readChunks } from "../../system/textFile.ts";
import { formatCheckLines, listCheckIfRangeNonEmpty } from "../../inspect/verificationReport.ts";
import type { Flags } from "./commands.ts";

type SnapshotFlags = Omit<ClientFlags, "url">;

export async function snapshotCreateCommand(where: string, flags: Flags["snapshotCreate"]): Promise<ExitStatus> {
  return withSnapshotErrors(where, async () => {
    if (isUrlArgument(where)) {
      const { bytes, newest } = await fetchSnapshot(where, flags);
      const source = openChainSource(where, flags);
      return saveSnapshotFile(readSnapshot(bytes), (hash) => source.findPackedCode(hash), flags, newest);
    }
    replayJournalIfPossible(where);
    await awaitNewestWrites(where);
    return saveSnapshotFile(
      flags.signed === true ? readSignedOrCurrentSnapshot(where) : readUpToDateSnapshot(where),
      async (hash) => findCode(where, hash),
      flags,
    );
  });
}

/** Returns the unvalidated genesis from a snapshot's first record. */
function extractGenesis(first: SnapshotRecord): unknown {
  if (first.kind === "head") return first.head.genesis;
  return first.kind === "offer" ? first.offer.genesis : undefined;
}

/** Returns the default file name, `CHAIN-HEIGHT.snapshot`. */
function getDefaultFileName(first: SnapshotRecord): string {
  const nameWith = (genesis: unknown, height: number): string => {
    const { name } = genesis as { readonly name?: unknown };
    return `${deriveNodeName(typeof name === "string" ? name : "chain")}-${height}.snapshot`;
  };
  if (first.kind === "head") return nameWith(first.head.genesis, first.head.state.height);
  const offer = first.kind === "offer" ? snapshotOfferMessage.decode(first.offer.offer) : undefined;
  if (first.kind !== "offer" || !offer?.ok) throw new SnapshotError("it has no head");
  return nameWith(first.offer.genesis, offer.value.signed.root.height);
}

/** Starts the download of a node's snapshot, and also returns the node's irreversible height. */
async function fetchSnapshot(url: string, flags: SnapshotFlags) {
  // The status request fails with a clear error if the node is unavailable.
  const { irreversible } = await createCliClient({ ...flags, url }).status();
  return { bytes: await fetchByteStream(url, "/v1/snapshot", flags), newest: irreversible.height };
}

/** Streams the response of a node's HTTP path. Throws a Failure on failure. */
export async function fetchByteStream(
  url: string,
  path: string,
  flags: SnapshotFlags,
): Promise<AsyncIterable<Uint8Array>> {
  const token = findToken(resolveTokens({ ...flags, url }), url);
  const body = await download(normalizeBaseUrl(url), path, token);
  const whyBroken = (error: unknown): string => `the connection to ${url} broke: ${getErrorMessage(error)}; try again`;
  return withStreamErrors(Readable.fromWeb(body as never), whyBroken);
}

/** Passes a byte stream through, and turns its errors into a Failure with exit status 3. */
async function* withStreamErrors(
  source: AsyncIterable<Uint8Array>,
  textOf: (error: unknown) => string,
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    yield* source;
  } catch (error) {
    throw new Failure("unavailable", textOf(error));
  }
}

/**
 * Writes a snapshot to a file or to standard output.
 * @param known the source's irreversible height; a warning is printed if the snapshot is older
 */
async function saveSnapshotFile(
  records: AsyncIterableIterator<SnapshotRecord>,
  code: ChainSource["findPackedCode"],
  flags: Flags["snapshotCreate"],
  known = 0,
): Promise<ExitStatus> {
  const first = await records.next();
  if (first.done === true) throw new SnapshotError("it has no head");
  let newest: Uint8Array | undefined;
  const all = async function* (): AsyncGenerator<SnapshotRecord, void, undefined> {
    yield first.value;
    for await (const record of records) {
      if (record.kind === "block") newest = record.block;
      yield record;
    }
  };
  const bytes = writeSnapshot(all());
  const out = flags.out ?? getDefaultFileName(first.value);
  let written = 0;
  const writeTo = (sink: (chunk: Uint8Array) => unknown): Promise<void> =>
    withProgress(async (show) => {
      for await (const chunk of joinIntoChunks(bytes)) {
        written += chunk.length;
        show(() => formatStateProgress("writing", written));
        await sink(chunk);
      }
    });
  if (out === "-") {
    await writeTo((chunk) => process.stdout.write(chunk) || once(process.stdout, "drain"));
    return EXIT.ok;
  }
  await streamToNewFile(out, writeTo).catch((error: unknown) => throwWriteError(out, error));
  await exportIsolatedCode(
    { findPackedCode: code, getGenesisJson: async () => extractGenesis(first.value) },
    listUpgradeCodeHashes(first.value),
    out,
  );
  const signed = first.value.kind === "offer";
  const made = { file: out, bytes: written, signed, ...decodeHeightAndTime(newest) };
  if (made.height < known) {
    printError(
      `the node has blocks up to ${known}: to include the later blocks in a snapshot, name its directory, not ` +
        "its URL",
    );
  }
  return printResult(flags, made, ({ height, time }) => {
    const age = formatSeconds(Math.max(0, Date.now() - time) / 1000);
    const whose = signed ? "which producers have signed" : "which nobody has signed";
    return `wrote ${out}, ${made.bytes} bytes: the state at height ${height}, ${whose}; its newest block is ${age} old`;
  });
}

/** Height and time of the newest block of a snapshot. */
function decodeHeightAndTime(encoded: Uint8Array | undefined): { readonly height: number; readonly time: number } {
  const block = decodeBlock(encoded ?? new Uint8Array(0));
  if (!block.ok) throw new SnapshotError("it has no blocks");
  const { height, time } = block.value.header;
  return { height, time };
}

export async function snapshotVerifyCommand(file: string, flags: Flags["snapshotVerify"]): Promise<ExitStatus> {
  disableImageCache();
  return withSnapshotErrors(file, async () => {
    const { records, applicationOf } = await openSnapshot(file, flags);
    const check = await createSnapshotVerifier(records, applicationOf);
    assertSameChain(check.genesis, flags);
    await withProgress(async (show) => {
      for await (const record of records) {
        check.verifyRecord(record);
        show(() => formatStateProgress("checking", check.stateBytes));
      }
    });
    if (check instanceof SignedSnapshotVerifier) {
      check.finish();
      return printReport(check, flags, "ok: a quorum has signed for all of it");
    }
    check.finish(applicationOf(check.genesis));
    const state = check.isStateCertified ? "which name its state" : "and nobody for its state";
    return printReport(
      check,
      flags,
      `ok: a quorum has signed for its blocks up to ${check.certified?.height}, ${state}`,
    );
  });
}

export async function snapshotRestoreCommand(
  from: string,
  dir: string,
  flags: Flags["snapshotRestore"],
): Promise<ExitStatus> {
  requireTrustAnchor(flags);
  return withSnapshotErrors(from, async () => {
    const check = await installFrom(from, dir, flags);
    copyEarlierTransactions(check.genesis, flags.genesis, dir);
    if (!(check instanceof SignedSnapshotVerifier)) {
      printError(
        `keep ${from}: nobody has signed it, so it is the only source from which this node's state.db can be ` +
          "rebuilt",
      );
    }
    printError(describeAvailableProofs(check));
    return printReport(check, flags, `made ${dir}: a follower; next: cairn start ${dir}`);
  });
}

/** A snapshot of a recovered chain lacks the record of what the chain before it has executed, which is in the first state. */
function copyEarlierTransactions({ continues, firstState }: GenesisFile, given: string | undefined, dir: string): void {
  if (continues === undefined || firstState === undefined) return;
  if (given !== undefined)
    try {
      return copyGenesisState(getGenesisStatePath(given), dir, firstState, undefined);
    } catch (error) {
      rmSync(join(dir, FIRST_STATE_FILE), { force: true });
      printError(`warning: ${getErrorMessage(error)}`);
    }
  printError(
    `warning: copy ${FIRST_STATE_FILE} from another node into ${dir}, or restore with a --genesis that has it beside it. ` +
      "Without it, this node does not know which calls were executed before the chain's recovery",
  );
}

/** Makes a node's directory from a snapshot file, without a report. */
export async function restoreSnapshotFile(file: string, dir: string): Promise<void> {
  await withSnapshotErrors(file, () => installFrom(file, dir, { trustSource: true }).then(() => EXIT.ok));
}

async function installFrom(from: string, dir: string, flags: Flags["snapshotRestore"]): Promise<SnapshotVerifier> {
  const settingsWith = (chosen: ChosenApplication | undefined) =>
    toNodeSettings(dir, flags.name ?? deriveNodeName(dir), flags, chosen);
  const plain = settingsWith(undefined);
  const { records, firstCode, laterCode, applicationOf } = await openSnapshot(from, flags);
  const settings = firstCode === undefined ? settingsWith(resolveApplicationChoice(flags.application)) : plain;
  const installed = await withProgress((show) =>
    installSnapshot(dir, records, {
      node: { key: generateNodeKey(), settings, firstCode },
      resolveApplication: (genesis) => {
        assertSameChain(genesis, flags);
        return applicationOf(genesis);
      },
      onProgress: ({ entries, stateBytes, blocks }) =>
        show(() => `${entries} entries, ${Math.round(stateBytes / 1e6)} MB, ${blocks} blocks`),
      onVerified: flags.trustSource ? undefined : requireProvenState,
    }),
  ).catch((error: unknown) => {
    // At this point, a system or SQLite error can only come from writing the new directory.
    throw getSystemErrorCode(error) === undefined ? error : toStorageError(error, dir, "derived");
  });
  const check = unwrapDirectoryResult(installed);
  for (const packed of await laterCode()) writeCode(dir, "received", packed);
  return check;
}

/** Throws a Failure (exit status 1) if whoever made the snapshot could have forged its state. */
function requireProvenState(check: SnapshotVerifier): void {
  if (check instanceof SignedSnapshotVerifier || (check.isStateCertified && !check.trustsProducers)) return;
  const why = check.trustsProducers ? "the changes of its producers" : "its state";
  const remedy =
    "Make one with cairn snapshot create --signed, or restore a backup. If you trust its maker, add --trust-source";
  throw new Failure(
    "refused",
    `this snapshot does not prove ${why}, so it could be forged; nothing was changed\n${remedy}`,
  );
}

/** Describes which light-client proofs a node can serve after it has been restored from this snapshot. */
function describeAvailableProofs(check: SnapshotVerifier): string {
  const whole = "cairn backup restore makes a node that proves everything";
  if (check instanceof SignedSnapshotVerifier) {
    const values = "this node can give proofs once it has received a certificate from another node";
    return `${values}, but none of transactions up to block ${check.height}; ${whole}`;
  }
  if (check.supportsProofs) {
    const { firstHeight } = check.head;
    return firstHeight === 1
      ? "this node has all blocks"
      : `this node proves no transaction before block ${firstHeight}; ${whole}`;
  }
  const why =
    "the snapshot has no summary of the earlier blocks, so this node can give no proofs, not even of later writes";
  return `${why}; a snapshot that this release makes of another node has that summary, and ${whole}`;
}

/** Throws SnapshotError if the snapshot belongs to a different chain than `--genesis`. */
function assertSameChain({ chainId }: GenesisFile, { genesis: file }: Flags["snapshotVerify"]): void {
  const trusted = file === undefined ? chainId : unwrapOrFail(readGenesisFile(file)).chainId;
  if (trusted !== chainId)
    throw new SnapshotError(`it belongs to chain ${chainId}, but ${file} is the genesis of ${trusted}`);
}

/**
 * Opens a snapshot and resolves its application. Isolated code is fetched from the node or found next to the input
 * files.
 */
async function openSnapshot(from: string, flags: Flags["snapshotVerify"]) {
  const rest = await openSnapshotRecords(from, flags);
  const first = await rest.next();
  const genesis = first.done === true ? undefined : parseGenesis(extractGenesis(first.value));
  const code =
    genesis?.ok === true && flags.application === undefined ? findFetchableGenesisCode(genesis.value) : undefined;
  const isFile = from !== "-" && !isUrlArgument(from);
  const received = (hash: string) => findPackedFileNextTo([flags.genesis, isFile ? from : undefined], hash)?.packed;
  const store = new InstalledCode(
    genesis?.ok === true ? genesis.value.application.name : "",
    createFileCodeSource({ findUnapprovedFile: received }),
  );
  const isolated = (hash: string) =>
    store.fetch(hash, async () =>
      isUrlArgument(from) ? openChainSource(from, flags).findPackedCode(hash) : undefined,
    );
  const firstCode = code === undefined ? undefined : await isolated(code);
  const laterCode = async (): Promise<Packed[]> => {
    const files: Packed[] = [];
    for (const hash of first.done === true ? [] : listUpgradeCodeHashes(first.value)) {
      // Ignore a failure, because the restored node fetches missing code from its peers when it starts.
      const found = await isolated(hash).catch(() => undefined);
      if (found !== undefined) files.push(found);
    }
    return files;
  };
  const records = (async function* (): AsyncGenerator<SnapshotRecord, void, undefined> {
    if (first.done !== true) yield first.value;
    yield* rest;
  })();
  const resolveApplication = (chain: GenesisFile): Application =>
    firstCode
      ? unwrapOrFail(store.loadByHash(firstCode.code, firstCode.version))
      : loadChainApplication(chain, flags.application);
  return { records, firstCode, laterCode, applicationOf: resolveApplication };
}

export async function openSnapshotRecords(
  from: string,
  flags: SnapshotFlags,
): Promise<AsyncIterableIterator<SnapshotRecord>> {
  if (isUrlArgument(from)) return readSnapshot((await fetchSnapshot(from, flags)).bytes);
  const source = from === "-" ? process.stdin : readChunks(from);
  return readSnapshot(withStreamErrors(source, (error) => describeReadError(from, error)));
}

function printReport(check: SnapshotVerifier, { json, genesis }: Flags["snapshotVerify"], end: string): ExitStatus {
  const { entries, stateBytes, blocks, signers } = check;
  const { name, chainId } = check.genesis;
  const proven = check instanceof SignedSnapshotVerifier;
  const height = proven ? check.height : check.head.state.height;
  const irreversible = proven ? height : check.head.irreversible.height;
  const checks = listCheckIfRangeNonEmpty("hashes", irreversible - blocks + 1, irreversible);
  if (proven) checks.push({ kind: "snapshot", from: height, to: height });
  if (json) {
    printJson({
      name,
      chainId,
      height,
      irreversible,
      entries,
      stateBytes,
      blocks,
      checks,
      proven,
      signers: signers.map(({ key }) => key),
      givesProofs: proven || check.supportsProofs,
    });
    return EXIT.ok;
  }
  const lines: [string, string][] = [
    ["chain", `${name} (${chainId})`],
    ["state", `${entries} entries, ${stateBytes} bytes, at height ${height}`],
    ["blocks", `${blocks}, up to height ${irreversible}`],
    ...formatCheckLines(checks),
  ];
  const names = signers.map(({ key, name: signer }) => toPrintable(signer) || key).join(", ");
  lines.push(proven ? ["signed by", `${signers.length} producers: ${names}`] : ["certified by", names]);
  print(formatFields(lines));
  if (genesis === undefined) printError("without --genesis FILE nothing proves that this is the right chain");
  if (!proven && check.trustsProducers)
    printError("the producers have changed since the genesis, and nothing proves who they are");
  print(`\n${end}`);
  return EXIT.ok;
}

/** Runs a snapshot command, and adds the name of its file or node to error messages. */
async function withSnapshotErrors(what: string, work: () => Promise<ExitStatus>): Promise<ExitStatus> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof SnapshotError) throw new Failure("refused", `${what}: ${error.message}`);
    throw isSystemError(error) ? new Failure("unavailable", describeReadError(what, error)) : error;
  }
}
