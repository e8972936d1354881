/** The process in which `largeStackLoading.ts` loads a program. */
import { buffer } from "node:stream/consumers";
import { deserialize, serialize } from "node:v8";
import { err, ok } from "../../../base/result.ts";
import { createHostFunctions } from "./hostFunctions.ts";
import { DEEP_STACK_FACTOR, type LoadResponse, type LoadRequest } from "./largeStackLoading.ts";
import { createModuleLoader } from "./guestModules.ts";
import { Machine } from "./machine.ts";
import { CHAIN_RESOURCES, FOUNDER_RESOURCES } from "./wasmMetering.ts";
import { Stopped } from "./runtimeErrors.ts";

function load({ isFounding, ...program }: LoadRequest): LoadResponse {
  const host = createHostFunctions({}, () => undefined);
  try {
    return ok(
      Machine.load(
        createModuleLoader(program),
        host,
        isFounding ? FOUNDER_RESOURCES : CHAIN_RESOURCES,
        DEEP_STACK_FACTOR,
      ).image,
    );
  } catch (error) {
    if (!(error instanceof Stopped)) throw error;
    return err({ code: error.code, message: error.message });
  }
}

void buffer(process.stdin).then((input) => process.stdout.write(serialize(load(deserialize(input) as LoadRequest))));
