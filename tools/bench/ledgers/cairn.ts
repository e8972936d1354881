/** The bank application on a consortium of a Cairn checkout. Clients use HTTPS and a token. */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import tls from "node:tls";
import type { NodeKey } from "../../../src/directory/keys.ts";
import { Consortium, readAdminKey, readKey } from "../../consortium/consortium.ts";
import { type NodeProcess, runProgram } from "../../network/processes.ts";
import { type Client, COMMAND, importClientLibrary } from "../comparison/checkouts.ts";
import { type LedgerMember, ORGANISATIONS, type StartLedger, TIMEOUT_MS } from "./ledger.ts";

/** Source of the bank application. tools/fabric/chaincode/bank.cjs implements the same bank for Fabric, without `pay`. */
const BANK = `
import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { application, collection, fail } from "cairn-ledger/application";
import { z } from "zod";

const name = z.string().min(1).max(64);
const amount = z.number().int().positive();
const transfer = z.object({ from: name, to: name, amount });
const clerk = allow("clerk");
const clerkAndAdmin = approvedBy([{ role: "clerk" }, { role: "admin" }]);

function move({ from, to, amount }, { balances }) {
  const source = balances.get(from) ?? fail("NO_BALANCE", from);
  const target = balances.get(to) ?? fail("NO_BALANCE", to);
  if (from === to || source < amount) fail("REFUSED", from);
  balances.set(from, source - amount);
  balances.set(to, target + amount);
}

export default application("bank", { balances: collection<number>() })
  .strict()
  .idempotencyKeys()
  .use(accounts({ roles: ["clerk"], inbox: true }))
  .operation("open", z.object({ ids: z.array(name), amount }), clerk, ({ ids, amount }, { balances }) => {
    for (const id of ids) balances.set(id, amount);
  })
  .operation("transfer", transfer, clerk, move)
  .operation("pay", transfer.extend({ reference: name }), clerkAndAdmin, move)
  .query("balance", z.object({ id: name, nonce: z.number() }), ({ id }, { balances }) => balances.get(id) ?? null)
  .query("page", z.object({ after: z.string() }), ({ after }, { balances }) => [
    ...balances.entries({ after, limit: 2000 }),
  ]);
`;

type Call<Answer = unknown> = (
  input: object,
  options: { readonly timeoutMs: number; readonly idempotencyKey?: string },
) => Promise<Answer>;

interface BankClient {
  readonly submit: Record<"addAccount" | "open" | "transfer" | "approve", Call> & {
    readonly pay: Call<{ readonly result: { readonly request: string } }>;
  };
  readonly query: Record<"balance" | "page", Call>;
}

export async function prepareCairn(checkout: string, isTrusted: boolean): Promise<StartLedger> {
  const client = await importClientLibrary(checkout);
  return async (place) => {
    const token = await configureTlsAndToken(place.dir);
    const options = { producers: ORGANISATIONS.length, followers: 0, checkout, source: BANK, isTrusted };
    const { nodes } = await Consortium.bootstrap({ ...place, ...options });
    // Starts the nodes through the project's symlink, so that all checkouts start alike. `NodeProcess` would otherwise
    // treat the current build specially.
    const command = join(place.dir, "node_modules", "cairn-ledger", COMMAND);
    await Promise.all(nodes.map((node) => node.start([], command)));
    return Promise.all(nodes.map((node) => connectClerkClient(client, node, command, token)));
  };
}

/**
 * Creates a TLS certificate that this process trusts, and sets the nodes' environment variables. Returns the API token.
 */
async function configureTlsAndToken(dir: string): Promise<string> {
  const key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key";
  const names = "-subj /CN=bank -addext subjectAltName=IP:127.0.0.1";
  await runProgram("openssl", `req -x509 ${key} ${names} -out tls.crt`.split(" "), { cwd: dir });
  tls.setDefaultCACertificates([readFileSync(join(dir, "tls.crt"), "utf8")]);
  const token = randomUUID();
  Object.assign(process.env, {
    CAIRN_HTTP_CERTIFICATE: join(dir, "tls.crt"),
    CAIRN_HTTP_CERTIFICATE_KEY: join(dir, "tls.key"),
    CAIRN_HTTP_TOKEN: token,
    CAIRN_HTTP_READ_WITHOUT_TOKEN: "false",
    // Disable snapshots: they are taken on a timer, so they would distort only some of the repetitions.
    CAIRN_STORAGE_SNAPSHOT_SECONDS: "0",
  });
  return token;
}

async function connectClerkClient(
  { CairnClient }: Client,
  node: NodeProcess,
  command: string,
  token: string,
): Promise<LedgerMember> {
  const client = new CairnClient(node.url.replace("http:", "https:"), { token, onStale: () => undefined });
  const signAs = (signer: NodeKey) => client.for("bank", { signer }) as unknown as BankClient;
  const keyFile = join(node.node.dir, "..", "clerk.key");
  await runProgram(process.execPath, [command, "keys", "generate", keyFile]);
  const key = readKey(keyFile);
  const [admin, clerk] = [signAs(readAdminKey(node.node.dir)), signAs(key)];
  const options = { timeoutMs: TIMEOUT_MS };
  // The other administrator adds the clerk, so that the clerk and `admin` count as two approvals.
  await signAs(readAdminKey(node.node.dir, "bob")).submit.addAccount(
    { name: "clerk", roles: ["clerk"], key: key.publicKey },
    options,
  );
  return {
    servers: [node],
    submit: async (name, input) => {
      await clerk.submit[name](input, options);
    },
    query: (name, input) => clerk.query[name](input, options),
    keyedCalls: {
      transfer: (input, idempotencyKey) => clerk.submit.transfer(input, { ...options, idempotencyKey }),
      transferWithApproval: async (input, idempotencyKey) => {
        const keyed = { ...options, idempotencyKey };
        // The reference tells equal transfers apart, of which only one could wait at a time.
        const { result } = await clerk.submit.pay({ ...input, reference: idempotencyKey }, keyed);
        await admin.submit.approve({ request: result.request }, keyed);
      },
    },
    stopNode: () => node.stop("SIGTERM"),
    startNode: () => node.start([], command),
  };
}
