/** The readers of docs/guides/consortium.md. Its comments say who types a command, and which files are handed over. */
import { copyFileSync, globSync, readFileSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import type { NodeStatus } from "../../../src/client/responseGuards.ts";
import { poll } from "../../../tools/network/processes.ts";
import type { Reader } from "./guide.ts";
import { Terminal } from "./terminal.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const SERVES_WITHIN_MS = 100_000;

/** An organisation has a folder, a shell and a node of its own. */
export class Organisation extends Terminal {
  readonly #url: string;

  /** @param port for peers; HTTP has the next port */
  constructor(name: string, port: number) {
    super({ basePort: port, variables: { ME: name, ADDRESS: `127.0.0.1:${port}`, REGISTRY: "registry" } });
    this.#url = `http://127.0.0.1:${port + 1}`;
  }

  /** Returns undefined while the node does not serve. */
  async status(): Promise<NodeStatus | undefined> {
    const answer = await fetchAsOwner(`${this.#url}/v1/status`).catch(() => undefined);
    return answer?.ok === true ? ((await answer.json()) as NodeStatus) : undefined;
  }

  /** Returns the contents of the files in the folder, by path. */
  files(pattern: string): Map<string, Buffer> {
    const paths = globSync(pattern, { cwd: this.dir }).filter((path) => statSync(join(this.dir, path)).isFile());
    return new Map(paths.map((path) => [path, readFileSync(join(this.dir, path))]));
  }
}

export class Organisations implements Reader {
  /** A command counts once for each organisation that types it, and a hand-over once for each sender and receiver. */
  readonly effort = { commands: 0, handOvers: 0 };
  readonly #all: ReadonlyMap<string, Organisation>;
  #typists: readonly string[] = [];

  constructor(names: readonly string[], basePort: number) {
    this.#all = new Map(names.map((name, i) => [name, new Organisation(name, basePort + 10 * i)]));
  }

  of(name: string): Organisation {
    const organisation = this.#all.get(name);
    if (organisation === undefined) throw new Error(`there is no organisation "${name}"`);
    return organisation;
  }

  /** Each organisation that the last comment has named types the command. */
  async type(line: string): Promise<string> {
    if (line.startsWith("# ")) {
      this.#typists = line.endsWith(":") ? line.slice(2, -1).split(", ") : [];
      if (this.#typists.length === 0) this.#handOver(line.slice(2));
      return "";
    }
    if (this.#typists.length === 0) throw new Error(`no comment says who types ${line}`);
    let said = "";
    for (const name of this.#typists) said += await this.of(name).type(line);
    // A new node fetches the application once it is admitted, and does not answer for a moment while it starts with it.
    const [, admitted] = /^cairn followers admit \S+ (\w+)\.member\.json/.exec(line) ?? [];
    if (admitted !== undefined) await poll(`${admitted} serves`, SERVES_WITHIN_MS, () => this.of(admitted).status());
    this.effort.commands += this.#typists.length;
    return said;
  }

  #handOver(comment: string): void {
    const lists = comment.split(/ sends? | to /).map((list) => list.split(", "));
    const [senders = [], files = [], receivers = []] = lists;
    if (lists.length !== 3) throw new Error(`this comment is neither a list of names nor a hand-over: ${comment}`);
    this.effort.handOvers += senders.length * receivers.length;
    for (const from of senders)
      for (const file of files.map((each) => each.replace("$ME", from)))
        for (const to of receivers) copyFileSync(join(this.of(from).dir, file), join(this.of(to).dir, basename(file)));
  }
}
