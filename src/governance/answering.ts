/** Asks several nodes at once. */
import { type CairnClient, ClientError } from "../client/index.ts";

/** Time for one answer. A silent node must not hold up the checks. */
const ANSWER_MS = 3_000;

/** The answers of the nodes. A node that does not answer is left out. */
export async function answersOf<T>(
  clients: readonly CairnClient[],
  ask: (client: CairnClient, options: { readonly timeoutMs: number }) => Promise<T>,
): Promise<T[]> {
  const asked = clients.map(async (client) => {
    try {
      return [await ask(client, { timeoutMs: ANSWER_MS })];
    } catch (error) {
      if (error instanceof ClientError) return [];
      throw error;
    }
  });
  return (await Promise.all(asked)).flat();
}
