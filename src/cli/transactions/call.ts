/** `cairn call` and `cairn query`, for any application. */
import { indentJson } from "../../../base/indentedJson.ts";
import { isValidKey, KEY_RULE } from "../../../chain/outcomes/keyedCalls.ts";
import { NOT_JSON, parseStrictJson } from "../../application/parseJson.ts";
import type { TransactionInput } from "../../client/index.ts";
import { toPrintable } from "../../system/displayText.ts";
import { type ClientFlags, createCliClient } from "../client.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { replaceKeysWithNamesOnTty, expandKeyNames } from "../setup/keyNames.ts";
import { print, printError } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { dryRunCommand } from "./dryRun.ts";
import { computeExitStatus, type SubmitAnswer, type SubmitFlags, submit } from "./submit.ts";

export async function callOperationCommand(
  operation: string,
  input: string,
  flags: Flags["call"],
): Promise<ExitStatus> {
  const { idempotencyKey: key } = flags;
  if (key !== undefined && !isValidKey(key)) throw new Failure("invalid", `--idempotency-key must be ${KEY_RULE}`);
  if (key !== undefined && flags.scheduled) throw new Failure("invalid", "a scheduled call takes no --idempotency-key");
  const call = { [operation]: parseJsonArgument(input) };
  if (flags.dryRun) return dryRunCommand(call, flags);
  if ((flags.scheduled ?? flags.time) !== undefined)
    throw new Failure("invalid", "--scheduled and --time need --dry-run; nothing was submitted");
  const answer = await submit(call as unknown as TransactionInput, flags, key);
  const result = typeof answer.receipt === "object" ? answer.receipt.result : undefined;
  if (!flags.json && result !== undefined) printQueryResult(result, flags);
  if (!flags.json && (flags.key ?? process.env["CAIRN_KEY"]) !== undefined) await printAuthorName(answer, flags);
  return computeExitStatus([answer]);
}

/** Prints the account name of a transaction's signer, if the application assigns names to authors. */
async function printAuthorName({ id, height }: SubmitAnswer, flags: SubmitFlags): Promise<void> {
  if (id === undefined || height === undefined) return;
  // The outcome is already known, so a failure to fetch the name is ignored.
  const state = await createCliClient(flags)
    .transaction(id, { timeoutMs: 2_000 })
    .catch(() => undefined);
  if (state !== undefined && "authorName" in state && state.authorName !== undefined)
    printError(`signed as ${toPrintable(state.authorName)}`);
}

export async function queryCommand(question: string, input: string, flags: Flags["query"]): Promise<ExitStatus> {
  const { at, linearizable = false } = flags;
  const json = parseJsonArgument(input);
  const client = createCliClient(flags);
  const { application } = await client.genesis({ initialState: false });
  const { query } = client.for(application.name) as unknown as {
    readonly query: Readonly<Record<string, (input: unknown, options: object) => Promise<unknown>>>;
  };
  printQueryResult(await query[question]!(json, { at, linearizable }), flags);
  return EXIT.ok;
}

/** In cmd.exe, single quotes do not protect the double quotes of an argument. */
const JSON_EXAMPLE =
  process.platform === "win32"
    ? String.raw`"{\"id\": \"a\"}" in cmd.exe, or '{"id": "a"}' in Git Bash`
    : `'{"id": "a"}'`;

/** Prints JSON. On a terminal, known public keys are shown as `@name`. */
function printQueryResult(value: unknown, { json }: ClientFlags): void {
  const text = indentJson(value);
  print(json ? text : replaceKeysWithNamesOnTty(text));
}

function parseJsonArgument(text: string): unknown {
  const plain = parseStrictJson(text);
  const json = plain.ok || plain.error !== NOT_JSON ? plain : parseStrictJson(expandKeyNames(text));
  if (json.ok) return json.value;
  const example = json.error === NOT_JSON ? `, such as ${JSON_EXAMPLE}` : "";
  throw new Failure("invalid", `${JSON.stringify(text)} ${json.error}${example}`);
}
