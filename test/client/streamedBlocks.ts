/** Blocks and event streams of scripted nodes. */
import { type Handler, json } from "./virtual.ts";

export const idOf = (height: number, branch = "a"): string => height.toString(16).padStart(62, "0") + `${branch}0`;

export function block(height: number, branch = "a", parentBranch = branch): Record<string, unknown> {
  return {
    height,
    id: idOf(height, branch),
    status: "irreversible",
    header: { height, parent: idOf(height - 1, parentBranch), view: 1, producer: "p", time: 1_000 + height },
    signature: "",
    certificate: null,
    transactionCount: 0,
    transactions: [],
    receipts: [],
  };
}

export const event = (of: Record<string, unknown>): string =>
  `id: ${String(of["height"])}\ndata: ${JSON.stringify(of)}\n\n`;
export const events = (from: number, to: number, branch = "a"): string =>
  Array.from({ length: to - from + 1 }, (_, i) => event(block(from + i, branch))).join("");

/** Makes an answer with this text. Then the connection ends, breaks or stays open. */
export function streamed(text: string, end: "ends" | "stays" | "breaks" = "ends"): Response {
  let isSaid = false;
  const body = new ReadableStream<Uint8Array>({
    pull(controller) {
      if (!isSaid) controller.enqueue(new TextEncoder().encode(text));
      else if (end === "ends") controller.close();
      else if (end === "breaks") controller.error(new TypeError("terminated"));
      else return new Promise(() => undefined);
      isSaid = true;
      return undefined;
    },
  });
  return new Response(body, { headers: { "content-type": "text/event-stream" } });
}

/** A node that has blocks up to a height, and streams them from the requested one on. */
export function holds(to: number, end: "ends" | "stays" | "breaks" = "stays", branch = "a"): Handler {
  return ({ query, path }) =>
    path === "/v1/status"
      ? status(to)
      : streamed(`retry: 1000\n\n${events(Number(query.get("from")), to, branch)}`, end);
}

export function status(height: number): Response {
  const reference = { height, id: idOf(height), time: 1_000 + height };
  return json({
    chainId: idOf(0),
    name: "test",
    node: { id: "n", key: "n", name: "n", role: "producer", version: "0" },
    consensus: { engine: "raft", engines: [], view: 1, leader: null, producers: [], status: "leader" },
    head: { ...reference, view: 1 },
    irreversible: reference,
    sync: { state: "synced", target: height, rate: 0 },
    peers: 0,
    mempool: { count: 0, bytes: 0 },
  });
}
