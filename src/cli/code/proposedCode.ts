/** Proposals that name code: their fields, and the operator's consent, without which no node runs the code. */
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import { TERMS_RULES } from "../../../chain/versions.ts";
import { nextAttempt } from "../../application/faultMessages.ts";
import { APPLICATION_NAMES } from "../../application/loading/applicationByName.ts";
import { isPackedFile, type Packed, readPacked } from "../../application/loading/packedFile.ts";
import type { Producers } from "../../client/answers.ts";
import { codeFile, findCode, readCode, removeCode, writeCode } from "../../directory/codeFiles.ts";
import type { ClientFlags } from "../client.ts";
import { CliError, EXIT, orThrow } from "../error.ts";
import { genesisIn } from "../producers/ownNode.ts";
import { printError } from "../terminal.ts";
import { installCode, onceArrived } from "./code.ts";

export interface CodeFlags {
  /** A packed file. */
  readonly application?: string;
  readonly force?: boolean;
}

function givenFile(file: string): Packed {
  if (isPackedFile(file)) return orThrow(readPacked(file), EXIT.usage);
  throw new CliError(EXIT.usage, `--application ${file} is not a packed application; cairn pack makes such a file`);
}

/** The fields of a proposal that bring the code of `--application` into force. Throws CliError. */
export function codeFields(now: Producers, flags: CodeFlags): Pick<ProducerProposal, "code" | "applicationVersion"> {
  if (flags.application === undefined) return {};
  const { code, version } = givenFile(flags.application);
  const refuse = (...lines: string[]): never => {
    throw new CliError(EXIT.no, `--application ${flags.application}: ${lines.join("\n")}`);
  };
  const { versions: { rules, application } = { rules: 1, application: 1 }, skippedVersion = 0, terms } = now;
  if (rules < TERMS_RULES)
    refuse(
      `the chain has version ${rules} of the rules, and names code from version ${TERMS_RULES} on`,
      "When all nodes run this release, upgrade the chain first: cairn producers propose DIR --upgrade",
    );
  if (code === terms?.code) refuse("this code is in force already");
  if (version < application) refuse(`it has version ${version}, and version ${application} is in force`);
  if (version > Math.max(application, skippedVersion)) return { code, applicationVersion: version };
  if (skippedVersion > application)
    refuse(`the chain has skipped version ${skippedVersion}`, nextAttempt(skippedVersion, application));
  if (terms?.code !== undefined && flags.force !== true)
    refuse(
      `it is different code with the same version ${version}, so new nodes would need both files`,
      "Make the change with .nextVersion(), or override with --force",
    );
  return { code };
}

/**
 * Runs the checks of a proposal and asks for confirmation. Proposed code is installed in between: the operator confirms
 * first, because a trial runs the code. If a check fails, the code is not installed any more.
 */
export async function withConsent<T>(
  proposal: ProducerProposal,
  dirs: readonly string[],
  flags: ClientFlags & CodeFlags,
  { check, confirm }: { readonly check: () => Promise<T>; readonly confirm: () => Promise<void> },
): Promise<T> {
  const { code } = proposal;
  if (dirs.length === 0 && flags.application !== undefined)
    throw new CliError(
      EXIT.usage,
      "--application: name the directory of your node, which gives the file to the others",
    );
  if (code === undefined || dirs.length === 0) {
    const told = await check();
    await confirm();
    return told;
  }
  const packed = await proposedFile(code, dirs, flags);
  requireFitting(packed, proposal, dirs);
  const added = dirs.filter((dir) => !readCode(dir, "installed", code).ok);
  if (flags.json !== true && added.length > 0) {
    const place = flags.application ?? codeFile(added[0] as string, "received", code);
    printError(`cairn: this allows ${added.join(", ")} to run the code in ${place}`);
  }
  await confirm();
  try {
    for (const dir of added) installCode(dir, packed);
    return await check();
  } catch (error) {
    for (const dir of added) takeConsentBack(dir, code);
    throw error;
  }
}

/** Makes an installed file a received one, which does not run. */
export function takeConsentBack(dir: string, code: string): void {
  const installed = readCode(dir, "installed", code);
  if (!installed.ok || genesisIn(dir).terms.code === code) return;
  writeCode(dir, "received", installed.value);
  removeCode(dir, "installed", code);
}

async function proposedFile(code: string, dirs: readonly string[], { application }: CodeFlags): Promise<Packed> {
  if (application !== undefined) {
    const given = givenFile(application);
    if (given.code === code) return given;
    throw new CliError(
      EXIT.no,
      `--application ${application} has the hash ${given.code}, and the proposal names ${code}`,
    );
  }
  const found = await onceArrived(() => dirs.flatMap((dir) => findCode(dir, code) ?? [])[0]);
  if (found !== undefined) return found;
  const remedy = `Wait, or get it from another node (cairn code fetch ${code} --url URL) and name it with --application`;
  throw new CliError(EXIT.no, `${dirs.join(", ")} has not received the proposed code\n${remedy}`);
}

/** Throws CliError 1 if no node could execute blocks with the file. */
function requireFitting(
  { name, version }: Packed,
  { applicationVersion = version }: ProducerProposal,
  dirs: readonly string[],
): void {
  const own = genesisIn(dirs[0] as string).application.name;
  if (name !== own || APPLICATION_NAMES.includes(own))
    throw new CliError(EXIT.no, `the proposed code has the application ${name}, and this chain keeps ${own}`);
  if (version !== applicationVersion)
    throw new CliError(
      EXIT.no,
      `the proposal names version ${applicationVersion}, and its code has version ${version}`,
    );
}
