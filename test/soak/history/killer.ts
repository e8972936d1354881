/** Kills nodes and commands at drawn moments of a step, and counts where the kills fell. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../../base/random.ts";
import type { NodeStatus } from "../../../src/api/node.ts";
import { CAIRN, killOnExit, type NodeProcess, poll } from "../../../tools/network/processes.ts";
import type { SoakOptions } from "../underLoad.ts";
import { request, TIMEOUT_MS } from "./witness.ts";

export interface NodeStep {
  readonly name: string;
  readonly flags?: readonly string[];
  /** Whether the step has begun or is over. The status is empty while the node does not serve. */
  readonly hasBegun: (status: Partial<NodeStatus>) => boolean;
  /** Longest delay from then to the kill. */
  readonly withinMs: number;
  /** Judges by the files and the log of the dead node. */
  readonly wasInterrupted: () => boolean;
}

export class Killer {
  readonly counts: Record<string, number> = {};
  readonly #random: Random;
  readonly #options: SoakOptions;

  constructor(random: Random, options: SoakOptions) {
    this.#random = random;
    this.#options = options;
  }

  /** Starts and kills a node again and again, until the step is over. The node stays down. */
  async killNode(node: NodeProcess, { name, flags, hasBegun, withinMs, wasInterrupted }: NodeStep): Promise<void> {
    for (let kills = 0; kills < this.#options.times; kills++) {
      const started = node.start(flags).catch(() => undefined);
      await poll(name, TIMEOUT_MS, async () => {
        if (!node.running) throw new Error("the node has ended by itself");
        return hasBegun((await request(`${node.url}/v1/status`))?.body ?? {}) || undefined;
      }).catch((error) => Promise.reject(new Error(`${name}: ${error}\n${node.stderr}`)));
      await sleep(this.#random.below(withinMs));
      if ((await node.stop("SIGKILL")) !== "SIGKILL") throw new Error(`${name}: the node has failed:\n${node.stderr}`);
      await started;
      const isInside = wasInterrupted();
      this.#count(isInside ? `kills during ${name}` : "kills just after a step");
      if (!isInside) return;
    }
  }

  /** Kills a command again and again, within a time after it has begun its work. */
  async killCommand(
    name: string,
    words: readonly string[],
    withinMs: number,
    watch: () => () => boolean,
  ): Promise<void> {
    for (let kills = 0; kills < this.#options.times; kills++) {
      const hasBegun = watch();
      const child = spawn(process.execPath, [CAIRN, ...words]);
      killOnExit(child, () => child.kill("SIGKILL"));
      const ended = Promise.all([once(child, "exit"), text(child.stdout), text(child.stderr)]);
      await poll(name, TIMEOUT_MS, async () => child.exitCode !== null || hasBegun() || undefined);
      await Promise.race([ended, sleep(this.#random.below(withinMs))]);
      child.kill("SIGKILL");
      const [[status, signal], out, error] = await ended;
      if (signal === "SIGKILL") this.#count(`kills during ${name}`);
      else if (status !== 0) throw new Error(`${name} has ended with ${status ?? signal}:\n${out}${error}`);
    }
  }

  #count(where: string): void {
    this.counts[where] = (this.counts[where] ?? 0) + 1;
    this.#options.note(`  ${where}: ${this.counts[where]}`);
  }
}
