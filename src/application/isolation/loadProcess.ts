/** The process in which `deepLoading.ts` loads a program. */
import { buffer } from "node:stream/consumers";
import { deserialize, serialize } from "node:v8";
import { err, ok } from "../../../base/result.ts";
import { hostOf } from "./border.ts";
import { DEEP_FACTOR, type LoadAnswer, type LoadRequest } from "./deepLoading.ts";
import { modulesOf } from "./guestModules.ts";
import { Machine } from "./machine.ts";
import { CHAIN_ROOM, FOUNDER_ROOM } from "./meter.ts";
import { Stopped } from "./stops.ts";

function load({ entry, modules, isFounding }: LoadRequest): LoadAnswer {
  const host = hostOf({}, () => undefined);
  try {
    return ok(Machine.load(modulesOf(entry, modules), host, isFounding ? FOUNDER_ROOM : CHAIN_ROOM, DEEP_FACTOR).image);
  } catch (error) {
    if (!(error instanceof Stopped)) throw error;
    return err({ code: error.code, message: error.message });
  }
}

void buffer(process.stdin).then((input) => process.stdout.write(serialize(load(deserialize(input) as LoadRequest))));
