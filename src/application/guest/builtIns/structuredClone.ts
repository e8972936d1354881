/** `structuredClone`. */
import { deserialize, serialize } from "@ungap/structured-clone";
import { defineGlobals } from "../host.ts";

defineGlobals({ structuredClone: (value: unknown): unknown => deserialize(serialize(value)) });
