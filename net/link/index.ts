/** Public interface of the link layer. */

export { LinkError } from "./error.ts";
export { LinkLayer } from "./linkLayer.ts";
export { DEFAULT_LIMITS } from "./limits.ts";
export * from "../types.ts";
export * from "./types.ts";
