/** Declares `cairn audit`. */
import type { Command } from "@commander-js/extra-typings";
import { CHANGES_FILE_HELP, collectRepeatedOption, formatExamples, TOKENS_HELP, type InferFlags } from "../flags.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const audit = program
    .command("audit")
    .description("verify the proofs of several nodes continuously, and raise an alarm if their histories differ")
    .argument("<url...>", "URLs of the nodes; they need not be trusted")
    .option("--genesis <file>", "genesis.json of the chain (default: the genesis that the first node serves)")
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
  return { audit, verify };
}
