/** Declares `cairn requests` and `cairn accounts`. */
import { type Command, Option } from "@commander-js/extra-typings";
import {
  formatExamples,
  type InferFlags,
  KEY_HELP,
  SIGNER_HELP,
  SUBMIT_TIMEOUT_HELP,
  withClientFlags,
} from "../flags.ts";

export type Flags = InferFlags<typeof addCommands>;

const OWN_KEY_HELP = `the key of your account: ${KEY_HELP} (default: CAIRN_KEY)`;
const ID_HELP = "a request's id, or at least its first 8 digits";
const NAME_HELP = "NAME or ORGANISATION/NAME";
const PUBLIC_KEY_HELP = "64 hex digits, a key file, or NAME for NAME.key";
const EXIT_HELP = `
It shows what you sign, and asks first. Exit status: 0 all is done; 1 something is not done; 3 no node answers, or an
outcome is unknown; 4 a request waits for further approvals.`;

export function addCommands(program: Command) {
  const requests = program
    .command("requests")
    .description("list, show, approve and decline requests that wait for approval")
    .addHelpText(...formatExamples("cairn requests --key bob", "cairn requests approve 4f0c81d2a97e --key bob"));
  const accounts = program
    .command("accounts")
    .description("list, add, change, suspend and remove accounts")
    .addHelpText(...formatExamples("cairn accounts", "cairn accounts import staff.csv --key ann"));
  return {
    ...addRequestReaders(requests),
    ...addDecisions(requests),
    ...addAccountCommands(accounts),
    ...addStatusCommands(accounts),
    ...addOwnKeyCommands(accounts),
  };
}

function withSigningFlags(command: Command) {
  return withClientFlags(command)
    .option("--timeout <duration>", SUBMIT_TIMEOUT_HELP)
    .option("--key <file>", OWN_KEY_HELP)
    .option("--signer <command>", SIGNER_HELP)
    .option("--dry-run", "show what you would sign, and sign nothing")
    .option("--yes", "do not ask for confirmation")
    .addHelpText("after", EXIT_HELP);
}

/** Collects the roles of a repeated option, whose value may also list several. */
function collectRoles(value: string, before: readonly string[] | undefined): string[] {
  return [...new Set([...(before ?? []), ...value.split(",").flatMap((role) => role.trim() || [])])];
}

function addRequestReaders(requests: Command) {
  const requestsList = withClientFlags(requests.command("list"))
    .description("list the requests that wait for your approval; the default command")
    .option("--key <file>", OWN_KEY_HELP)
    .option("--account <name>", "list for this account, ORGANISATION/NAME, which needs no key")
    .addOption(new Option("--mine", "list the waiting requests that you have opened").conflicts("unreleased"))
    .addOption(
      new Option("--organisation <name>", "list all waiting requests that name this organisation").conflicts([
        "account",
        "mine",
        "unreleased",
      ]),
    )
    .addOption(
      new Option("--unreleased", "list the ended requests whose reservations are not released").conflicts("account"),
    )
    .option("--operation <name>", "list only requests for this operation")
    .addHelpText(
      ...formatExamples(
        "cairn requests --key bob",
        "cairn requests --mine --key ann",
        "cairn requests --organisation north --json",
      ),
    );
  const requestsShow = withClientFlags(requests.command("show"))
    .description("show a request: its input, its approvals, and what it would change or how it has ended")
    .argument("<id>", ID_HELP)
    .option("--key <file>", `preview it with your approval; ${OWN_KEY_HELP}`)
    .addHelpText(...formatExamples("cairn requests show 4f0c81d2a97e"));
  return { requestsList, requestsShow };
}

function addDecisions(requests: Command) {
  const approve = withSigningFlags(requests.command("approve"))
    .description("approve requests")
    .argument("[ids...]", ID_HELP)
    .option("--all", "approve your whole inbox, as it is when the command begins")
    .option("--operation <name>", "with --all: only requests for this operation")
    .option("--requester <account>", "with --all: only requests of this account, ORGANISATION/NAME")
    .addHelpText(
      ...formatExamples(
        "cairn requests approve 4f0c81d2a97e 9a1e5b07c3d4 --key bob",
        "cairn requests approve --all --operation pay --requester north/ann --key bob",
      ),
    );
  const decline = withSigningFlags(requests.command("decline"))
    .description("decline requests for your organisation")
    .argument("<ids...>", ID_HELP)
    .addHelpText(...formatExamples("cairn requests decline 4f0c81d2a97e --key bob"));
  const withdraw = withSigningFlags(requests.command("withdraw"))
    .description("end your own requests, or take back your approvals of other requests")
    .argument("<ids...>", ID_HELP)
    .addHelpText(...formatExamples("cairn requests withdraw 4f0c81d2a97e --key ann"));
  const release = withSigningFlags(requests.command("release"))
    .description("try again to release the reservations of ended requests")
    .argument("<ids...>", ID_HELP)
    .addHelpText(...formatExamples("cairn requests --unreleased", "cairn requests release 4f0c81d2a97e --key ann"));
  return { approve, decline, withdraw, release };
}

const IMPORT_HELP = `
The file has the column name, and any of roles, key and status (active, suspended or removed). Accounts that it does not
list stay as they are. Nothing is signed unless every row is right. You can repeat the command, and a second administrator
runs it with the same file to confirm and approve the changes.

Examples:
  cairn accounts import staff.csv --key ann
  cairn accounts import staff.csv --key bob`;

function addAccountCommands(accounts: Command) {
  const accountsList = withClientFlags(accounts.command("list"))
    .description("list accounts, and the confirmations and approvals that they wait for; the default command")
    .option("--organisation <name>", "list this organisation (default: that of --key, or else all)")
    .option("--key <file>", OWN_KEY_HELP)
    .option("--removed", "also list removed accounts")
    .addHelpText(...formatExamples("cairn accounts --organisation north"));
  const add = withSigningFlags(accounts.command("add"))
    .description("add an account to your organisation")
    .argument("<name>", "lower-case letters, digits and -")
    .argument("<public-key>", `the account's key: ${PUBLIC_KEY_HELP}`)
    .option("--roles <roles>", "its roles, separated by commas (default: none)", collectRoles)
    .addHelpText(...formatExamples("cairn accounts add dora dora.pub --roles buyer,treasurer --key ann"));
  const change = withSigningFlags(accounts.command("change"))
    .description("set an account's roles, or replace its keys")
    .argument("<name>", NAME_HELP)
    .option("--roles <roles>", 'all roles that it has afterwards, separated by commas; "" for none', collectRoles)
    .option("--new-key <public-key>", `replace all its keys by this one: ${PUBLIC_KEY_HELP}`)
    .addHelpText(
      ...formatExamples(
        "cairn accounts change dora --roles buyer --key ann",
        "cairn accounts change dora --new-key dora-2.pub --key ann",
      ),
    );
  const confirm = withSigningFlags(accounts.command("confirm"))
    .description("confirm accounts and roles that another administrator has given alone")
    .argument("[names...]", NAME_HELP)
    .option("--all", "confirm all that you can confirm")
    .addHelpText(...formatExamples("cairn accounts confirm dora --key bob", "cairn accounts confirm --all --key bob"));
  const importFile = withSigningFlags(accounts.command("import"))
    .description("add, change, suspend and remove the accounts of a CSV file")
    .argument("<file>", "a CSV file; - for standard input")
    .addHelpText("after", IMPORT_HELP);
  return { accountsList, add, change, confirm, importFile };
}

function addStatusCommands(accounts: Command) {
  const declare = (name: string, description: string) =>
    withSigningFlags(accounts.command(name))
      .description(description)
      .argument("<names...>", NAME_HELP)
      .addHelpText(...formatExamples(`cairn accounts ${name} dora --key ann`));
  return {
    suspend: declare("suspend", "stop accounts at once, which needs no second administrator"),
    lift: declare("lift", "lift suspensions, with the approval of a second administrator"),
    remove: declare("remove", "remove accounts for ever; their names and keys cannot be used again"),
  };
}

function addOwnKeyCommands(accounts: Command) {
  const declare = (name: string, description: string) =>
    withSigningFlags(accounts.command(name))
      .description(description)
      .argument("<public-key>", PUBLIC_KEY_HELP)
      .addHelpText(...formatExamples(`cairn accounts ${name} spare.pub --key ann`));
  return {
    addKey: declare("add-key", "give your own account a further key"),
    removeKey: declare("remove-key", "take a key from your own account; sign with another one"),
  };
}
