/** Reads and writes the proposal files that users name. */
import { parseProposal, PROPOSAL_MAX_BYTES, type ProposalFile, proposalText } from "../../governance/proposalFile.ts";
import { whyNotRead, whyNotWritten } from "../../system/systemError.ts";
import { readText } from "../../system/textFile.ts";
import { writeWhole } from "../../system/wholeFile.ts";
import { CliError, EXIT } from "../error.ts";

/** Name of the file if the user gives none. */
export const DEFAULT_FILE = "proposal.json";

/** Throws CliError 3. */
export function readProposal(file: string): ProposalFile {
  let text: string;
  try {
    text = readText(file, PROPOSAL_MAX_BYTES);
  } catch (error) {
    throw new CliError(EXIT.unreachable, whyNotRead(file, error));
  }
  const parsed = parseProposal(text);
  if (parsed.ok) return parsed.value;
  throw new CliError(EXIT.unreachable, `${file}: ${parsed.error}`);
}

/** Writes the whole file or nothing: a full disk must not cost the approvals in it. */
export function writeProposal(file: string, proposal: ProposalFile): void {
  try {
    writeWhole(file, proposalText(proposal));
  } catch (error) {
    throw new CliError(EXIT.unreachable, whyNotWritten(file, error));
  }
}
