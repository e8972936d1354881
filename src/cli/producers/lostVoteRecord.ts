/** `cairn producers confirm-lost-record DIR`: lets a producer vote again after the loss of its vote record. */
import type { LossRefusal } from "../../../consensus/engines/lostVoteRecord.ts";
import { DECISION_LOGS } from "../../directory/nodeDirectory.ts";
import { replaceLostVoteRecord } from "../../recovery/lostVoteRecord.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

export async function confirmLostRecordCommand(dir: string, flags: Flags["confirmLostRecord"]): Promise<ExitStatus> {
  const { confirm = false, alone = false } = flags;
  const done = await replaceLostVoteRecord(dir, confirm, Date.now(), alone);
  if (!done.ok) throw new Failure("refused", describeRefusal(done.error));
  if (!confirm) {
    const next = "Nothing was done: read --help, then add --confirm";
    throw new Failure("invalid", `the vote record is ${done.value.verdict}. ${next}`);
  }
  return printResult(flags, done.value, ({ verdict, engine, unknownUpTo }) => {
    const whenBack =
      engine === "vsr"
        ? "the producer votes again when every other producer has answered, or is recovering itself"
        : `the new record votes only in views above ${unknownUpTo}. Every other producer has to report its view ` +
          "first. If a producer is permanently lost, remove it from the set, or give this producer a new key. If too few " +
          "are left for that, see cairn recover --help";
    const next = "Start the node; `cairn wait --until votes` returns when it votes again";
    return `the vote record was ${verdict}; ${whenBack}. Recorded in ${DECISION_LOGS.lostRecords}. ${next}`;
  });
}

function describeRefusal(refusal: LossRefusal): string {
  switch (refusal.code) {
    case "RECORD_IS_WHOLE":
      return "the vote record is intact: there is nothing to confirm";
    case "SEEMS_ALONE":
      return (
        "this directory knows of no other producer. If there are others by now, this producer would begin a " +
        "second chain: start the node, wait until `cairn status` says synced, stop it, and confirm the loss " +
        "then. If this is the chain's only producer, add --alone"
      );
    case "OTHERS_ARE_TOO_FEW":
      return (
        "the blocks in this directory end during a change of the engine, which the others cannot finish without " +
        "this one. Start the node, wait until `cairn status` says synced, stop it, and try again. If the change " +
        "does not end, create a new chain with cairn recover"
      );
  }
}
