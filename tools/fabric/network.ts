/** Starts four organisations, each with a SmartBFT orderer, a peer and a chaincode server, and deploys the bank. */
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pollUntilDefined, ForeignServer } from "../bench/comparison/serverProcesses.ts";
import { type LedgerMember, type Place, TIMEOUT_MS } from "../bench/ledgers/ledger.ts";
import { runProgram } from "../network/processes.ts";
import { type Organisation, writeConfiguration } from "./configuration.ts";
import { connectClerk } from "./gateway.ts";

/** Pause before a command runs again, ms. Without it the commands would take CPU from the servers that start. */
const RETRY_MS = 75;

export async function startFabric(binaries: string, place: Place): Promise<LedgerMember[]> {
  const orgs = writeConfiguration(place);
  const [first] = orgs as [Organisation];
  /** Runs a command as the administrator of an organisation. Paths go into `more`, because they may have spaces. */
  const run = (org: Organisation, line: string, ...more: string[]): Promise<string> => {
    const [program = "", ...words] = line.split(" ");
    const env = { ...makeEnvironment(org), CORE_PEER_MSPCONFIGPATH: org.user("Admin") };
    return runProgram(join(binaries, program), [...words, ...more], { cwd: place.dir, env, withinMs: TIMEOUT_MS });
  };
  await run(first, "cryptogen generate --config keys.yaml --output keys");
  await run(first, "configtxgen -configPath . -profile bank -channelID bank -outputBlock genesis.block");
  const packageId = await packChaincode(place.dir);

  const members = orgs.map((org) => makeMember(binaries, org, packageId));
  const servers = members.flatMap((member) => member.servers);
  await Promise.all(servers.map((server) => server.start()));
  const onError = async (): Promise<void> => {
    await sleep(RETRY_MS);
    for (const server of servers) server.requireRunning();
  };
  const retry: typeof run = (org, line, ...more) =>
    pollUntilDefined(line, TIMEOUT_MS, () => run(org, line, ...more), onError);
  const atAll = (work: (org: Organisation) => Promise<unknown>) => Promise.all(orgs.map(work));

  await atAll((org) => {
    const tls = `${org.orderer}/tls`;
    const keys = [`--ca-file=${tls}/ca.crt`, `--client-cert=${tls}/server.crt`, `--client-key=${tls}/server.key`];
    return retry(org, `osnadmin channel join -c bank -b genesis.block -o ${org.address("admin")}`, ...keys);
  });
  await atAll(async (org) => {
    await retry(org, "peer channel join -b genesis.block");
    await run(org, "peer lifecycle chaincode install bank.tgz");
  });

  // These commands send to one orderer. The first one leads, and any other would hold the request back for 5 s.
  const definition = `-C bank -n bank -v 1 --sequence 1 -o ${first.address("orderer")} --tls`;
  const authority = `--cafile=${first.orderer}/tls/ca.crt`;
  await atAll((org) =>
    run(org, `peer lifecycle chaincode approveformyorg ${definition} --package-id ${packageId}`, authority),
  );
  const peers = orgs.flatMap((org) => [
    `--peerAddresses=${org.address("peer")}`,
    `--tlsRootCertFiles=${org.peer}/tls/ca.crt`,
  ]);
  await retry(first, `peer lifecycle chaincode commit ${definition}`, authority, ...peers);
  return members;
}

/** Writes a package without code, because the chaincode runs as a server of its own. Returns the id of the package. */
async function packChaincode(dir: string): Promise<string> {
  await runProgram("tar", ["czf", "code.tar.gz", "metadata.json"], { cwd: dir });
  await runProgram("tar", ["czf", "bank.tgz", "metadata.json", "code.tar.gz"], { cwd: dir });
  return `bank:${hash("sha256", readFileSync(join(dir, "bank.tgz")))}`;
}

function makeEnvironment(org: Organisation): NodeJS.ProcessEnv {
  // At the default level, a peer logs many lines for each transaction.
  return { FABRIC_CFG_PATH: org.home, FABRIC_LOGGING_SPEC: "error", CORE_CHAINCODE_LOGGING_LEVEL: "error" };
}

function makeMember(binaries: string, org: Organisation, packageId: string) {
  const env = makeEnvironment(org);
  const shim = [
    join(import.meta.dirname, "node_modules", "fabric-shim", "cli.js"),
    "server",
    `--module-path=${join(import.meta.dirname, "chaincode")}`,
    `--chaincode-id=${packageId}`,
    `--chaincode-address=${org.address("chaincode")}`,
  ];
  const chaincode = new ForeignServer(process.execPath, shim, env);
  const orderer = new ForeignServer(join(binaries, "orderer"), [], env);
  const peer = new ForeignServer(join(binaries, "peer"), ["node", "start"], env);
  return {
    ...connectClerk(org),
    servers: [chaincode, orderer, peer],
    stopNode: () => peer.stop("SIGTERM"),
    startNode: () => peer.start(),
  };
}
