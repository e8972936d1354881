/** Which failures the producers survive under an engine, and whom they would trust. */
import { ENGINE_NAMES, type EngineName } from "../../chain/genesis.ts";
import type { ProducerEntry, ProducerProposal } from "../../chain/producers/producerChange.ts";
import { type Tolerance, toleranceOf } from "../../chain/producers/producerDifference.ts";
import type { CairnClient } from "../client/index.ts";
import { evidenceRoute } from "../api/evidence.ts";
import { call } from "../client/call.ts";
import type { Concern } from "./concern.ts";

/** Engine of a proposal and the failures that its producers survive. */
export interface EngineFacts {
  readonly engine?: EngineName;
  readonly tolerates?: Tolerance;
}

/** The engine that a proposal brings; undefined if the present one stays. */
export function engineOf({ engine }: Pick<ProducerProposal, "engine">): EngineName | undefined {
  return engine === undefined ? undefined : ENGINE_NAMES[engine];
}

export function factsOf({ length }: readonly ProducerEntry[], engine: EngineName | undefined): EngineFacts {
  return engine === undefined ? {} : { engine, tolerates: toleranceOf(length, engine) };
}

export function toleranceText({ length }: readonly ProducerEntry[], engine: EngineName): string {
  const { crashed, lying } = toleranceOf(length, engine);
  const may = crashed === 0 || lying > 0 ? "can crash or be Byzantine" : "can crash, and none can be Byzantine";
  return `under ${engine}, ${crashed || "none"} of ${length} producers ${may}`;
}

/** Checks a set under an engine. @param client is asked for evidence against the producers */
export async function* engineConcerns(
  client: CairnClient,
  producers: readonly ProducerEntry[],
  engine: EngineName,
): AsyncGenerator<Concern> {
  yield { code: "TOLERANCE", engine, producers };
  if (toleranceOf(producers.length, engine).crashed === 0) yield { code: "NO_FAILURE_TOLERATED", engine };
  if (engine === "bft") return;
  const { evidence } = await call(client, evidenceRoute, {});
  const accused = producers.filter(({ key }) => evidence.some(({ producer }) => producer === key));
  if (accused.length > 0) yield { code: "BYZANTINE_TRUSTED", engine, accused };
}
