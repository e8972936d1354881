/** A node asks the leader, or under BFT a quorum, which height a linearizable read has to see. */
import type { Core } from "../protocol/context.ts";
import { type Protocol, accept, refuseIfNotSigner } from "../protocol/protocol.ts";
import { type LinearizableReads, READS_MAX, READ_REQUESTERS_MAX, READ_TIMEOUT_MS } from "./linearizableReads.ts";
import { READ_MESSAGES } from "./messages.ts";
import { QUORUM_READ_OVERLAP_MS } from "./quorumReads.ts";

export interface ReadParts {
  readonly reads: LinearizableReads;
}

export const READS_PROTOCOL: Protocol<typeof READ_MESSAGES, Core & ReadParts> = {
  messages: READ_MESSAGES,
  createHandlers(parts) {
    const { reads, options } = parts;
    return {
      readIndex: ({ number }) => accept((source) => reads.onReadIndexRequest(source, number)),
      // The reply is signed and identifies its recipient, so it may arrive by any route.
      readIndexReply({ kind, answer: { reader, number, height }, claim }, { source }) {
        const take = reader === options.self ? () => reads.onReadIndexReply(source, number, height) : undefined;
        return refuseIfNotSigner(parts, source, claim.key, kind) ?? { claims: [claim], take };
      },
    };
  },
  bounds: {
    reads: { size: (parts) => parts.reads.waiting, max: READS_MAX },
    readQuestions: { size: (parts) => parts.reads.quorumQuestions, max: READ_TIMEOUT_MS / QUORUM_READ_OVERLAP_MS + 1 },
    readAskers: { size: (parts) => parts.reads.askers, max: READ_REQUESTERS_MAX },
  },
};
