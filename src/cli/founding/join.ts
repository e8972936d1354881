/** `cairn join`: shows what a genesis says, checks the member's own entry in it, and completes the node's directory. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { tuneV8ForShortRuns } from "../../runtime/isolation/runtime.ts";
import { loadConfig } from "../../directory/config.ts";
import {
  awaitsGenesisCode,
  checkDirectoryEmpty,
  checkFoundingRules,
  checkKeyDirectoryUnused,
  writeNodeDirectory,
  readInitialCode,
  NODE_FILES,
} from "../../directory/nodeDirectory.ts";
import type { GenesisFile, GenesisProducer } from "../../directory/genesisFile.ts";
import { generateNodeKey, readNodeKey } from "../../directory/keys.ts";
import { getMemberFileName, readUnusedKeyMarker, type UnusedKey } from "../../directory/memberDirectory.ts";
import { findAddressFault } from "../../directory/publicAddress.ts";
import { withStateProgress } from "../backup/progressLine.ts";
import { confirm, printBeforeConfirm } from "../confirm.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { type ExitStatus, unwrapDirectoryResult } from "../error.ts";
import { findInitialStateFile, deriveNodeName, readGenesis, toNodeSettings } from "../setup/init.ts";
import { chooseApplicationForJoin, packGenesisCode, resolveApplicationChoice } from "../setup/project.ts";
import { printError, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { FINGERPRINT_DIGITS, formatFingerprint, toGenesisSummaryJson, formatGenesisSummary } from "./genesisSummary.ts";
import { requireOrganisationInGenesis } from "./organisations.ts";
import { getGenesisNotePath, getNodeNotePath, readSourcesNote, writeSourcesNote } from "./sourcesNote.ts";
import { readStoredOrganisations } from "./storedOrganisations.ts";
import { CODE_FOLDER } from "../../directory/codeFiles.ts";

const LOST_RECORD_NOTE =
  "its vote record counts as lost: as a producer it is `recovering` at first (docs/guides/recovery.md)";

const FETCHES_CODE_NOTE = "when it first starts, it fetches the application's code from its peers";

export async function joinCommand(dir: string, genesisFile: string, flags: Flags["join"]): Promise<ExitStatus> {
  tuneV8ForShortRuns();
  const genesis = readGenesis(genesisFile);
  if (flags.fingerprint !== undefined) requireMatchingFingerprint(genesisFile, genesis, flags.fingerprint);
  const isPrepared = existsSync(join(dir, NODE_FILES.key));
  unwrapDirectoryResult(isPrepared ? checkKeyDirectoryUnused(dir, genesis) : checkDirectoryEmpty(dir));
  if (!isPrepared && flags.voteRecord !== undefined)
    throw new Failure("invalid", `--vote-record: ${dir} has no ${NODE_FILES.key}; copy the saved key there first`);
  const key = isPrepared ? unwrapOrFail(readNodeKey(join(dir, NODE_FILES.key))) : generateNodeKey();
  const unused = isPrepared ? readUnusedKeyMarker(dir, key) : undefined;
  const isLost =
    isPrepared && isVoteRecordLost(flags.voteRecord ?? inferVoteRecordMode(unused), describeKeyReuseRisk(dir, unused));
  unwrapDirectoryResult(checkFoundingRules({ genesis, key, isRecordLost: isLost }));
  const own = genesis.producers.find((producer) => producer.key === key.publicKey);
  const role = own === undefined ? "follower" : "producer";
  if (unused !== undefined) requireMemberMatchesGenesis(unused.member, genesis, flags.follower === true);
  const firstState = findInitialStateFile(genesisFile, genesis);
  const organisations = withStateProgress((onRead) => readStoredOrganisations(genesis, firstState, onRead));
  if (unused !== undefined && own !== undefined) requireOrganisationInGenesis(unused.member, genesis, organisations);
  if (own !== undefined && flags.follower)
    throw new Failure(
      "invalid",
      `--follower: the genesis names this key as the producer ${own.name}; leave the flag out`,
    );
  const fault = findAddressFault(genesis.producers);
  // An address problem is fatal only for a founding producer, who can still ask for a corrected genesis.
  if (fault !== undefined && own !== undefined && !isLost)
    throw new Failure("refused", `${genesisFile}: ${fault}\nAsk for a corrected genesis`);
  if (fault !== undefined) printError(`warning: ${genesisFile}: ${fault}\nName a node that can be dialed with --peer`);

  const config = readSavedConfig(dir);
  const name = flags.name ?? config?.name ?? own?.name ?? deriveNodeName(dir);
  const keptModule = flags.application === undefined ? config?.applicationModule : undefined;
  const {
    chosen,
    firstCode,
    fetchesCode = false,
  } = keptModule !== undefined
    ? { firstCode: packGenesisCode(keptModule, resolve(dir), genesis) }
    : chooseApplicationForJoin(flags.application, genesis, genesisFile);
  const settings = toNodeSettings(dir, name, flags, chosen);
  const { code } = (chosen?.packed && unwrapOrFail(readInitialCode(dir, chosen.module, genesis), "invalid")) ?? {};
  if (code !== undefined && genesis.terms.code !== undefined && code !== genesis.terms.code) {
    const what = `${chosen?.module} says that it is a later version, and it runs before the chain can confirm that`;
    printError(`warning: ${what}. Compare its hash with the code in cairn producers at a member: ${code}`);
  }
  const facts = { dir, role, key: key.publicKey, name, isRecordLost: isLost, ...toGenesisSummaryJson(genesis) };
  const summary = `${formatGenesisSummary(genesis, firstCode ?? chosen?.packed, organisations, key.publicKey)}\n`;
  const asking = { ...flags, yes: flags.yes === true || flags.dryRun === true || flags.fingerprint !== undefined };
  printBeforeConfirm(summary, asking);
  if (flags.dryRun) return printResult(flags, facts, () => `${dir} would be a ${role}; nothing was changed`);
  const question = `Do the other members see the same fingerprint, and shall ${dir} join as a ${role}?`;
  await confirm(question, "not joined; nothing was changed", asking);

  const node = { genesis, key, settings, isRecordLost: isLost, firstState, isPrepared, firstCode, fetchesCode };
  const made = withStateProgress((onStateRead) =>
    writeNodeDirectory(dir, { ...node, onStateRead }, config?.applicationModule),
  );
  if (!made.ok && made.error.code === "APPLICATION_UNKNOWN")
    throw new Failure("invalid", [...made.error.messages, "--application FILE names the application"].join("\n"));
  unwrapDirectoryResult(made);
  const sources =
    firstCode === undefined
      ? readSourcesNote(getGenesisNotePath(genesisFile), genesis.chainId)
      : (keptModule ?? resolveApplicationChoice(flags.application)?.module);
  if (sources !== undefined && existsSync(join(dir, CODE_FOLDER)))
    writeSourcesNote(getNodeNotePath(dir), genesis.chainId, sources);
  return printResult(flags, facts, () =>
    [
      `${dir} is a ${role} of chain ${JSON.stringify(genesis.name)}`,
      `key  ${key.publicKey}`,
      ...(isLost ? [LOST_RECORD_NOTE] : []),
      ...(awaitsGenesisCode(dir) ? [FETCHES_CODE_NOTE] : []),
      ...(flags.yes && flags.fingerprint === undefined
        ? ["Compare the fingerprint with the other members first."]
        : []),
      ...(own === undefined && !isLost ? listJoinInstructions(genesis, key.publicKey, unused?.member) : []),
      `next: cairn start ${dir}`,
    ].join("\n"),
  );
}

function requireMatchingFingerprint(file: string, genesis: GenesisFile, given: string): void {
  const digits = given.replaceAll(/[\s:-]/g, "").toLowerCase();
  if (!/^[0-9a-f]{1,64}$/.test(digits) || digits.length < FINGERPRINT_DIGITS)
    throw new Failure("invalid", `--fingerprint: give all ${FINGERPRINT_DIGITS} hex digits; fewer could be forged`);
  if (genesis.chainId.startsWith(digits)) return;
  const what = `${file} has the fingerprint ${formatFingerprint(genesis)}, not ${given}`;
  throw new Failure("refused", `${what}: it is a different genesis, or was altered. Nothing was changed`);
}

/**
 * Whether a reused key's vote record (the producer's persisted votes) counts as lost. Throws without `--vote-record`,
 * since a producer that lacks its record could vote twice.
 * @param doubt why the key may have been used before, for the error message
 */
function isVoteRecordLost(voteRecord: Flags["join"]["voteRecord"], doubt: string): boolean {
  if (voteRecord !== undefined) return voteRecord === "lost";
  const what = `${doubt}: has a node run with this key on this chain before?`;
  throw new Failure("invalid", `${what} If so, or in doubt: --vote-record lost; if it never has: --vote-record first`);
}

function inferVoteRecordMode(unused: UnusedKey | undefined): "first" | undefined {
  return unused?.isOriginal === true ? "first" : undefined;
}

function describeKeyReuseRisk(dir: string, unused: UnusedKey | undefined): string {
  return unused === undefined ? `${dir} has a key already` : `${dir} is a copy of the directory that cairn member made`;
}

/**
 * Throws a Failure unless this node's producer entry in the genesis matches its `NAME.member.json`. A follower may
 * have no entry.
 */
function requireMemberMatchesGenesis(member: GenesisProducer, { producers }: GenesisFile, isFollower: boolean): void {
  const remedy = "Nothing was changed. Ask the founder for a genesis with your member file";
  const entry = producers.find(({ key }) => key === member.key);
  if (entry === undefined) {
    if (isFollower) return;
    const other = producers.find(
      ({ name, address }) => name === member.name || (address !== "" && address === member.address),
    );
    const what =
      other === undefined
        ? `the genesis does not name ${member.name} as a producer`
        : `the genesis names ${other.name} at ${other.address} with the key ${other.key}, and your key is ${member.key}`;
    throw new Failure(
      "refused",
      `${what}\n${remedy}\nTo join a running chain and become a producer later, add --follower`,
    );
  }
  for (const field of ["name", "address", "governanceKey"] as const) {
    if (entry[field] === member[field]) continue;
    const what = `the genesis has your key with the ${field} ${entry[field] ?? "none"}, and your member file says ${member[field] ?? "none"}`;
    throw new Failure("refused", `${what}\n${remedy}`);
  }
}

function readSavedConfig(dir: string): { readonly name: string; readonly applicationModule?: string } | undefined {
  if (!existsSync(join(dir, NODE_FILES.config))) return undefined;
  const loaded = loadConfig(dir, { environment: process.env });
  if (loaded.ok) return loaded.value.config;
  throw new Failure("invalid", loaded.error.problems.join("\n"));
}

function listJoinInstructions({ terms }: GenesisFile, key: string, member: GenesisProducer | undefined): string[] {
  const admit = [
    "The chain is private. Send the key to the operator of a producer, who admits this node:",
    `  cairn followers admit DIR ${key}`,
  ];
  const add = (entry: GenesisProducer): string[] => [
    "To make this node a producer, send its member file to the operator of a producer, who proposes it:",
    `  cairn producers propose DIR --add ${getMemberFileName(entry)}`,
  ];
  return [...(terms.private === true ? admit : []), ...(member === undefined ? [] : add(member))];
}
