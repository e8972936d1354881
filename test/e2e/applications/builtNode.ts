/** Starts a node of the built package in this process. Tests that mutations name need `startedNode.ts` instead. */
import { importBuilt } from "../../fixtures/builtPackage.ts";
import { type NodeLibrary, startNodeOf } from "./startedNode.ts";

const built: NodeLibrary = Object.assign(
  {},
  ...(await Promise.all(["index", "directory/nodeDirectory"].map(importBuilt))),
);

export function start(dir: string, environment: Record<string, string> = {}) {
  return startNodeOf(built, dir, undefined, environment);
}
