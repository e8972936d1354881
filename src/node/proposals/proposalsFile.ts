/** The file in which a node stores its proposals. */
import { join } from "node:path";
import { z } from "zod";
import type { ProposalBoard } from "../../../consensus/gossip/storedProposals.ts";
import { differenceSchema, endSchema, namedKeySchema, signedProposalSchema } from "../../api/proposals.ts";
import { count, hex } from "../../api/schemas.ts";
import { NotKeptError } from "../../directory/operatorBlocklist.ts";
import { getSystemErrorCode, describeWriteError } from "../../system/systemError.ts";
import { readJsonValue } from "../../system/textFile.ts";
import { writeAtomically } from "../../system/atomicFile.ts";

export const PROPOSALS_FILE = "open-proposals.json";
const FILE_MAX_BYTES = 256 * 1024 * 1024;

export const proposalsFileSchema = z.array(
  z.object({
    id: hex,
    signed: signedProposalSchema,
    position: z.string(),
    height: count,
    next: hex,
    producers: z.array(namedKeySchema),
    needed: count,
    difference: differenceSchema,
    end: endSchema.optional(),
    isPast: z.boolean().optional(),
  }),
);

/** Reads the stored proposals. A damaged file does not stop the node, because its peers have the same proposals. */
export function readProposalsFile(dir: string, warn: (message: string) => void): ProposalBoard {
  const file = join(dir, PROPOSALS_FILE);
  try {
    return proposalsFileSchema.parse(readJsonValue(file, FILE_MAX_BYTES)) as ProposalBoard;
  } catch (error) {
    if (getSystemErrorCode(error) !== "ENOENT")
      warn(`${file} cannot be read; the open proposals are fetched from other nodes again`);
    return [];
  }
}

/** Writes the proposals atomically. Throws NotKeptError. */
export function writeProposalsFile(dir: string, board: ProposalBoard): void {
  const file = join(dir, PROPOSALS_FILE);
  try {
    writeAtomically(file, `${JSON.stringify(board)}\n`);
  } catch (error) {
    throw new NotKeptError(`${describeWriteError(file, error)}; nothing has changed`, { cause: error });
  }
}
