/** Hands open tunnels to libp2p's TCP transport, which has no option for a socket that is connected already. */
import type { Socket } from "node:net";
import type { Transport } from "@libp2p/interface";
import type { Multiaddr } from "@multiformats/multiaddr";

type Connect = (address: Multiaddr, options: unknown) => Promise<Socket>;

export class ProxyTunnels {
  /** Dials whose socket the TCP transport has not requested yet. A direct dial has no tunnel. */
  readonly #waiting = new Set<{ readonly address: string; readonly tunnel: Socket | undefined }>();

  /** Makes the transport connect only within {@link withTunnel}, so that no dial bypasses the proxy. */
  attach(transport: Transport): void {
    const inner = transport as Transport & Record<"_connect", Connect | undefined>;
    const connect = inner["_connect"]?.bind(transport);
    if (connect === undefined) throw new Error("the TCP transport connects in another way than it did");
    inner["_connect"] = async (address, options) => {
      const dial = [...this.#waiting].find((each) => `${address.toString()}/`.startsWith(`${each.address}/`));
      if (dial === undefined || dial.tunnel?.destroyed === true) throw new Error("the dial or its tunnel has ended");
      this.#waiting.delete(dial);
      return dial.tunnel ?? connect(address, options);
    };
  }

  /**
   * Makes a tunnel available to the TCP transport while `dial` runs, and closes the tunnel if libp2p did not use it.
   */
  async withTunnel<T>(address: string, tunnel: Socket | undefined, dial: () => Promise<T>): Promise<T> {
    const waiting = { address, tunnel };
    this.#waiting.add(waiting);
    try {
      return await dial();
    } finally {
      if (this.#waiting.delete(waiting)) tunnel?.destroy();
    }
  }
}
