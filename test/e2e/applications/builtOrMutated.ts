/**
 * Commands and nodes in this process, for tests that mutations name. They come from the build, which loads faster. A
 * mutant has no build, so there they come from its sources.
 */
import { existsSync } from "node:fs";
import { answerOf as answerOfMain } from "../../fixtures/commandLine.ts";
import { type NodeLibrary, startNodeOf } from "./startedNode.ts";

const isBuilt = existsSync(new URL("../../../dist/src", import.meta.url));
const load = (path: string) => import(isBuilt ? `../../../dist/src/${path}.js` : `../../../src/${path}.ts`);
const { main } = await load("cli/main");
export const library: NodeLibrary = { ...(await load("index")), ...(await load("directory/nodeDirectory")) };

export const answerOf = (args: readonly string[], dir: string) => answerOfMain(args, dir, {}, main);
export const start = (dir: string, onProgress?: (doing: string) => void) => startNodeOf(library, dir, onProgress);
