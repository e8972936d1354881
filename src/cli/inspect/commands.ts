/** Declares `cairn inspect`. */
import { Argument, type Command, Option } from "@commander-js/extra-typings";
import type { Runs } from "../flags.ts";

export function addCommands(program: Command, runs: Runs): void {
  program
    .command("inspect")
    .description("show a chain's blocks, transactions, history and forks; prove, verify or export it")
    .argument("<where>", "a node's directory or URL")
    .addArgument(new Argument("[what]", "what to show").choices(INSPECTED).default("summary"))
    .argument("[which...]", "block REF, tx ID, history KEY, lost [ID], proof tx ID, proof block REF, proof key KEY")
    .option("--from <height>", "blocks, certificates, transactions, history, export: the lowest block")
    .option(
      "--to <height>",
      "same subcommands as --from: the highest block, head or irreversible (default: the newest; export: " +
        "irreversible)",
    )
    .option(
      "--limit <n>",
      "blocks, certificates, transactions, history, export: maximum number (default: 20; export: all)",
    )
    .option("--author <key>", "transactions: the key that signed them, or at least its first 8 digits")
    .option("--text <text>", "transactions: a string that they contain")
    .option("--collection <name>", "history, proof key: the collection that has KEY, which is a string or JSON")
    .addOption(
      new Option("--encoding <encoding>", "history, proof key: the encoding of a kv KEY").choices([
        "utf-8",
        "base64url",
      ]),
    )
    .addOption(
      new Option(
        "--format <format>",
        "export: JSON lines as in the HTTP API (the default), or length-prefixed protobuf messages",
      ).choices(["jsonl", "protobuf"]),
    )
    .option("--out <file>", "write the output to this new file (default: standard output)")
    .option("--genesis <file>", "the genesis to trust: a node of another chain is refused")
    .option("--application <module>", "file or package of the application (default: from the node's settings)")
    .option(
      "--against <node>",
      "verify: directory of another node; finds the transaction that its application executes differently",
    )
    .option("--token <token>", "bearer token of the node at a URL (default: CAIRN_TOKEN)")
    .option("--json", "print JSON")
    .addHelpText("after", INSPECT_HELP)
    .action(runs(() => import("./inspect.ts"), "inspectCommand"));
}

const INSPECTED =
  "summary blocks block tx forks verify export certificates votes evidence transactions history lost proof".split(" ");

const INSPECT_HELP = `
WHERE is the directory of a running, stopped or crashed node, or the URL of a running node.
REF is a height, a block id, head or irreversible. An id can be shortened to its first 8 digits.

Examples:
  cairn inspect devnet/node0                             a summary
  cairn inspect http://127.0.0.1:26601 blocks --from 10 --limit 5
  cairn inspect devnet/node0 block head --json
  cairn inspect devnet/node0 tx 4f0c81d2a7e3
  cairn inspect devnet/node0 transactions --author 9be1440c
  cairn inspect devnet/node0 history invoice/117         the transactions that wrote a key
  cairn inspect node0 history 7 --collection tickets     the values that an entry has had
  cairn inspect devnet/node0 proof tx 4f0c81d2a7e3 --out proof.json
  cairn inspect devnet/node0 forks                       uncommitted blocks, and blocks that lost
  cairn inspect devnet/node0 lost 77d0c2b1               why a block lost, and what became of its transactions
  cairn inspect devnet/node0 verify                      verifies the whole chain from the genesis
  cairn inspect node0 verify --against node1             names the first transaction whose outcome differs
  cairn inspect http://127.0.0.1:26601 verify --genesis genesis.json
  cairn inspect devnet/node0 export --from 10 > blocks.jsonl
  cairn inspect devnet/node0 export --format protobuf --out blocks.bin
  cairn inspect devnet/node0 certificates --limit 5
  cairn inspect devnet/node0 votes                       the vote record; needs a directory
  cairn inspect devnet/node0 evidence                    verified evidence of Byzantine producers

Exit status: 1 not found, incomplete or damaged; 3 the database cannot be opened, or the node cannot be reached.`;
