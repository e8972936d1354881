/** Lists and publishes governance proposals for the API. The replica stores and gossips them. */
import { ok, type Result } from "../../../base/result.ts";
import { summarizeDifference } from "../../../chain/producers/producerDifference.ts";
import type { ReplicaDriver } from "../../../consensus/replica/driver.ts";
import type { ProposalBoard } from "../../../consensus/gossip/storedProposals.ts";
import { isLive } from "../../../consensus/gossip/signedProposal.ts";
import type { Replica } from "../../../consensus/replica/replica.ts";
import type { ProposalSummary, ProposalView, SignedProposal } from "../../api/proposals.ts";
import type { Clock } from "../../system/clock.ts";
import type { StartOptions } from "../startTypes.ts";
import { writeProposalsFile } from "./proposalsFile.ts";

export class ProposalService {
  readonly #options: StartOptions;
  readonly #replica: Replica;
  readonly #driver: ReplicaDriver;
  readonly #clock: Clock;

  constructor(options: StartOptions, replica: Replica, driver: ReplicaDriver, clock: Clock) {
    this.#options = options;
    this.#replica = replica;
    this.#driver = driver;
    this.#clock = clock;
  }

  listProposalViews(): ProposalView[] {
    return this.#replica.proposals.listProposals(this.#time);
  }

  /** The field `proposals` of the node's status. */
  buildStatusField(): { readonly proposals?: ProposalSummary[] } {
    const proposals = this.#replica.proposals
      .listProposals(this.#time)
      .filter(isLive)
      .map(({ id, approvedBy, missing, expiresAt, difference }) => {
        return { id, summary: summarizeDifference(difference), approvedBy, missing, expiresAt };
      });
    return proposals.length === 0 ? {} : { proposals };
  }

  /** Counts the open proposals on which this node's producer has not decided yet. */
  countUndecided(): number {
    const self = this.#options.key.publicKey;
    return this.listProposalViews().filter(
      ({ state, undecided }) => state === "open" && undecided.some(({ key }) => key === self),
    ).length;
  }

  /** Stores and publishes a proposal that an operator has signed. Throws NotKeptError, and then nothing has changed. */
  publish(signed: SignedProposal): Result<ProposalView, string> {
    const judged = this.#replica.proposals.validate(signed, this.#time);
    if (!judged.ok) return judged;
    const { board, view } = judged.value;
    if (board === undefined) return ok(view);
    writeProposalsFile(this.#options.dir, board);
    this.#driver.step({ kind: "proposalPublished", signed });
    return ok(view);
  }

  /** Stores the proposals. If that fails, peers send them again after a restart. */
  save(board: ProposalBoard): void {
    try {
      writeProposalsFile(this.#options.dir, board);
    } catch (error) {
      this.#options.log.write("warn", "node", "open proposals were not stored", { why: String(error) });
    }
  }

  get #time(): number {
    return this.#replica.toCommonTime(this.#clock.now());
  }
}
