/** Declares `cairn backup`, `import` and `snapshot`. */
import type { Command, OptionValues } from "@commander-js/extra-typings";
import { APPLICATION_HELP, AUDIT_HELP, formatExamples, withNewNodeFlags, type InferFlags } from "../flags.ts";

const GENESIS_HELP = "the genesis to trust (default: the genesis in the backup)";

function withVerificationFlags<Opts extends OptionValues>(command: Command<[], Opts>) {
  return command
    .option("--trust <block>", "HEIGHT:ID of an irreversible block that the chain must have")
    .option("--to <height>", "end with this block, for example the last good one before a damage")
    .option(
      "--application <module>",
      "file or package of the chain's application; for verify, also a node's directory (default: from " +
        "package.json, else kv)",
    )
    .option("--json", "print JSON");
}

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  return { ...addBackupCommands(program), ...addSnapshotCommands(program) };
}

function addBackupCommands(program: Command) {
  const backup = program
    .command("backup")
    .description("back up the whole history of a chain, verify the backup, or restore a node from it");
  const create = backup
    .command("create")
    .description("write the irreversible blocks and a snapshot to a folder; later runs add to it, and repair it")
    .argument("<where>", "a node's directory, running or stopped, or its URL")
    .argument("<folder>", "a new or empty folder, or an earlier backup of the same chain")
    .option("--genesis <file>", "the genesis that the node must have; a genesis.state beside it is backed up too")
    .option("--token <token>", "token of the node at a URL (default: CAIRN_TOKEN)")
    .option("--json", "print JSON")
    .addHelpText(
      ...formatExamples(
        "cairn backup create /var/lib/cairn /backup/cairn",
        "cairn backup create http://10.0.0.1:26601 backup",
      ),
    );
  const verify = withVerificationFlags(backup.command("verify"))
    .description("verify a whole backup: hashes, signatures, certificates and every transaction's result")
    .argument("<folder>", "a folder from backup create")
    .option("--genesis <file>", GENESIS_HELP)
    .option("--audit <folder>", AUDIT_HELP)
    .addHelpText(...formatExamples("cairn backup verify /backup/cairn --genesis genesis.json"));
  const restore = withNewNodeFlags(withVerificationFlags(backup.command("restore")))
    .description("create the directory of a follower with a new key from the snapshot and the blocks of a backup")
    .argument("<folder>", "a folder from backup create")
    .argument("<dir>", "a new or empty directory")
    .option("--genesis <file>", GENESIS_HELP)
    .option("--execute", "execute all blocks, not only those after the snapshot")
    .addHelpText(...formatExamples("cairn backup restore /backup/cairn me --genesis genesis.json"));
  const fill = backup
    .command("fill")
    .description("give a node the old blocks and receipts that it lacks")
    .argument("<folder>", "a folder from backup create")
    .argument("<dir>", "a node's directory, running or stopped")
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn backup fill /backup/cairn /var/lib/cairn"));
  const importBlocks = withNewNodeFlags(withVerificationFlags(program.command("import")))
    .description("verify exported blocks, and create the directory of a follower with a new key and these blocks")
    .usage("[options] <file...> <dir>")
    .argument("<file>", "output of inspect export, in either format, also with gzip; - for standard input")
    .argument("<dir...>", "any further files, and then a new or empty directory, or that of an interrupted import")
    .requiredOption("--genesis <file>", "genesis.json of the chain")
    .addHelpText(
      ...formatExamples(
        "cairn import blocks.jsonl me --genesis genesis.json",
        "cairn import 2025.jsonl.gz 2026.jsonl me --genesis genesis.json",
      ),
    );
  return { create, verify, restore, fill, importBlocks };
}

function addSnapshotCommands(program: Command) {
  const snapshot = program
    .command("snapshot")
    .description("save the state of a chain to a file, or create a node from that file");
  const common = (command: Command) =>
    command
      .option("--token <token>", "token of the node at a URL (default: CAIRN_TOKEN)")
      .option("--json", "print JSON");
  const trusting = (command: Command) =>
    common(command)
      .option("--genesis <file>", "the genesis to trust")
      .option("--application <module>", APPLICATION_HELP);
  const snapshotCreate = common(snapshot.command("create"))
    .description("write a snapshot of the state, for a new node; to keep the history, use cairn backup")
    .argument("<where>", "a node's directory, running or stopped, or its URL")
    .option("--out <file>", "a new file, or - for standard output (default: CHAIN-HEIGHT.snapshot)")
    .option(
      "--signed",
      "take the newest state that producers have signed, even if it lacks later writes; a URL gives it if there is one",
    )
    .addHelpText(
      ...formatExamples(
        "cairn snapshot create node4",
        "cairn snapshot create http://127.0.0.1:26641 --out - > state.snapshot",
      ),
    );
  const snapshotVerify = trusting(snapshot.command("verify"))
    .description("verify that a snapshot is intact, and show how much of it a quorum has signed")
    .argument("<file>", "a file from snapshot create; - for standard input")
    .addHelpText(...formatExamples("cairn snapshot verify devnet-120.snapshot --genesis genesis.json"));
  const snapshotRestore = withNewNodeFlags(trusting(snapshot.command("restore")))
    .description("create the directory of a new follower from a snapshot")
    .argument("<from>", "a file, - for standard input, or a node's URL")
    .argument("<dir>", "a new or empty directory")
    .option("--trust-source", "accept a state that cannot be checked against the genesis, and need no --genesis")
    .addHelpText(...formatExamples("cairn snapshot restore http://10.0.0.1:26601 me --genesis genesis.json"));
  return { snapshotCreate, snapshotVerify, snapshotRestore };
}
