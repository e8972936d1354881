/** Nodes fetch private documents from their holders, and relay the requests of others. */
import { NODES_MAX, RECIPIENTS_MAX } from "../../chain/documents/records.ts";
import { SEARCHES_MAX } from "./documentCopyFinder.ts";
import type { DocumentCoordinator } from "./documentCoordinator.ts";
import { READ_TASKS_MAX } from "./documentStorageManager.ts";
import { OPEN_REQUEST_LIMITS } from "./exchange.ts";
import { TRANSFER_LIMITS } from "./fetcher.ts";
import { DOCUMENT_MESSAGES } from "./messages.ts";
import { type Protocol, accept } from "../protocol/protocol.ts";

export interface DocumentParts {
  readonly documents: DocumentCoordinator;
}

export const DOCUMENTS_PROTOCOL: Protocol<typeof DOCUMENT_MESSAGES, DocumentParts> = {
  messages: DOCUMENT_MESSAGES,
  createHandlers: ({ documents }) => ({
    documentRequest: (request) => accept((from) => documents.exchange.onRequest(from, request)),
    documentAnswer: (answer, { from }) => ({
      ...accept(() => documents.exchange.onAnswer(from, answer)),
      isResponseAwaited: () => documents.exchange.awaitsAnswer(from, answer),
    }),
  }),
  bounds: {
    // This covers the chunk requests of all transfers, and two probes per holder in each search for copies.
    documentQuestions: {
      size: (parts) => parts.documents.exchange.sizes.documentQuestions,
      max: TRANSFER_LIMITS.all * TRANSFER_LIMITS.pieces + 2 * SEARCHES_MAX * RECIPIENTS_MAX * NODES_MAX,
    },
    documentRequests: {
      size: (parts) => parts.documents.exchange.sizes.documentRequests,
      max: ({ peers }) => peers * peers * OPEN_REQUEST_LIMITS.perLink,
    },
    documentTasks: {
      size: (parts) => parts.documents.openTasks,
      max: READ_TASKS_MAX + TRANSFER_LIMITS.all * (TRANSFER_LIMITS.pieces + 1) + 1,
    },
    documentTransfers: { size: (parts) => parts.documents.transfers, max: TRANSFER_LIMITS.all },
  },
};
