/**
 * A back end of the soak `payments`: payerProgram.ts NODE_DIR URL... It reads numbers of orders as JSON, pays them all at once
 * with the client's default options, and prints a line of JSON for each.
 */
import { json } from "node:stream/consumers";
import { CairnClient, type ClientError } from "../../../src/client/index.ts";
import { readAdminKey } from "../../../tools/consortium/consortium.ts";

const [dir, ...urls] = process.argv.slice(2);
const app = new CairnClient(urls, { onStale: () => undefined }).for("payments", { signer: readAdminKey(dir) });

async function pay(order: number): Promise<void> {
  const report = await app.submit.pay({ order }, { idempotencyKey: `order ${order}` }).then(
    ({ id, result }) => ({ order, id, result }),
    ({ code, message }: ClientError) => ({ order, error: `${code}: ${message}` }),
  );
  console.log(JSON.stringify(report));
}

await Promise.all(((await json(process.stdin)) as number[]).map(pay));
