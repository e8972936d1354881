/** Declares `cairn documents`. */
import { type Command, Option } from "@commander-js/extra-typings";
import {
  CHANGES_FILE_HELP,
  collectRepeatedOption,
  DEFAULT_URL,
  formatExamples,
  KEY_HELP,
  SIGNER_HELP,
  type InferFlags,
} from "../flags.ts";

const ID_HELP = "id of the document, as its reference has it";

/** Collects the organisations of a repeated option. No name has a comma, so a value may also list several. */
function collectOrganisations(value: string, before: readonly string[] | undefined): string[] {
  return [...(before ?? []), ...value.split(",").map((name) => name.trim())];
}

function withAccountFlags(command: Command) {
  return command
    .option(
      "--url <url>",
      `URL of one node of your organisation (default: CAIRN_URL or ${DEFAULT_URL})`,
      collectRepeatedOption,
    )
    .option("--token <token>", "bearer token of that node (default: CAIRN_TOKEN)", collectRepeatedOption)
    .option("--json", "print JSON")
    .option("--key <file>", `the key of your account: ${KEY_HELP} (default: CAIRN_KEY)`)
    .option("--signer <command>", SIGNER_HELP);
}

function withSecretKeyFlags(command: Command) {
  return withAccountFlags(command).requiredOption(
    "--identity <file>",
    "your organisation's secret key of age; repeat it for replaced keys",
    collectRepeatedOption,
  );
}

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const documents = program.command("documents").description("attach, open and prove private documents");
  return {
    ...addTransferCommands(documents),
    ...addUploadCommands(documents),
    ...addGrantCommands(documents),
    ...addProofCommands(documents),
  };
}

function addTransferCommands(documents: Command) {
  const attach = withAccountFlags(documents.command("attach"))
    .description("encrypt a file, upload it to your node, and print the reference for an operation's input")
    .argument("<file>", "at most 1 GiB; - for standard input")
    .requiredOption("--about <text>", "the purpose, as the operation demands it; public for ever")
    .option("--to <organisation>", "a recipient besides your organisation; may be repeated", collectOrganisations)
    .option("--type <type>", "media type, such as application/pdf")
    .addHelpText(
      ...formatExamples("cairn documents attach bill.pdf --about north/17 --to south --key ann > reference.json"),
    );
  const open = withSecretKeyFlags(documents.command("open"))
    .description("download and decrypt a document, and check it against its hash")
    .argument("<id>", `${ID_HELP}; or the reference as JSON, which also opens your organisation's upload`)
    .requiredOption("--out <file>", "a new file, which only you can read; it appears after the check")
    .option(
      "--timeout <duration>",
      "longest wait for the delivery (default: 30s, and longer while your node is fetching)",
    )
    .addHelpText(
      ...formatExamples("cairn documents open north-4f0c... --key sam --identity south.agekey --out bill.pdf"),
    );
  const status = withAccountFlags(documents.command("status"))
    .description("show a document's recipients, and which of them confirm a copy, or its erasure")
    .argument("<id>", ID_HELP)
    .option("--wait-for <organisation>", "wait until it has a copy on its disk; may be repeated", collectOrganisations)
    .option("--wait-erased", "wait until all holders confirm the erasure; with --wait-for, those of its organisations")
    .option("--timeout <duration>", "exit with status 1 after waiting this long", "5m")
    .addHelpText(
      ...formatExamples(
        "cairn documents status north-4f0c... --wait-for south --key ann",
        "cairn documents status north-4f0c... --wait-erased --key ann",
      ),
    );
  const list = withAccountFlags(documents.command("list"))
    .description("list your organisation's documents with id, state, size and purpose")
    .addOption(
      new Option("--state <state>", "list only these").choices(["held", "fetching", "missing", "overQuota", "erased"]),
    )
    .addHelpText(
      ...formatExamples(
        "cairn documents list --state missing --key sam",
        "cairn documents list --key sam --json | jq -r .id",
      ),
    );
  return { attach, open, status, list };
}

function addUploadCommands(documents: Command) {
  const uploads = withAccountFlags(documents.command("uploads"))
    .description("list your organisation's uploads on a node that no operation has attached")
    .addHelpText(...formatExamples("cairn documents uploads --key ann"));
  const discard = withAccountFlags(documents.command("discard"))
    .description("delete an upload, unless a request, a scheduled call or a job may still attach it")
    .argument("<id>", "id of the upload, as its reference or documents uploads has it")
    .addHelpText(...formatExamples("cairn documents discard north-4f0c... --key ann"));
  return { uploads, discard };
}

function addGrantCommands(documents: Command) {
  const grant = withSecretKeyFlags(documents.command("grant"))
    .description("encrypt a document's key for new recipients, and print the grant for an operation's input")
    .argument("<id>", ID_HELP)
    .requiredOption("--to <organisation>", "a new recipient; may be repeated", collectOrganisations)
    .addHelpText(...formatExamples("cairn documents grant north-4f0c... --to audit --key ann --identity north.agekey"));
  const renew = withSecretKeyFlags(documents.command("renew"))
    .description("as an administrator, let an organisation's new key open the documents that you share with it")
    .requiredOption("--for <organisation>", "the organisation that has replaced its encryption key")
    .addHelpText("after", "\nExit status 1: some documents are not renewed. A further run takes only those.")
    .addHelpText(...formatExamples("cairn documents renew --for south --key ann --identity north.agekey"));
  return { grant, renew };
}

function addProofCommands(documents: Command) {
  const prove = withSecretKeyFlags(documents.command("prove"))
    .description("write the proof that a file is the document that the chain names")
    .argument("<id>", ID_HELP)
    .requiredOption("--out <file>", "a new file; it has the document's salt, so guard it like the document")
    .addHelpText(
      ...formatExamples("cairn documents prove north-4f0c... --key sam --identity south.agekey --out proof.json"),
    );
  const verify = documents
    .command("verify")
    .description("check a file against the proof of a document, offline")
    .argument("<file>", "the document; - for standard input")
    .argument("<proof>", "the file of documents prove")
    .requiredOption("--genesis <file>", "genesis.json of the chain")
    .option("--producers <file>", CHANGES_FILE_HELP)
    .option("--json", "print JSON")
    .addHelpText("after", "\nExit status: 0 proven; 1 not proven; 3 a file cannot be read.")
    .addHelpText(...formatExamples("cairn documents verify bill.pdf proof.json --genesis genesis.json"));
  return { prove, verify };
}
