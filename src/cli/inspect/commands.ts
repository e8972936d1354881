/** Declares `cairn inspect`. Users name the node before the subcommand: `cairn inspect WHERE blocks`. */
import { Argument, type Command, Option, type OptionValues } from "@commander-js/extra-typings";
import { AUDIT_HELP, formatExamples, type InferFlags } from "../flags.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const inspect = program
    .command("inspect")
    .description("show a chain's blocks, transactions, history and forks; prove, verify or export it")
    .usage("<where> [command] [options]")
    .helpCommand(false)
    .configureHelp({ subcommandTerm: (each) => each.name() + each.usage().replace("[options] <where>", "") })
    .addHelpText("after", INSPECT_HELP);
  const subcommand = (name: string, description: string, ...lines: readonly string[]) =>
    inspect
      .command(name)
      .description(description)
      .configureHelp({
        commandUsage: (each) => `cairn inspect <where> ${name} ${each.usage().replace(" <where>", "")}`,
      })
      .argument("<where>", "a node's directory or URL")
      .option("--out <file>", "write the output to this new file (default: standard output)")
      .option("--genesis <file>", "the genesis to trust: a node of another chain is refused")
      .option(
        "--application <module>",
        "file or package that executes all blocks, or a node's directory with the chain's code (default: the node's)",
      )
      .option("--token <token>", "bearer token of the node at a URL (default: CAIRN_TOKEN)")
      .option("--json", "print JSON")
      .addHelpText(...formatExamples(...lines.map((line) => `cairn inspect ${line}`)));

  const summary = subcommand("summary", "show the chain, its producers and its head; the default", "node0");
  const blocks = withRangeFlags(
    subcommand("blocks", "list blocks", "http://127.0.0.1:26601 blocks --from 10 --limit 5"),
  );
  const block = subcommand(
    "block",
    "show a block, its transactions and its signers",
    "node0 block head --json",
  ).argument("<ref>", "a height, a block's id or at least its first 8 digits, head or irreversible");
  const tx = subcommand("tx", "show a transaction and its receipt", "node0 tx 4f0c81d2a7e3").argument(
    "<id>",
    "the transaction's id, or at least its first 8 digits",
  );
  const explain = subcommand(
    "explain",
    "execute the chain again up to a failed transaction, and show the message and line of its error",
    "node0 explain 4f0c81d2a7e3",
  ).argument("<id>", "the transaction's id, or at least its first 8 digits");
  const transactions = withRangeFlags(
    subcommand(
      "transactions",
      "search transactions, newest first",
      "node0 transactions --author 9be1440c",
      "node0 transactions --from 2040-01-31 --to 2040-01-31",
      "node0 transactions --to 812.5  # up to the transaction with the index 5 in block 812",
    ),
  )
    .option("--author <key>", "the key that signed them, or at least its first 8 digits")
    .option("--text <text>", "a string that they contain");
  const history = withKeyFlags(
    withRangeFlags(
      subcommand(
        "history",
        "list the transactions that wrote a key, or the values that an entry has had",
        "node0 history invoice/117",
        "node0 history 7 --collection tickets",
      ),
    ),
  ).argument("<key>", "a key of the key-value store, or of --collection");
  const proof = withKeyFlags(
    subcommand(
      "proof",
      "write a proof for cairn tx verify",
      "node0 proof tx 4f0c81d2a7e3 --out proof.json",
      "node0 proof key invoice/117",
    ),
  )
    .addArgument(new Argument("<kind>", "what to prove").choices(["tx", "block", "key"]))
    .argument("<which>", "as for the commands tx, block and history");
  const forks = subcommand("forks", "draw the uncommitted blocks, and list the blocks that lost", "node0 forks");
  const lost = subcommand(
    "lost",
    "show why blocks lost, and what became of their transactions",
    "node0 lost 77d0c2b1",
  ).argument("[id]", "a block's id, or at least its first 8 digits (default: all lost blocks)");
  const certificates = withRangeFlags(
    subcommand("certificates", "list certificates and their signers", "node0 certificates --limit 5"),
  );
  const votes = subcommand("votes", "show the vote record; needs a directory", "node0 votes");
  const evidence = subcommand("evidence", "verify and show the evidence against Byzantine producers", "node0 evidence");
  const verify = subcommand(
    "verify",
    "verify all blocks, and execute them from the genesis or, on a pruned node, from its snapshot",
    "node0 verify",
    "node0 verify --audit audit",
    "node0 verify --against node1",
    "http://127.0.0.1:26601 verify --genesis genesis.json",
  )
    .option(
      "--against <node>",
      "directory of another node; finds the transaction that its application executes differently",
    )
    .option("--to <height>", "verify only the blocks up to this height, for example those before a damage")
    .addOption(new Option("--audit <folder>", AUDIT_HELP).conflicts("against"));
  const exportBlocks = withRangeFlags(
    subcommand(
      "export",
      "write blocks for cairn import or another program; --out FILE.gz compresses them",
      "node0 export --from 10 > blocks.jsonl",
      "node0 export --from 2040-01-31T09:00:00+01:00 --to 2040-01-31T17:00:00+01:00",
      "node0 export --format protobuf --out blocks.bin.gz",
    ),
    { to: "irreversible", limit: "all" },
  ).addOption(
    new Option(
      "--format <format>",
      "JSON lines as in the HTTP API (the default), or length-prefixed protobuf messages",
    ).choices(["jsonl", "protobuf"]),
  );
  return {
    summary,
    blocks,
    block,
    tx,
    explain,
    transactions,
    history,
    proof,
    forks,
    lost,
    certificates,
    votes,
    evidence,
    verify,
    exportBlocks,
  };
}

function withRangeFlags<Opts extends OptionValues>(
  command: Command<[string], Opts>,
  defaults = { to: "the newest", limit: "20" },
) {
  return command
    .option("--from <height>", "the lowest block, or a time, or a date in UTC")
    .option(
      "--to <height>",
      `the highest block, head, irreversible, a time, or the last date (default: ${defaults.to})`,
    )
    .option("--limit <n>", `maximum number (default: ${defaults.limit})`);
}

function withKeyFlags<Opts extends OptionValues>(command: Command<[string], Opts>) {
  return command
    .option("--collection <name>", "the collection that has the key, which is a string or JSON")
    .addOption(
      new Option("--encoding <encoding>", "the encoding of a key of the key-value store").choices([
        "utf-8",
        "base64url",
      ]),
    );
}

const INSPECT_HELP = `
WHERE is the directory of a running, stopped or crashed node, or the URL of a running node.

Examples:
  cairn inspect devnet/node0
  cairn inspect http://127.0.0.1:26601 block head
  cairn inspect history --help

Exit status: 1 not found, incomplete or damaged; 3 the database cannot be opened, or the node cannot be reached.`;
