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
  /** The state keys just before and after the selection, which the file discloses. */
  readonly neighbours: readonly string[];
}

/** Verifies all pages, and passes on the entries of each. They are complete only once the whole file is verified. */
export type ReadPages = (
  onPage: (entries: readonly Entry[], total: number) => Promise<void> | void,
) => Promise<ProvenCollection>;

interface Line {
  readonly number: number;
  readonly value: unknown;
}

/**
 * Verifies a file's first line, and lets `use` read the rest once. Rejects with InvalidProof, or with a Failure if the file
 * cannot be read.
 */
export async function withCollectionFile<T>(
  file: string,
  genesis: GenesisFile,
  known: unknown,
  use: (head: ProofHead, readPages: ReadPages) => Promise<T>,
): Promise<T> {
  using lines = parseLines(file);
  const first = lines.next();
  if (first.done) throw new InvalidProof("", "the file is empty");
  const head = await checkHead(first.value.value, genesis, known);
  return await use(head, (onPage) => checkPages(lines, head, onPage));
}

async function checkPages(
  lines: Iterable<Line>,
  head: ProofHead,
  onPage: Parameters<ReadPages>[0],
): Promise<ProvenCollection> {
  let [entries, covered] = [0, head.start];
  const neighbours: string[] = [];
  for (const { number, value } of lines) {
    try {
      const page = checkPage(value, head, covered);
      covered = page.end;
      neighbours.push(...page.neighbours);
      await onPage(page.entries, (entries += page.entries.length));
    } catch (error) {
      throw error instanceof InvalidProof ? new InvalidProof(error.field, `in line ${number} ${error.message}`) : error;
    }
    // Signals are handled only between turns of the event loop.
    await eventLoop();
  }
  if (covered !== head.end) throw new InvalidProof("", "the file is cut short: its last page is missing");
  return { ...head, entries, neighbours };
}

function* parseLines(file: string): Generator<Line, void, undefined> {
  let number = 0;
  for (const text of readLines(file)) {
    number++;
    if (text.trim() === "") continue;
    const line = parseStrictJson(text, number);
    if (!line.ok)
      throw new InvalidProof(
        `line ${number}`,
        `${line.error}: the file is cut short, reformatted, or no proof of a collection`,
      );
    yield { number, value: line.value };
  }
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
