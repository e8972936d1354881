/** Neighbours exchange health reports, open proposals and code. Each exchange verifies the signatures that are new to it. */
import { CODE_FILES_MAX } from "./codeExchange.ts";
import type { Gossip } from "./gossip.ts";
import { FOLLOWER_REPORTS_MAX } from "./healthReports.ts";
import { GOSSIP_MESSAGES } from "./messages.ts";
import { PAST_PROPOSALS_MAX, PROPOSALS_PER_PRODUCER } from "./storedProposals.ts";
import { type Protocol, accept } from "../protocol/protocol.ts";

export interface GossipParts {
  readonly gossip: Gossip;
}

export const GOSSIP_PROTOCOL: Protocol<typeof GOSSIP_MESSAGES, GossipParts> = {
  messages: GOSSIP_MESSAGES,
  createHandlers: ({ gossip: { reports, code, proposals } }) => ({
    report: (report) => accept((from) => reports.onReport(from, report)),
    codeRequest: (request) => accept((from) => code.onRequest(from, request)),
    codeResponse: (response) => accept((from) => code.onResponse(from, response)),
    position: ({ position }) => accept((from) => proposals.onPeerGovernanceEpoch(from, position)),
    proposal: ({ signed }) => accept((from) => proposals.onProposal(from, signed)),
  }),
  bounds: {
    reports: { size: (parts) => parts.gossip.reports.size, max: ({ producers }) => producers + FOLLOWER_REPORTS_MAX },
    // A node whose chain a crash has rolled back also retains the proposals for the producer set that it had reached.
    proposals: {
      size: (parts) => parts.gossip.proposals.size,
      max: ({ producers }) => 2 * producers * PROPOSALS_PER_PRODUCER + PAST_PROPOSALS_MAX,
    },
    codeRequests: { size: (parts) => parts.gossip.code.size, max: ({ peers }) => peers * CODE_FILES_MAX },
  },
};
