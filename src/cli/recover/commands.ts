/** Declares `cairn recover`. */
import type { Command } from "@commander-js/extra-typings";
import { collectRepeatedOption, type InferFlags } from "../flags.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const recover = program
    .command("recover")
    .description("continue a chain that has permanently lost its quorum as a new chain; see --help")
    .argument("<dir>", "directory of the surviving node with the newest blocks; the node must be stopped")
    .option(
      "--lost <producer>",
      "a producer that is permanently lost, by name or key; may be repeated",
      collectRepeatedOption,
    )
    .option(
      "--producer <producer>",
      "a producer of the new chain: the name of an old producer, or KEY,NAME,ADDRESS; may be repeated",
      collectRepeatedOption,
    )
    .option(
      "--governance-key <producer=key>",
      "set the public key that decides for a producer of the new chain, or none; may be repeated (default: the old one)",
      collectRepeatedOption,
    )
    .option("--reset-time", "begin the new chain at this machine's time, because the old chain's time is ahead of it")
    .option("--risk-running-twice", "go on although the new chain could execute some old transactions again")
    .option("--out <dir>", "a new or empty directory; receives genesis.json and the state", "recovered")
    .option("--confirm", "proceed: you have read the conditions below")
    .option("--json", "print JSON")
    .addHelpText("after", RECOVER_HELP);
  return { recover };
}

const RECOVER_HELP = `
A chain stops when it has lost so many producers that no quorum is left. If those producers and their disks will never
return, this command creates the genesis and the initial state of a new chain. The new chain begins after the best block
that survives, even if that block is not known to be irreversible. The command first asks all other nodes that it can
reach. It refuses while a --lost producer answers, another producer does not answer, or another node has a better block.

A producer that has lost only its disk needs no new chain if its node.key was saved: docs/guides/recovery.md, "A lost disk".

Do it only if
  - the lost producers can never return: together with others, they could continue the old chain too;
  - all operators have agreed, and it is done only once: each run creates a different chain;
  - nobody needs the transactions that only the lost producers had.

Without --confirm the command prints what it found, and changes nothing. docs/guides/recovery.md, "A lost majority", has every step.

With --confirm, a producer whose directory is <dir> halts for good, wherever --out leads, so that it confirms no write that the
new chain lacks. To rehearse, recover from a copy of that directory, or from a restored backup.

--reset-time also works for a chain that has lost no producer. Stop producers, one after the other, until the chain cannot
commit. Recover from the directory of the last one, and name the other stopped ones with --lost. The section "A chain that is
ahead of the clocks" of that guide says what happens to deadlines.

Example, for the only producer of a chain whose time is ahead:
  cairn recover node0 --reset-time --producer node0

Example, for five producers of which node0, node1 and node2 are lost:
  cairn recover node3 --lost node0 --lost node1 --lost node2 \\
    --producer node3 --producer node4 --producer KEY,node5,10.0.0.6:26600`;
