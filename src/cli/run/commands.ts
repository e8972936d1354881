/** Declares the commands that run nodes: `dev` with its `clock`, `devnet` and `start`. */
import { type Command, Option } from "@commander-js/extra-typings";
import {
  APPLICATION_HELP,
  BASE_PORT,
  createEngineOption,
  formatExamples,
  withSettingFlags,
  type InferFlags,
} from "../flags.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const dev = program
    .command("dev")
    .description("run one node with your application, and replay the chain whenever its files change")
    .option("--application <module>", APPLICATION_HELP)
    .option("--dir <dir>", "directory of the node", ".cairn")
    .option("--base-port <port>", `peer port; HTTP uses the next port (default: ${BASE_PORT})`)
    .option("--inspect [port]", "accept a debugger from this machine (default port: 9229)")
    .option("--run <command>", "also start this program, without a shell; it gets CAIRN_URL and CAIRN_GENESIS")
    .option("--trusted", "give the results of trusted code, and not those of isolated code")
    .addOption(
      new Option(
        "--from <source>",
        "run a copy of a backup, a snapshot file or a node's directory, and try each edit as its upgrade",
      ).conflicts(["inspect", "trusted"]),
    )
    // cairn dev passes these three to its child processes, which devChildProcess.ts describes.
    .addOption(new Option("--replay").hideHelp())
    .addOption(new Option("--serve").hideHelp())
    .addOption(new Option("--chain <name>").hideHelp())
    .addHelpText(
      ...formatExamples(
        "cairn dev --application ./src/application.ts",
        "cairn dev --run vite",
        "cairn dev --from /backup/cairn",
      ),
    );
  const clock = program
    .command("clock")
    .description("show the clock of cairn dev, or move it forward and run the scheduled calls that fall due")
    .argument("[time]", "a duration such as 30d, a day in UTC, or a time such as 2040-01-31T18:00:00Z")
    .option("--dir <dir>", "directory of cairn dev", ".cairn")
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn clock 30d", "cairn clock 2040-01-31"));
  const devnet = program
    .command("devnet")
    .description("run a cluster on this machine, one process per node; Ctrl-C stops it, the same command resumes it")
    .addOption(createEngineOption())
    .option("--producers <n>", "number of producers (default: 4)")
    .option("--followers <n>", "number of followers (default: 1)")
    .option("--application <module>", APPLICATION_HELP)
    .option("--load <n>", "generate this many key-value transactions per second")
    .option("--dir <dir>", "parent directory of the nodes' directories", "./devnet")
    .option(
      "--base-port <port>",
      `node i uses port + 10 i for peers, and the next port for HTTP (default: ${BASE_PORT})`,
    )
    .addHelpText(...formatExamples("cairn devnet", "cairn devnet --producers 3 --load 1000 --dir /tmp/net"));
  const start = withSettingFlags(program.command("start"))
    .description(
      "run a node; prints `listening URL` when it serves; SIGTERM or Ctrl-C stops it, SIGHUP reloads settings",
    )
    .argument("<dir>", "a node's directory")
    .addOption(new Option("--with-parent", "stop when the parent process exits").hideHelp())
    .addOption(new Option("--dev-http", "for cairn dev and devnet: need no token on loopback").hideHelp())
    .addOption(new Option("--dev-clock", "for cairn dev: let cairn clock move the clock").hideHelp())
    .addOption(
      new Option("--engine-results", "for cairn dev: give source files the results of isolated code").hideHelp(),
    )
    .addHelpText(
      ...formatExamples("cairn start devnet/node0", "cairn start me --log-format json --set consensus.heartbeatMs=50"),
    );
  return { dev, clock, devnet, start };
}
