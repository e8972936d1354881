/** `cairn found`: makes a genesis from public member files. No private key is needed. */
import { basename } from "node:path";
import { err } from "../../../base/result.ts";
import type { EngineName } from "../../../chain/genesis.ts";
import { TERMS_RULES } from "../../../chain/versions.ts";
import { initialRecord } from "../../directory/directory.ts";
import { findApplication } from "../../directory/findApplication.ts";
import {
  GENESIS_MAX_BYTES,
  type GenesisFile,
  genesisFileText,
  type GenesisProducer,
} from "../../directory/genesisFile.ts";
import { readMemberFile } from "../../directory/memberFile.ts";
import { newGenesis } from "../../directory/newGenesis.ts";
import { addressFault } from "../../directory/publicAddress.ts";
import { systemCode, whyNotWritten } from "../../system/systemError.ts";
import { jsonFault, readJson } from "../../system/textFile.ts";
import { writeNew } from "../../system/wholeFile.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { rulesOf } from "../setup/init.ts";
import { forGenesis } from "../setup/keyNames.ts";
import { chosenApplication } from "../setup/project.ts";
import { printResult } from "../terminal.ts";
import { genesisFacts, genesisText } from "./genesisSummary.ts";
import { parseJsonText } from "../../../base/jsonText.ts";

interface FoundFlags {
  readonly name: string;
  readonly engine: EngineName;
  readonly application?: string;
  readonly initialState?: string;
  readonly limit?: readonly string[];
  readonly open?: boolean;
  readonly rules?: string;
  readonly out: string;
  readonly json?: boolean;
}

export function foundCommand(files: readonly string[], flags: FoundFlags): ExitStatus {
  const { name, engine, out } = flags;
  const producers = readMembers(files);
  const { rules } = rulesOf(flags);
  const isPrivate = flags.open !== true;
  if (isPrivate && (rules ?? 1) < TERMS_RULES)
    throw new CliError(EXIT.usage, `--rules: a private chain needs version ${TERMS_RULES} or later; or add --open`);
  const chosen = chosenApplication(flags.application);
  const initialState = initialStateOf(flags.initialState);
  const application = initialState === undefined ? forGenesis(chosen, "production") : chosen;
  const limits = limitsOf(flags.limit ?? []);
  const plan = { name, time: Date.now(), engine, producers, application, initialState, limits, rules, isPrivate };
  const genesis = orThrow(newGenesis(plan), EXIT.usage);
  const code = application?.application ?? orThrow(findApplication(genesis.application.name, undefined, "."));
  const started = initialRecord(genesis, code);
  if (!started.ok && started.error.code === "INITIAL_STATE_INVALID")
    orThrow(err({ ...started.error, messages: [...started.error.messages, "--initial-state sets the initial state"] }));
  orThrow(started);
  writeGenesis(out, genesis);
  const packedFile = application?.packed && basename(application.module);
  const needsFlag = application !== undefined && application.packed?.isIsolated !== true;
  const flag = needsFlag ? ` --application ${packedFile ?? "FILE"}` : "";
  return printResult(flags, { file: out, ...genesisFacts(genesis) }, () =>
    [
      genesisText(genesis),
      "",
      `wrote ${out}`,
      `next: send ${packedFile ? `it and ${packedFile}` : "it"} to every member. Each runs: cairn join DIR ${out}${flag}`,
      "Compare the fingerprint with all members over another channel, such as a call.",
    ].join("\n"),
  );
}

/** Throws CliError 2 for a member that is valid in a genesis, and that no later proposal could name. */
export function requireProposable({ name, address }: GenesisProducer): void {
  if (name.includes(","))
    throw new CliError(EXIT.usage, `the name ${name} has a comma, which separates values in flags`);
  if (Buffer.byteLength(name) > 64) throw new CliError(EXIT.usage, `the name ${name} is longer than 64 bytes`);
  if (Buffer.byteLength(address) > 256)
    throw new CliError(EXIT.usage, `the address of ${name} is longer than 256 bytes`);
}

function readMembers(files: readonly string[]): GenesisProducer[] {
  const members = files.map((file) => orThrow(readMemberFile(file), EXIT.usage));
  for (const [index, member] of members.entries()) {
    requireProposable(member);
    for (const field of ["key", "name"] as const) {
      const first = members.findIndex((each) => each[field] === member[field]);
      if (first < index)
        throw new CliError(EXIT.usage, `${files[first]} and ${files[index]} have the same ${field}: ${member[field]}`);
    }
  }
  const fault = addressFault(members);
  if (fault !== undefined) throw new CliError(EXIT.usage, fault);
  return members;
}

function initialStateOf(given: string | undefined): unknown {
  if (given === undefined) return undefined;
  if (!/^\s*(?:[[{"]|null$)/.test(given)) return readJson(given, GENESIS_MAX_BYTES);
  try {
    return parseJsonText(given);
  } catch (error) {
    throw new CliError(EXIT.usage, `--initial-state ${jsonFault(error)}`);
  }
}

/** Values of `--limit NAME=VALUE`. The schema of the genesis checks names and values. */
function limitsOf(given: readonly string[]): Record<string, unknown> {
  const entries = given.map((text): [string, unknown] => {
    const [, name, value] = /^(\w+)=(.*)$/.exec(text) ?? [];
    if (name === undefined || value === undefined)
      throw new CliError(EXIT.usage, `--limit ${text}: must be NAME=VALUE, such as signaturesRequired=true`);
    return [name, /^(?:true|false|0|[1-9]\d*)$/.test(value) ? JSON.parse(value) : value];
  });
  return Object.fromEntries(entries);
}

function writeGenesis(file: string, genesis: GenesisFile): void {
  try {
    writeNew(file, genesisFileText(genesis));
  } catch (error) {
    if (systemCode(error) !== "EEXIST") throw new CliError(EXIT.unreachable, whyNotWritten(file, error));
    throw new CliError(
      EXIT.usage,
      `${file} exists already, and each run creates a different chain; delete it, or use --out`,
    );
  }
}
