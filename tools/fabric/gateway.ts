/** A clerk's client, which uses the gateway of the organisation's own peer. */
import { createPrivateKey, type KeyObject, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import grpc from "@grpc/grpc-js";
import {
  CommitError,
  connect,
  EndorseError,
  GatewayError,
  hash,
  type Network,
  StatusCode,
  type SubmitError,
} from "@hyperledger/fabric-gateway";
import protos from "@hyperledger/fabric-protos";
import { pollUntilDefined } from "../bench/comparison/serverProcesses.ts";
import { type LedgerMember, TIMEOUT_MS } from "../bench/ledgers/ledger.ts";
import type { Organisation } from "./configuration.ts";

const P256_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;
/** A longer pause between attempts to connect would be measured as the peer's time for a restart. */
const RECONNECT_MS = 25;
/** Time for which the ledger is asked for a transaction whose outcome is unknown, ms. */
const LOOKUP_MS = 30_000;

export function connectClerk(org: Organisation): Pick<LedgerMember, "submit" | "query"> {
  const network = connectGateway(org);
  const bank = network.getContract("bank");
  return {
    submit: (name, input) =>
      bank.submitTransaction(name, JSON.stringify(input)).then(
        () => undefined,
        (error: Error) => findOutcome(error, network),
      ),
    async query(name, input) {
      const request = { arguments: [JSON.stringify(input)], endorsingOrganizations: [org.id] };
      return JSON.parse(Buffer.from(await bank.evaluate(name, request)).toString());
    },
  };
}

function connectGateway(org: Organisation): Network {
  const credentials = grpc.credentials.createSsl(readFileSync(`${org.peer}/tls/ca.crt`));
  const client = new grpc.Client(org.address("peer"), credentials, {
    "grpc.ssl_target_name_override": `node.${org.id}`,
    "grpc.initial_reconnect_backoff_ms": RECONNECT_MS,
    "grpc.max_reconnect_backoff_ms": RECONNECT_MS,
  });
  const user = org.user("User1");
  const key = createPrivateKey(readFileSync(`${user}/keystore/priv_sk`));
  return connect({
    client,
    identity: { mspId: org.id, credentials: readFileSync(`${user}/signcerts/User1@${org.id}-cert.pem`) },
    signer: async (message) => signNatively(message, key),
    hash: hash.none,
    // Only the wait for a commit needs a deadline, because the peer bounds all other calls.
    commitStatusOptions: () => ({ deadline: Date.now() + TIMEOUT_MS }),
  }).getNetwork("bank");
}

/** The gateway's own signer computes in JavaScript, which would take CPU from the servers. Fabric accepts only a low s. */
function signNatively(message: Uint8Array, key: KeyObject): Uint8Array {
  for (;;) {
    const der = sign("sha256", message, key);
    if (BigInt(`0x${der.toString("hex", 6 + der.readUInt8(3))}`) <= P256_ORDER / 2n) return der;
  }
}

/** Tells whether a call that threw was a conflict, or was committed all the same. Rejects if it was neither. */
async function findOutcome(error: Error, network: Network): Promise<"conflict" | undefined> {
  const code = await findValidationCode(error, network);
  if (code === StatusCode.VALID) return undefined;
  if (code === StatusCode.MVCC_READ_CONFLICT) return "conflict";
  const text = [error, ...(error instanceof GatewayError ? error.details : [])]
    .map(({ message }) => message)
    .join("; ");
  // The endorsers have read different versions of a key.
  if (error instanceof EndorseError && text.includes("Payloads do not match")) return "conflict";
  throw new Error(text);
}

async function findValidationCode(error: Error, network: Network): Promise<number | undefined> {
  if (error instanceof CommitError) return error.code;
  if (error.name !== "SubmitError" && error.name !== "CommitStatusError") return undefined;
  const { transactionId } = error as SubmitError;
  const lookUp = (): Promise<Uint8Array> =>
    network.getContract("qscc").evaluateTransaction("GetTransactionByID", "bank", transactionId);
  const found = await pollUntilDefined("a transaction", LOOKUP_MS, lookUp, () => sleep(100)).catch(() => undefined);
  return found && protos.peer.ProcessedTransaction.deserializeBinary(found).getValidationcode();
}
