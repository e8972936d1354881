/** Declares the commands that monitor and steer a node: `status`, `explorer`, `wait`, `doctor`, `peers`, `routes` and `blocks`. */
import { type Command, Option } from "@commander-js/extra-typings";
import { formatExamples, withClientFlags, withSettingFlags, type InferFlags } from "../flags.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const status = withClientFlags(program.command("status"))
    .description("show a node's health, role, height and problems")
    .option("--all", "show a row for every known node; asks each --url")
    .addHelpText(
      "after",
      "\nExit status with --all: 0 the chain survives the next failure of a producer; 1 it does not, or has " +
        "stopped.",
    )
    .addHelpText(
      ...formatExamples(
        "cairn status --url http://127.0.0.1:26611 --json",
        "cairn status --all",
        "cairn status --all --url http://10.0.0.1:26601 --url http://10.0.0.2:26611",
      ),
    );
  const explorer = withClientFlags(program.command("explorer"))
    .description("print a link that opens a node's explorer in a browser, signed in")
    .addHelpText(
      "after",
      "\nFor a node that you run on this machine, the link allows reading until the node stops. For another node, it\n" +
        "contains your token.",
    )
    .addHelpText(...formatExamples("cairn explorer", "cairn explorer --url http://127.0.0.1:26611"));
  const wait = withClientFlags(program.command("wait"))
    .description("wait until a node answers, is synced, or votes; exit status 1 on timeout")
    .addOption(
      new Option(
        "--until <state>",
        "the status to wait for; settled: the chain survives one more failure, or all producers vote",
      )
        .choices(["answers", "synced", "votes", "settled"])
        .default("synced"),
    )
    .option("--timeout <duration>", "maximum time to wait; a bare number is seconds", "60s")
    .addHelpText(...formatExamples("cairn wait --until votes --timeout 5m --url http://127.0.0.1:26611"));
  const peers = withClientFlags(program.command("peers"))
    .description("list a node's peers, banned peers and refused connections")
    .addHelpText(...formatExamples("cairn peers --json", "cairn peers off 4f0c63a1"));
  const declareBan = (word: string, text: string) =>
    withClientFlags(peers.command(word))
      .description(text)
      .argument("<key>", "64 hex digits; the first 8 are enough for a peer that cairn peers shows")
      .addHelpText(...formatExamples(`cairn peers ${word} 4f0c63a1 --url http://127.0.0.1:26611`));
  const peersOff = declareBan("off", "ban a peer: disconnect it and refuse it, also after a restart");
  const peersOn = declareBan("on", "lift the ban on a peer");
  const routes = withClientFlags(program.command("routes"))
    .description("show the peer through which a node reaches each producer")
    .addHelpText(...formatExamples("cairn routes --url http://127.0.0.1:26611 --json"));
  const blocks = program.command("blocks").description("reject a block manually (to list blocks, use cairn inspect)");
  const declareVerdict = (word: string, text: string) =>
    withClientFlags(blocks.command(word))
      .description(text)
      .argument("<id>", "64 hex digits; cairn inspect URL forks --json shows them")
      .addHelpText(...formatExamples(`cairn blocks ${word} 4f0c... --url http://127.0.0.1:26611`));
  const blocksReject = declareVerdict(
    "reject",
    "refuse a block and its descendants, unless it is already irreversible",
  );
  const blocksAccept = declareVerdict("accept", "undo the rejection of a block");
  const rejected = withClientFlags(blocks.command("rejected"))
    .description("list the ids of the manually rejected blocks")
    .addHelpText(...formatExamples("cairn blocks rejected --json"));
  const doctor = withSettingFlags(program.command("doctor"))
    .description("diagnose a node's settings, disk, clock and network, and suggest fixes")
    .argument("<dir>", "a node's directory")
    .option("--json", "print JSON")
    .addHelpText("after", DOCTOR_HELP);
  return { status, explorer, wait, peers, peersOff, peersOn, routes, blocksReject, blocksAccept, rejected, doctor };
}

const DOCTOR_HELP = `
Checks Node.js, the settings, the databases, open files, the certificate, clock and disk, whether the address in the set of
producers leads to this node, and whether other nodes can be reached. It connects only to addresses in the node's settings and
to the producers. The node may be running.

Exit status: 0 the node can work; 1 something critical is wrong.

Examples:
  cairn doctor /var/lib/cairn
  cairn doctor node0 --json | jq '.findings[] | select(.severity != "ok")'
  cairn doctor node0 && cairn start node0`;
