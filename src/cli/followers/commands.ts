/** Declares `cairn followers`, by which a producer admits nodes to a private chain. */
import type { Command } from "@commander-js/extra-typings";
import { formatExamples, type InferFlags } from "../flags.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const followers = program
    .command("followers")
    .description("admit followers to a private chain, and revoke them")
    .addHelpText("after", FOLLOWERS_HELP);
  const list = followers
    .command("list", { isDefault: true })
    .description("list the followers that each producer has admitted")
    .argument("[dir]", "a node's directory", ".")
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn followers node"));
  const admit = followers
    .command("admit")
    .description("allow a node to connect, so that it can read everything and submit transactions")
    .argument("<dir>", "the directory of your producer")
    .argument("<node>", "the node's public key, or its NAME.member.json")
    .option("--name <name>", "name of the follower (default: from the member file)")
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn followers admit node auditor.member.json"));
  const revoke = followers
    .command("revoke")
    .description("revoke an admission: all nodes disconnect the follower")
    .argument("<dir>", "the directory of your producer")
    .argument("<node>", "the follower's name, its key or the first 8 digits of it, or its NAME.member.json")
    .option("--json", "print JSON")
    .addHelpText(...formatExamples("cairn followers revoke node auditor"));
  const keep = withFormerKeyArguments(followers.command("keep"))
    .description("admit the followers that your former key, or another producer, has admitted and not revoked")
    .addHelpText(...formatExamples("cairn followers keep node", "cairn followers keep node south"));
  const drop = withFormerKeyArguments(followers.command("drop"))
    .description("revoke all followers of your former key, also those that followers.json has brought along")
    .addHelpText(...formatExamples("cairn followers drop node"));
  return { list, admit, revoke, keep, drop };
}

function withFormerKeyArguments(command: Command) {
  return command
    .argument("<dir>", "the directory of your node")
    .argument(
      "[producer]",
      "a producer's name, or 8 or more digits of a key (default: the key that yours has replaced)",
    )
    .option("--yes", "confirm without being asked, as a script must")
    .option("--json", "print JSON");
}

const FOLLOWERS_HELP = `
On a private chain, only the producers and the followers that they admit can connect. Each producer admits its own followers
without approval, whether its node is running or stopped. On an open chain, admit followers before making it private.

Examples:
  cairn followers admit node auditor.member.json
  cairn followers admit node "$(cairn keys show replica)" --name replica
  cairn followers node
  cairn followers revoke node auditor`;
