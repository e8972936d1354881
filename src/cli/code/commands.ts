/** Declares the commands for packed applications: `pack`, `freeze`, `code fetch`, `code diff`, `code try` and `code install`. */
import { type Command, Option } from "@commander-js/extra-typings";
import { DEFAULT_URL, formatExamples, type InferFlags } from "../flags.ts";

const URL_HELP = `a node that has the file (default: CAIRN_URL, or ${DEFAULT_URL})`;
const TOKEN_HELP = "token of that node (default: CAIRN_TOKEN)";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const pack = program
    .command("pack")
    .description("bundle an application into one file, and print the hash that identifies it on a chain")
    .argument("[module]", "file or package of the application (default: from package.json)")
    .option("--out <file>", "output file (default: NAME-VERSION.cairn)")
    .option("--trusted", "write code that runs faster, without isolation; each operator has to consent to it")
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn pack", "cairn pack ./src/application.ts --out tickets.cairn"));
  const freeze = program
    .command("freeze")
    .description("keep a copy of the application's version that is in force, and start the next one")
    .option("--trusted", "load the application as trusted code, as cairn pack --trusted does")
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn freeze"));
  const code = program.command("code").description("fetch, compare, try and install packed applications");
  const fetch = code
    .command("fetch")
    .description("download a packed application from a node for review, without running it")
    .argument("<hash>", "hash of the code, as shown in a proposal, the genesis or cairn status")
    .option("--out <file>", "output file (default: NAME-VERSION-HASH.cairn)")
    .option("--url <url>", URL_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn code fetch HASH --out proposed.cairn"));
  const diff = code
    .command("diff")
    .description("show the files and packages in which two packed applications differ, without running them")
    .argument("<old>", "a packed file, or the hash of one")
    .argument("<new>", "a packed file, or the hash of one")
    .addOption(new Option("--dir <dir>", "a node's or signer's directory that has the files").conflicts("url"))
    .option("--url <url>", URL_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--json", "print JSON")
    .addHelpText(
      ...formatExamples("cairn code diff tickets-1.cairn tickets-2.cairn", "cairn code diff HASH HASH --dir node1"),
    );
  const tryCode = code
    .command("try")
    .description("run the trial of an upgrade without a node or a key; exit status 1 if propose would refuse the code")
    .argument("[code]", "a packed file, or the application's source file (default: from package.json)")
    .requiredOption("--from <source>", "a backup, a snapshot file or a node's directory, which stays unchanged")
    .option("--all", "name every entry, call and request that does not fit, and not only the first few")
    .option("--strict", "fail also if something could not be checked")
    .option("--json", "print JSON")
    .addHelpText(
      ...formatExamples(
        "cairn code try --from /backup/cairn",
        "cairn code try tickets-2.cairn --from node1 --all --json",
      ),
    );
  const install = code
    .command("install")
    .description("consent to trusted code, or supply a file that no peer has; the node may be running")
    .argument("<dir>", "a node's directory")
    .argument("<code>", "a packed file, or the hash of a file that the node has received")
    .option("--url <url>", "a node from which to fetch the file, if the directory lacks it")
    .option("--token <token>", TOKEN_HELP)
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn code install node4 tickets-2.cairn", "cairn code install node4 HASH"));
  return { pack, freeze, fetch, diff, tryCode, install };
}
