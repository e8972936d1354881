/** The global `structuredClone` for isolated code. */
import { deserialize, serialize } from "@ungap/structured-clone";
import { defineGlobals } from "../host.ts";

function structuredClone(value: unknown): unknown {
  try {
    return deserialize(serialize(value));
  } catch (error) {
    throw error instanceof TypeError ? Object.assign(error, { name: "DataCloneError" }) : error;
  }
}

defineGlobals({ structuredClone });
