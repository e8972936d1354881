/**
 * Founds a chain, for `init`, `testnet`, `found` and `createNetwork`. Unless its plan says otherwise, the chain is private
 * and runs isolated code. Its initial data stays outside the genesis, which everybody gets who checks a proof.
 */
import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import type { Application, StateView } from "../../chain/execution/application.ts";
import type { StateFile } from "../../chain/genesis.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { createKvApplication } from "../kv/kv.ts";
import { createConsolePrinter } from "../runtime/isolation/consolePrinter.ts";
import { loadIsolatedApplication } from "../runtime/isolation/isolatedApplication.ts";
import { Stopped } from "../runtime/isolation/runtimeErrors.ts";
import { APPLICATION_NAMES } from "../runtime/loading/applicationByName.ts";
import { loadPackedApplication, resolveSource } from "../runtime/loading/loadApplication.ts";
import { getRulesNeeded, isPackedFile, type Packed, readPacked } from "../runtime/loading/packedFile.ts";
import { explainPackFailure, packIsolated } from "../runtime/packing/packIsolated.ts";
import { checkEntries } from "../storage/entries/entryCheck.ts";
import { listCollectionsWithSchemas } from "../storage/entries/entryQueries.ts";
import { describeMisfits } from "../storage/entries/misfits.ts";
import { toPrintable } from "../system/displayText.ts";
import { Failure } from "../system/failure.ts";
import { FILE_MODES } from "../system/ownership.ts";
import { describeWriteError, getErrorMessage, getSystemErrorCode } from "../system/systemError.ts";
import { type ChosenApplication, toGenesisApplication } from "./genesisApplication.ts";
import type { GenesisFile } from "./genesisFile.ts";
import { GenesisStateBuilder } from "./genesisStateBuilder.ts";
import { isSmallState } from "./genesisStateFile.ts";
import { type ChainPlan, createGenesisFile, findOutdatedRulesFault, type Waivers } from "./newGenesis.ts";
import { createInitialVoteRecord, type DirectoryError, type NewNode } from "./nodeDirectory.ts";

/** One JSON value of the initial state, which is passed to the application's `initialize`. */
export interface StateChunk {
  readonly value: unknown;
  /** Number of the line at which the value begins in its file. */
  readonly line?: number;
}

export type InitialState =
  | { readonly kind: "whole"; readonly name: string; readonly value: unknown }
  /** A state that is read in chunks. Each iteration reads the file again. */
  | { readonly kind: "pieces"; readonly name: string; readonly readChunks: () => Iterable<StateChunk> };

export interface FoundingPlan extends Omit<ChainPlan, "stateFile" | "initialState">, Waivers {
  /** Replaces the initial state that comes with the application. */
  readonly state?: InitialState;
  /** Whether the chain is a toy of `cairn dev` or `devnet`: open, with unpacked code, and its data in the genesis. */
  readonly isDevelopment?: boolean | undefined;
}

/** Lets a command follow and check the making of the initial state. Each function may throw a Failure. */
export interface StateObserver {
  /** Is called before the application gets a chunk. */
  onChunk(chunk: StateChunk, state: StateView): void;
  onChecked(collection: string, done: number): void;
  onWritten(bytes: number): void;
}

/** The parts of a new chain that each of its nodes needs. */
export type NewChain = Pick<NewNode, "genesis" | "firstState" | "firstCode" | "isOpen" | "isTrusted">;

export const USE_JSONL_HINT =
  "cut it into the lines of a .jsonl file, each of which the application takes as an initial state";

/** Number of the unfit entries that a refusal names. */
const NAMED_MISFITS_MAX = 100;

const TRUST_OPTION = "--trusted (in a program: isTrusted)";

/**
 * Makes the genesis of a new chain. It leaves no file after an error.
 * @param stateFile a new file, which receives the initial data if there is any
 */
export function foundChain(
  plan: FoundingPlan,
  stateFile: string,
  observer?: StateObserver,
): Result<NewChain, DirectoryError> {
  const { isDevelopment = false, rules = RULES_VERSION } = plan;
  const [isOpen, isTrusted] = [plan.isOpen ?? isDevelopment, plan.isTrusted ?? isDevelopment];
  const outdated = findOutdatedRulesFault(rules);
  if (outdated !== undefined) return err({ code: "RULES_OUTDATED", messages: [outdated] });
  const chosen = chooseFoundingCode(plan.application, isTrusted);
  if (!chosen.ok) return chosen;
  const mistakes = chosen.value?.application.guardMistakes;
  if (mistakes !== undefined) return refuseCode(mistakes);
  const needed = chosen.value?.packed ? getRulesNeeded(chosen.value.packed) : rules;
  if (rules < needed) {
    const remedy = "Leave out --rules, or pack the code with the release that the other nodes run";
    return refuseCode(
      `the code needs version ${needed} of the rules, and the chain would have version ${rules}. ${remedy}`,
    );
  }
  const create = (initial: Pick<ChainPlan, "initialState" | "stateFile">): Result<GenesisFile, DirectoryError> => {
    const made = createGenesisFile({ ...plan, isOpen, application: chosen.value, ...initial });
    return made.ok ? made : err({ code: "GENESIS", messages: [made.error.message] });
  };
  const { initialState: usual } = toGenesisApplication(chosen.value);
  const { state = { kind: "whole", name: "the initial state", value: usual } } = plan;
  const chain = { firstCode: chosen.value?.packed, isOpen, isTrusted };
  const isInline = state.kind === "whole" && (isDevelopment || hasNoData(state.value));
  // This checks the settings before the state is made, which can take long.
  const genesis = create({ initialState: isInline ? state.value : null });
  if (!genesis.ok) return genesis;
  const application = chosen.value?.application ?? createKvApplication();
  if (isInline) {
    const record = createInitialVoteRecord(genesis.value, application);
    if (!record.ok) return record;
    if (!isDevelopment && listCollectionsWithSchemas(application).length > 0) {
      using entries = new GenesisStateBuilder();
      application.initialize(genesis.value.application.initialState, entries, application.version, rules);
      const misfits = findMisfits(application, entries, rules, observer);
      if (misfits) return err(misfits);
    }
    return ok({ ...chain, genesis: genesis.value });
  }
  if (application.unfit !== undefined) return refuseCode(application.unfit);
  const written = writeStateFile(state, { application, packed: chain.firstCode, rules }, stateFile, observer);
  if (!written.ok) return written;
  const complete = create({ stateFile: written.value });
  if (complete.ok) return ok({ ...chain, genesis: complete.value, firstState: stateFile });
  rmSync(stateFile);
  return complete;
}

/** Packs source files as isolated code, and refuses code that cannot be isolated. It runs no code outside the runtime. */
export function chooseFoundingCode(
  chosen: ChosenApplication | undefined,
  isTrusted: boolean,
): Result<ChosenApplication | undefined, DirectoryError> {
  if (chosen === undefined || isTrusted || APPLICATION_NAMES.includes(chosen.module)) return ok(chosen);
  if (chosen.packed?.isIsolated === true) return ok(chosen);
  const { module, initialState } = chosen;
  const packed = chosen.packed === undefined ? readOrPack(chosen) : ok(chosen.packed);
  if (!packed.ok) return refuseCode(packed.error);
  if (!packed.value.isIsolated)
    return refuseCode(
      `${module} is trusted code, which has all rights of this process and of the nodes. ` +
        `Pack it as isolated code, or consent with ${TRUST_OPTION}`,
    );
  const application = loadPackedApplication(packed.value);
  if (!application.ok) return refuseCode(application.error);
  const { unfit } = application.value;
  if (unfit !== undefined)
    return refuseCode(explainPackFailure({ code: "notIsolated", message: toPrintable(unfit) }, TRUST_OPTION));
  return ok({ application: application.value, packed: packed.value, module, initialState });
}

function readOrPack({ module, folder = "." }: ChosenApplication): Result<Packed, string> {
  if (isPackedFile(module)) return readPacked(module);
  const file = resolveSource(module, folder);
  if (!file.ok) return file;
  const made = packIsolated({ file: file.value });
  return made.ok
    ? ok(made.value.packed)
    : err(`application ${module}: ${explainPackFailure(made.error, TRUST_OPTION)}`);
}

function refuseCode(why: string): Result<never, DirectoryError> {
  return err({ code: "APPLICATION_UNKNOWN", messages: [why] });
}

function hasNoData(value: unknown): boolean {
  return ["null", "{}"].includes(JSON.stringify(value ?? null));
}

interface FoundingCode {
  /** The application as nodes run it. */
  readonly application: Application;
  readonly packed: Packed | undefined;
  readonly rules: number;
}

/** Runs the application's `initialize`, and writes the resulting state to a file. */
function writeStateFile(
  given: InitialState,
  { application, packed, rules }: FoundingCode,
  file: string,
  observer: StateObserver | undefined,
): Result<StateFile, DirectoryError> {
  const refuse = (code: DirectoryError["code"], why: string) => err({ code, messages: [why] });
  if (existsSync(file))
    return refuse(
      "DIRECTORY_NOT_EMPTY",
      `${file} is needed for the initial state; move it away, or use another folder`,
    );
  const writer =
    packed?.isIsolated === true && given.kind === "whole" && !isSmallState(given.value)
      ? loadIsolatedApplication(packed, { print: createConsolePrinter(packed.name), isFounding: true })
      : application;
  using state = new GenesisStateBuilder();
  let place: string | undefined;
  try {
    for (const chunk of given.kind === "whole" ? [{ value: given.value } as StateChunk] : given.readChunks()) {
      place = chunk.line === undefined ? given.name : `${given.name}, line ${chunk.line}`;
      observer?.onChunk(chunk, state);
      writer.initialize(chunk.value, state, writer.version, rules);
    }
    if (place === undefined) return refuse("INITIAL_STATE_INVALID", `${given.name} has no entries; leave it out`);
    const misfits = findMisfits(application, state, rules, observer);
    if (misfits) return err(misfits);
    return ok(state.write(file, FILE_MODES.ownerOnly, (bytes) => observer?.onWritten(bytes)));
  } catch (error) {
    if (error instanceof Failure) throw error;
    const why = getErrorMessage(error);
    if (error instanceof Error && "syscall" in error)
      return refuse("DIRECTORY_UNWRITABLE", describeWriteError(file, error));
    if (getSystemErrorCode(error)?.startsWith("SQLITE_")) {
      const remedy = "name a directory with room for the state in SQLITE_TMPDIR";
      return refuse("DIRECTORY_UNWRITABLE", `the temporary database cannot be written: ${why}; ${remedy}`);
    }
    const isTooLarge = error instanceof Stopped && error.code === "TOO_MUCH_MEMORY";
    const remedy = given.kind === "whole" ? USE_JSONL_HINT : "make the line shorter";
    return refuse("INITIAL_STATE_INVALID", `${place}: ${why}${isTooLarge ? `; ${remedy}` : ""}`);
  }
}

/** Checks an initial state as the trial of an upgrade checks a stored one. */
function findMisfits(
  application: Application,
  state: StateView,
  rules: number,
  observer: StateObserver | undefined,
): DirectoryError | undefined {
  if (listCollectionsWithSchemas(application).length === 0) return undefined;
  const time = Date.now();
  const context = { height: 0, time, now: time, version: application.version, rules };
  const onChecked = (collection: string, done: number) => observer?.onChecked(collection, done);
  const { misfits } = checkEntries({ application, state, context }, () => undefined, { onChecked, listsAll: true });
  if (misfits.count === 0) return undefined;
  const named = describeMisfits({ ...misfits, examples: misfits.examples.slice(0, NAMED_MISFITS_MAX) });
  const remedy = "Correct these entries, or let the schema accept them";
  return {
    code: "INITIAL_STATE_INVALID",
    messages: [`the initial state does not fit the application:${named}`, remedy],
  };
}

/** Founds a chain, and lets `createNodes` copy its initial data from a temporary file. */
export function withNewChain<T>(
  plan: FoundingPlan,
  createNodes: (chain: NewChain) => Result<T, DirectoryError>,
): Result<T, DirectoryError> {
  const stateFile = join(tmpdir(), `cairn-${randomUUID()}.state`);
  const chain = foundChain(plan, stateFile);
  if (!chain.ok) return chain;
  try {
    return createNodes(chain.value);
  } finally {
    if (chain.value.firstState !== undefined) rmSync(stateFile, { force: true });
  }
}
