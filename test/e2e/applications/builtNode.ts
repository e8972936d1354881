/** Starts a node of the built package in this process. Tests that mutations name need `startedNode.ts` instead. */
import { NetworkProcesses, NodeProcess } from "../../../tools/network/processes.ts";
import { importBuilt } from "../../fixtures/builtPackage.ts";
import { type NodeLibrary, startNodeOf } from "./startedNode.ts";

const built: NodeLibrary = Object.assign(
  {},
  ...(await Promise.all(["index", "directory/nodeDirectory"].map(importBuilt))),
);

export function start(dir: string, environment: Record<string, string> = {}) {
  return startNodeOf(built, dir, undefined, environment);
}

/** A node in this process, for a test that needs neither its flags, its signals nor its output. Its start costs far less. */
export class EmbeddedNode extends NodeProcess {
  #started: Awaited<ReturnType<typeof start>> | undefined;

  override get running(): boolean {
    return this.#started !== undefined;
  }

  override async start(): Promise<void> {
    this.#started = await start(this.node.dir);
  }

  override async stop(): Promise<null> {
    await this.#started?.stop();
    this.#started = undefined;
    return null;
  }
}

/** Returns a network with the same directories, whose nodes run in this process. */
export function embedNodes({ nodes }: NetworkProcesses): NetworkProcesses {
  return new NetworkProcesses(nodes.map(({ node }) => new EmbeddedNode(node)));
}
