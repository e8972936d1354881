/** Declares `cairn audit` and `cairn collections`. */
import { type Command, Option, type OptionValues } from "@commander-js/extra-typings";
import { CHANGES_FILE_HELP, collectRepeatedOption, formatExamples, TOKENS_HELP, type InferFlags } from "../flags.ts";
import { TRUST_SOURCE_HELP } from "../trustFlags.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const audit = program
    .command("audit")
    .description("verify the proofs of several nodes continuously, and raise an alarm if their histories differ")
    .argument("<url...>", "URLs of the nodes; they need not be trusted")
    .option("--genesis <file>", "genesis.json of the chain")
    .option("--trust-source", TRUST_SOURCE_HELP)
    .option("--from <file>", "continue from the proof of a block, such as head.json of an earlier audit")
    .option("--dir <dir>", "directory for the newest proof, the log of heads and any evidence", "cairn-audit")
    .option("--token <token>", TOKENS_HELP, collectRepeatedOption)
    .option("--interval <duration>", "time between two rounds; a bare number is milliseconds", "1s")
    .option("--once", "exit after one round; exit status 1 if anything is wrong, 3 if no node can be reached")
    .option("--json", "print JSON, one object per round")
    .addHelpText(
      ...formatExamples(
        "cairn audit http://127.0.0.1:26601 http://127.0.0.1:26611 --genesis genesis.json",
        "cairn audit verify cairn-audit/fork-7.json --genesis genesis.json",
      ),
    );
  const verify = audit
    .command("verify")
    .description("verify evidence of two histories or of a Byzantine producer, offline")
    .argument("<file>", "a file from cairn audit, GET /v1/evidence or inspect evidence --json")
    .option("--genesis <file>", "genesis.json of the chain (required)")
    .option("--producers <file>", CHANGES_FILE_HELP)
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn audit verify fork-7.json --genesis genesis.json"));
  return { audit, verify, ...addCollectionCommands(program) };
}

function addCollectionCommands(program: Command) {
  const proveExample = "cairn collections prove backup claims --time 2040-12-31T23:59:59.999Z --out claims.proof";
  const verifyExample =
    "cairn collections verify claims.proof --genesis genesis.json --collection claims --out claims.csv";
  const collections = program
    .command("collections")
    .description("prove all entries of a collection as of a date, and verify such a proof offline")
    .addHelpText(...formatExamples(proveExample, verifyExample));
  const prove = collections
    .command("prove")
    .description(
      "save the proof of a collection, a range of its keys or one value of an index; by default of the newest state",
    )
    .argument("<where>", "a node's directory or URL, or a backup")
    .argument("<collection>", "the name of the collection")
    .requiredOption("--out <file>", "write the proof to this new file")
    .option("--genesis <file>", "the genesis to trust: a source of another chain is refused")
    .option("--application <module>", "file or package that executes the blocks (default: the source's code)")
    .option("--token <token>", "bearer token of the node at a URL (default: CAIRN_TOKEN)")
    .addHelpText(
      ...formatExamples(
        proveExample,
        "cairn collections prove node0 claims --index insurer --value alba --out alba.proof",
      ),
    );
  const verify = collections
    .command("verify")
    .description("verify the proof of a collection offline, and write its entries; the flags say what it must prove")
    .argument("<file>", "a file from cairn collections prove")
    .requiredOption("--genesis <file>", "genesis.json of the chain")
    .option("--producers <file>", "output of producers prove; a proof by producers whom it replaces is refused")
    .option("--out <file>", "write the entries to this new file: CSV if its name ends in .csv, otherwise JSON lines")
    .option("--application <file>", "the block's packed application, to check the names and to name the keys in CSV")
    .option("--decimal-comma", "write CSV with decimal commas, and semicolons between the cells")
    .option("--collection <name>", "all entries of this collection, unless other flags narrow them")
    .addHelpText(...formatExamples(verifyExample));
  return { collectionsProve: withSelectionFlags(prove), collectionsVerify: withSelectionFlags(verify) };
}

function withSelectionFlags<Args extends unknown[], Opts extends OptionValues, Global extends OptionValues>(
  command: Command<Args, Opts, Global>,
) {
  return command
    .option("--index <name>", "the entries that have --value in this index")
    .option("--value <value>", "a value of --index, as a string or JSON")
    .option("--prefix <prefix>", "the keys that begin with this text, or with the elements of this JSON list")
    .option("--from <key>", "the keys from this one on, as a string or JSON")
    .option("--before <key>", "the keys below this one, as a string or JSON")
    .option("--height <height>", "the state after this block")
    .addOption(
      new Option("--time <time>", "the state at this time, such as 2040-12-31T23:59:59.999+01:00").conflicts("height"),
    )
    .option("--json", "print JSON");
}
