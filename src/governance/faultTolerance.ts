/**
 * Computes how many faults a producer set tolerates under a consensus engine, and finds known Byzantine producers that
 * a crash-tolerant engine would trust.
 */
import { ENGINE_NAMES, type EngineName } from "../../chain/genesis.ts";
import type { ProducerEntry, ProducerProposal } from "../../chain/producers/producerChange.ts";
import { type FaultTolerance, computeFaultTolerance } from "../../chain/producers/producerDifference.ts";
import type { CairnClient } from "../client/index.ts";
import { evidenceRoute } from "../api/evidence.ts";
import { callRoute } from "../client/callRoute.ts";
import type { Concern } from "./safetyConcern.ts";

/** A proposal's engine, and the number of faults that its producer set tolerates. */
export interface EngineTolerance {
  readonly engine?: EngineName;
  readonly tolerates?: FaultTolerance;
}

/** Returns the engine that a proposal switches to; undefined if the engine does not change. */
export function getProposedEngine({ engine }: Pick<ProducerProposal, "engine">): EngineName | undefined {
  return engine === undefined ? undefined : ENGINE_NAMES[engine];
}

export function computeEngineFaultTolerance(
  { length }: readonly ProducerEntry[],
  engine: EngineName | undefined,
): EngineTolerance {
  return engine === undefined ? {} : { engine, tolerates: computeFaultTolerance(length, engine) };
}

export function describeFaultTolerance({ length }: readonly ProducerEntry[], engine: EngineName): string {
  const { crashed, lying } = computeFaultTolerance(length, engine);
  const may = crashed === 0 || lying > 0 ? "can crash or be Byzantine" : "can crash, and none can be Byzantine";
  return `under ${engine}, ${crashed || "none"} of ${length} producers ${may}`;
}

/**
 * Checks a producer set's fault tolerance under an engine.
 * @param client queried for evidence against the producers
 */
export async function* findFaultToleranceConcerns(
  client: CairnClient,
  producers: readonly ProducerEntry[],
  engine: EngineName,
): AsyncGenerator<Concern> {
  yield { code: "TOLERANCE", engine, producers };
  if (computeFaultTolerance(producers.length, engine).crashed === 0) yield { code: "NO_FAILURE_TOLERATED", engine };
  if (engine === "bft") return;
  const { evidence } = await callRoute(client, evidenceRoute, {});
  const accused = producers.filter(({ key }) => evidence.some(({ producer }) => producer === key));
  if (accused.length > 0) yield { code: "BYZANTINE_TRUSTED", engine, accused };
}
