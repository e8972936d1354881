/** Finds the present state of the approval requests that transactions belong to. */
import { getProducerSetVersions, getSetsAt } from "../../../chain/producers/producerSets.ts";
import { getVersionsInForce } from "../../../chain/producers/producerChange.ts";
import {
  listRequestIds,
  parseRequestState,
  type RequestState,
  requestStepsOf,
} from "../../application/approvalRequestSteps.ts";
import { fetchRequestRecord, type RunQuery } from "../../client/approvalRequestHistory.ts";
import { toGenesis } from "../../directory/genesisFile.ts";
import { runQuery } from "../../node/queries/readOnlyCall.ts";
import type { ChainDirectory } from "../chainDirectory.ts";

/** The states of requests by their ids. It lacks a request of which the source has no record. */
export type RequestStates = Readonly<Record<string, RequestState>>;

interface ShownTransaction {
  readonly receipt?: unknown;
  readonly transaction?: { readonly operations?: readonly unknown[] | undefined } | undefined;
}

/** Lists the requests of a transaction that it has not ended itself. */
export function listOpenRequestIds({ receipt, transaction }: ShownTransaction): string[] {
  const ended = new Set(
    requestStepsOf(receipt).flatMap(({ status, request }) => (status === "waiting" ? [] : request)),
  );
  return listRequestIds(receipt, transaction?.operations).filter((request) => !ended.has(request));
}

export async function fetchRequestStates(
  requests: readonly string[],
  query: RunQuery,
  hasNoRecords: (error: unknown) => boolean,
): Promise<RequestStates> {
  const states: Record<string, RequestState> = {};
  for (const request of new Set(requests)) {
    const state = parseRequestState(await fetchRequestRecord(request, query, hasNoRecords));
    if (state !== undefined) states[request] = state;
  }
  return states;
}

/** Reads requests as of a directory's newest irreversible block, because the directory may be an old copy. */
export async function readRequestStates(chain: ChainDirectory, requests: readonly string[]): Promise<RequestStates> {
  if (requests.length === 0) return {};
  chain.pinState();
  try {
    const { height, time } = chain.readForkTree().irreversible.block.header;
    const state = chain.readStateAfter(height);
    if (!state.ok) return {};
    const { versions } = toGenesis(chain.genesis);
    const getSets = (at: number) => getSetsAt(chain.producerSets(), at);
    const { application: version, rules } = getVersionsInForce(getSets(height), versions, state.value);
    const applicationHeight = height + (chain.genesis.continues?.applicationHeight ?? 0);
    const context = { height: applicationHeight, time, now: time, version, rules };
    const nextRules = getProducerSetVersions(getSets(height + 1), versions).rules;
    const query: RunQuery = async (name, input) => {
      const answer = runQuery(chain.application, state.value, { query: { name, input }, context, nextRules });
      if (!answer.ok) throw new Error(answer.error.message);
      return answer.value;
    };
    return await fetchRequestStates(requests, query, () => true);
  } finally {
    chain.unpinState();
  }
}
