/** A TCP relay between callers and a node, which can lose what they send, or break their connections. */
import { once } from "node:events";
import { mkdirSync, rmSync, symlinkSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { dirname } from "node:path";
import { locateLocalToken } from "../../../src/client/request/localTokenFile.ts";

export const RELAY_FAULTS = ["loses requests", "loses answers", "breaks at requests", "breaks at answers"] as const;

export class Relay {
  fault: (typeof RELAY_FAULTS)[number] | undefined;
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer((caller) => this.#onConnection(caller));
  readonly #port: number;

  private constructor(port: number) {
    this.#port = port;
  }

  static async open(nodeUrl: string): Promise<Relay> {
    const relay = new Relay(Number(new URL(nodeUrl).port));
    await once(relay.#server.listen(0, "127.0.0.1"), "listening");
    // Callers of the relay use the node's local token, which changes at each restart.
    const link = locateLocalToken(new URL(relay.url));
    mkdirSync(dirname(link), { recursive: true, mode: 0o700 });
    rmSync(link, { force: true });
    symlinkSync(locateLocalToken(new URL(nodeUrl)), link);
    relay.#server.once("close", () => rmSync(link, { force: true }));
    return relay;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Ends the fault, and the connections that it may have damaged. */
  mend(): void {
    this.fault = undefined;
    for (const socket of this.#sockets) socket.destroy();
  }

  close(): void {
    this.mend();
    this.#server.close();
  }

  #onConnection(caller: Socket): void {
    const node = connect(this.#port, "127.0.0.1");
    this.#forward(caller, node, "requests");
    this.#forward(node, caller, "answers");
  }

  #forward(from: Socket, to: Socket, what: string): void {
    this.#sockets.add(from.setNoDelay());
    from.on("data", (bytes) => {
      if (this.fault === `breaks at ${what}`) from.destroy();
      else if (this.fault !== `loses ${what}`) to.write(bytes);
    });
    from.on("error", () => undefined);
    from.on("close", () => {
      this.#sockets.delete(from);
      to.end();
    });
  }
}
