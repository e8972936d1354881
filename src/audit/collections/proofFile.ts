/** Reads and verifies a file with the proof of a collection, with one page in memory at a time. */
import { setImmediate as eventLoop } from "node:timers/promises";
import { InvalidProof } from "../../../consensus/proofs/proofReader.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import type { Entry } from "../../client/columns.ts";
import { STATE_PROOF_BYTES } from "../../client/request/responseLimits.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import { Failure } from "../../system/failure.ts";
import { describeReadError } from "../../system/systemError.ts";
import { readTextChunks } from "../../system/textFile.ts";
import { checkHead, checkPage, type ProofHead } from "./checkProof.ts";

export interface ProvenCollection extends ProofHead {
  readonly entries: number;
}

interface ProofConsumer {
  onHead(head: ProofHead): void;
  /** Receives verified entries. They are complete only once the whole file is verified. */
  onPage(entries: readonly Entry[], total: number): Promise<void> | void;
}

/** Rejects with InvalidProof, or with a Failure if the file cannot be read. */
export async function verifyCollectionFile(
  file: string,
  genesis: GenesisFile,
  known: unknown,
  consumer: ProofConsumer,
): Promise<ProvenCollection> {
  let head: ProofHead | undefined;
  let [number, entries, covered] = [0, 0, ""];
  for (const text of readLines(file)) {
    number++;
    if (text.trim() === "") continue;
    const line = parseStrictJson(text, number);
    if (!line.ok)
      throw new InvalidProof(
        `line ${number}`,
        `${line.error}: the file is cut short, reformatted, or no proof of a collection`,
      );
    if (head === undefined) {
      head = await checkHead(line.value, genesis, known);
      consumer.onHead(head);
      covered = head.start;
      continue;
    }
    try {
      const page = checkPage(line.value, head, covered);
      covered = page.end;
      await consumer.onPage(page.entries, (entries += page.entries.length));
    } catch (error) {
      throw error instanceof InvalidProof ? new InvalidProof(error.field, `in line ${number} ${error.message}`) : error;
    }
    // Signals are handled only between turns of the event loop.
    await eventLoop();
  }
  if (head === undefined) throw new InvalidProof("", "the file is empty");
  if (covered !== head.end) throw new InvalidProof("", "the file is cut short: its last page is missing");
  return { ...head, entries };
}

function* readLines(file: string): Generator<string, void, undefined> {
  let line = "";
  try {
    for (const chunk of readTextChunks(file)) {
      const [rest, ...begun] = chunk.split("\n");
      line += rest;
      if (line.length > STATE_PROOF_BYTES) throw new RangeError(`a line is longer than ${STATE_PROOF_BYTES} bytes`);
      for (const next of begun) {
        yield line;
        line = next;
      }
    }
  } catch (error) {
    throw new Failure("unavailable", describeReadError(file, error));
  }
  yield line;
}
