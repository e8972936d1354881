/** The file in which a node keeps the proposals that it holds. */
import { join } from "node:path";
import { z } from "zod";
import type { Board } from "../../../consensus/replica/gossip/proposalBoard.ts";
import { differenceSchema, endSchema, namedKey, signedProposalSchema } from "../../api/proposals.ts";
import { count, hex } from "../../api/schemas.ts";
import { NotKeptError } from "../../directory/operatorList.ts";
import { systemCode, whyNotWritten } from "../../system/systemError.ts";
import { readJsonValue } from "../../system/textFile.ts";
import { writeWhole } from "../../system/wholeFile.ts";

export const PROPOSALS_FILE = "open-proposals.json";
const FILE_MAX_BYTES = 256 * 1024 * 1024;

export const boardSchema = z.array(
  z.object({
    id: hex,
    signed: signedProposalSchema,
    position: z.string(),
    height: count,
    next: hex,
    producers: z.array(namedKey),
    needed: count,
    difference: differenceSchema,
    end: endSchema.optional(),
    isPast: z.boolean().optional(),
  }),
);

/** Reads the stored proposals. A damaged file does not stop the node, because its peers have the same proposals. */
export function readBoard(dir: string, warn: (message: string) => void): Board {
  const file = join(dir, PROPOSALS_FILE);
  try {
    return boardSchema.parse(readJsonValue(file, FILE_MAX_BYTES)) as Board;
  } catch (error) {
    if (systemCode(error) !== "ENOENT")
      warn(`${file} cannot be read; the open proposals are fetched from other nodes again`);
    return [];
  }
}

/** Writes the proposals atomically. Throws NotKeptError. */
export function writeBoard(dir: string, board: Board): void {
  const file = join(dir, PROPOSALS_FILE);
  try {
    writeWhole(file, `${JSON.stringify(board)}\n`);
  } catch (error) {
    throw new NotKeptError(`${whyNotWritten(file, error)}; nothing has changed`, { cause: error });
  }
}
