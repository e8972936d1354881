/** Asks several nodes at once. */
import { type CairnClient, ClientError } from "../client/index.ts";

/** Timeout of each request, so that an unresponsive node does not delay the checks. */
const REQUEST_TIMEOUT_MS = 3_000;

/** Sends a request to all nodes in parallel, and returns the successful responses. */
export async function queryAllNodes<T>(
  clients: readonly CairnClient[],
  ask: (client: CairnClient, options: { readonly timeoutMs: number }) => Promise<T>,
): Promise<T[]> {
  const asked = clients.map(async (client) => {
    try {
      return [await ask(client, { timeoutMs: REQUEST_TIMEOUT_MS })];
    } catch (error) {
      if (error instanceof ClientError) return [];
      throw error;
    }
  });
  return (await Promise.all(asked)).flat();
}
