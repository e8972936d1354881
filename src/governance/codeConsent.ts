/**
 * Loads and installs a proposal's code for an approving operator. Unsandboxed (trusted) code does not run without the
 * operator's consent.
 */
import type { ProducerProposal } from "../../chain/producers/producerChange.ts";
import type { ProducerDifference } from "../../chain/producers/producerDifference.ts";
import type { CairnClient } from "../client/index.ts";
import { APPLICATION_NAMES } from "../runtime/loading/applicationByName.ts";
import { isPackedFile, type Packed, matchPackedHash, readPacked } from "../runtime/loading/packedFile.ts";
import {
  getCodePath,
  findCode,
  readCodeHashList,
  moveCode,
  readCode,
  writeCode,
  writeCodeHashList,
} from "../directory/codeFiles.ts";
import { getGovernanceKey } from "../../consensus/gossip/storedProposals.ts";
import { isLive } from "../../consensus/gossip/signedProposal.ts";
import { Failure, unwrapOrFail } from "../system/failure.ts";
import { describeWriteError } from "../system/systemError.ts";
import { downloadCode, pollForCode } from "./pollForCode.ts";
import type { NodeContext } from "./proposalSafetyChecks.ts";
import { type CodeChange, computeCodeChange } from "./codeChange.ts";
import { fetchProposals } from "./publishedProposals.ts";
import { readDirectoryGenesis } from "./signer.ts";

/** Reads the packed file of `--application`. Throws a Failure. */
export function readPackedFile(file: string): Packed {
  if (isPackedFile(file)) return unwrapOrFail(readPacked(file), "invalid");
  throw new Failure("invalid", `--application ${file} is not a packed application; cairn pack makes such a file`);
}

/** Unsandboxed (trusted) code that is about to be installed, and the node directories that it is installed in. */
export interface NewConsent {
  readonly dirs: readonly string[];
  readonly file: string;
}

export interface ConsentSteps<T> {
  /** Path of a packed file with the proposed code. Default: the file that a node has received from its peers. */
  readonly application?: string | undefined;
  /** The proposal's effect on the chain; absent if the code in force is unknown. */
  readonly difference?: ProducerDifference | undefined;
  readonly force?: boolean | undefined;
  readonly strict?: boolean | undefined;
  /** The node that supplies the packed files which the signer's directory lacks. */
  readonly client?: CairnClient | undefined;
  readonly check: () => Promise<T>;
  /**
   * Shows what the code changes. Called before the confirmation for sandboxed code, and after it for unsandboxed code,
   * which must not run earlier.
   */
  readonly showCodeChange: (change: CodeChange) => void;
  /** Asks the operator for confirmation, and rejects on a refusal. */
  readonly confirm: (consent: NewConsent | undefined) => Promise<void>;
}

/**
 * Runs a proposal's checks and asks the operator for confirmation. For trusted code, confirmation comes first, because
 * the checks run the code. If a check fails or the operator declines, newly installed code is uninstalled.
 */
export async function withOperatorConsent<T extends object>(
  proposal: ProducerProposal,
  dirs: readonly string[],
  { application, difference, force, strict, client, check, showCodeChange, confirm }: ConsentSteps<T>,
): Promise<T & { readonly codeChange?: CodeChange }> {
  const { code } = proposal;
  if (dirs.length === 0 && application !== undefined)
    throw new Failure("invalid", "--application: name the directory of your node, which gives the file to the others");
  if (code === undefined || dirs.length === 0) {
    const told = await check();
    await confirm(undefined);
    return told;
  }
  const packed = await loadProposedCode(code, dirs, application, client);
  requireCompatibleCode(packed, proposal, dirs);
  const [own] = dirs as [string];
  const inForce = difference?.code?.from;
  if (inForce) await findOrDownloadCode(inForce, [own], client);
  const { migration } = (await client?.status()) ?? {};
  const { versions } = (await client?.producers()) ?? {};
  const serving = migration?.phase === "failed" ? migration.serving : undefined;
  const added = dirs.filter((dir) => !readCode(dir, "installed", code).ok);
  const [first] = added;
  const shown = (): CodeChange => {
    const change = computeCodeChange(own, packed, difference, { force, strict, serving, rules: versions?.rules });
    showCodeChange(change);
    return change;
  };
  const isolated = packed.isIsolated ? shown() : undefined;
  const consent =
    first === undefined ? undefined : { dirs: added, file: application ?? getCodePath(first, "received", code) };
  if (!packed.isIsolated) await confirm(consent);
  try {
    for (const dir of dirs) installCode(dir, packed);
    const told = { codeChange: isolated ?? shown(), ...(await check()) };
    if (packed.isIsolated) await confirm(undefined);
    return told;
  } catch (error) {
    for (const dir of added) uninstallCode(dir, code);
    throw error;
  }
}

/** Moves an installed file back to `code/received`, unless the genesis references it. */
function uninstallCode(dir: string, code: string): void {
  if (readDirectoryGenesis(dir).terms.code !== code) moveCode(dir, "received", code);
}

async function loadProposedCode(
  code: string,
  dirs: readonly string[],
  application: string | undefined,
  client: CairnClient | undefined,
): Promise<Packed> {
  if (application !== undefined) {
    const given = readPackedFile(application);
    const named = matchPackedHash(given, code);
    if (named !== undefined) return named;
    throw new Failure(
      "refused",
      `--application ${application} has the hash ${given.code}, and the proposal names ${code}`,
    );
  }
  const found = await pollForCode(() => findOrDownloadCode(code, dirs, client));
  if (found !== undefined) return found;
  const remedy = `Wait, or get it from another node (cairn code fetch ${code} --url URL) and name it with --application`;
  throw new Failure("refused", `${dirs.join(", ")} has not received the proposed code\n${remedy}`);
}

/** Finds a packed file in the directories, or downloads it to `code/received` of the first, which is no consent. */
async function findOrDownloadCode(
  code: string,
  dirs: readonly string[],
  client: CairnClient | undefined,
): Promise<Packed | undefined> {
  const [stored] = dirs.flatMap((dir) => findCode(dir, code) ?? []);
  if (stored !== undefined || client === undefined) return stored;
  const [downloaded, dir] = [await downloadCode(client, code), dirs[0] as string];
  try {
    if (downloaded !== undefined) writeCode(dir, "received", downloaded);
  } catch (error) {
    throw new Failure("unavailable", describeWriteError(getCodePath(dir, "received", code), error));
  }
  return downloaded;
}

/** Throws a Failure if the code's application name or version does not match the chain and the proposal. */
function requireCompatibleCode(
  { name, version }: Packed,
  { applicationVersion = version }: ProducerProposal,
  dirs: readonly string[],
): void {
  const own = readDirectoryGenesis(dirs[0] as string).application.name;
  if (name !== own || APPLICATION_NAMES.includes(own))
    throw new Failure("refused", `the proposed code has the application ${name}, and this chain keeps ${own}`);
  if (version !== applicationVersion)
    throw new Failure(
      "refused",
      `the proposal names version ${applicationVersion}, and its code has version ${version}`,
    );
}

/**
 * Uninstalls the code of a withdrawn proposal, unless the chain has already accepted that code, or this key has
 * approved it in another proposal that can still take effect.
 */
export async function uninstallWithdrawnCode(
  dir: string,
  key: string,
  code: string,
  { client, now }: NodeContext,
): Promise<void> {
  if ([now, now.waiting, now.change].some((each) => each?.terms.code === code)) return;
  const { proposals } = await fetchProposals(client);
  const isNeeded = proposals.some(
    (view) =>
      isLive(view) &&
      view.difference.code?.to === code &&
      view.approvedBy.some((each) => getGovernanceKey(each) === key),
  );
  if (!isNeeded) uninstallCode(dir, code);
}

/** Installs a packed application, which records the operator's consent to run it. Throws a Failure. */
export function installCode(dir: string, packed: Packed): void {
  const { name } = readDirectoryGenesis(dir).application;
  if (packed.name !== name)
    throw new Failure("invalid", `the file has the application ${packed.name}, and the chain of ${dir} has ${name}`);
  try {
    // Remove the hash from the `proposed` list, so that the code is not uninstalled when an earlier proposal for it
    // ends.
    const proposed = readCodeHashList(dir, "proposed") ?? [];
    if (proposed.includes(packed.code))
      writeCodeHashList(
        dir,
        "proposed",
        proposed.filter((code) => code !== packed.code),
      );
    writeCode(dir, "installed", packed);
  } catch (error) {
    throw new Failure("unavailable", describeWriteError(getCodePath(dir, "installed", packed.code), error));
  }
}
