/**
 * Writes the least configuration that Fabric needs here, as JSON, which is valid YAML. Every address is on loopback. A
 * peer has no section `vm`, so it never looks for Docker.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ORGANISATIONS, type Place, PORTS_EACH } from "../bench/ledgers/ledger.ts";

/** The leader collects a batch for this time. Fabric's default of 50 ms would delay each lone transaction. */
const BATCH_MS = 10;
const BATCH_TRANSACTIONS = 500;
const HOST = "127.0.0.1";
const SERVICES = ["peer", "callback", "peerOperations", "chaincode", "orderer", "admin", "ordererOperations"] as const;

type Service = (typeof SERVICES)[number];
export type Organisation = ReturnType<typeof placeOrganisation>;

/** Returns the ports, addresses and key folders of one organisation. */
function placeOrganisation({ dir, basePort }: Place, org: number) {
  const port = (service: Service) => basePort + org * PORTS_EACH + SERVICES.indexOf(service);
  const peers = join(dir, `keys/peerOrganizations/org${org}`);
  const orderers = join(dir, `keys/ordererOrganizations/ordering${org}`);
  return {
    id: `org${org}`,
    orderingId: `ordering${org}`,
    home: join(dir, `org${org}`),
    port,
    address: (service: Service) => `${HOST}:${port(service)}`,
    peers,
    orderers,
    peer: `${peers}/peers/node.org${org}`,
    orderer: `${orderers}/orderers/node.ordering${org}`,
    user: (name: string) => `${peers}/users/${name}@org${org}/msp`,
  };
}

function configureChannel(orgs: readonly Organisation[]) {
  const signed = (id: string, role: string) => ({ Type: "Signature", Rule: `OR('${id}.${role}')` });
  const meta = (Rule: string) => ({ Type: "ImplicitMeta", Rule });
  const common = { Readers: meta("ANY Readers"), Writers: meta("ANY Writers"), Admins: meta("MAJORITY Admins") };
  const majority = meta("MAJORITY Endorsement");
  const member = (id: string, keys: string, more: object) => ({
    Name: id,
    ID: id,
    MSPDir: `${keys}/msp`,
    Policies: {
      Readers: signed(id, "member"),
      Writers: signed(id, "member"),
      Admins: signed(id, "admin"),
      Endorsement: signed(id, "peer"),
    },
    ...more,
  });
  return {
    Capabilities: { V3_0: true },
    Policies: common,
    Application: {
      Capabilities: { V2_5: true },
      Policies: { ...common, Endorsement: majority, LifecycleEndorsement: majority },
      Organizations: orgs.map((org) =>
        member(org.id, org.peers, { AnchorPeers: [{ Host: HOST, Port: org.port("peer") }] }),
      ),
    },
    Orderer: {
      OrdererType: "BFT",
      Capabilities: { V2_0: true },
      Policies: { ...common, BlockValidation: meta("ANY Writers") },
      Organizations: orgs.map((org) =>
        member(org.orderingId, org.orderers, { OrdererEndpoints: [org.address("orderer")] }),
      ),
      ConsenterMapping: orgs.map((org, index) => ({
        ID: index + 1,
        Host: HOST,
        Port: org.port("orderer"),
        MSPID: org.orderingId,
        Identity: `${org.orderer}/msp/signcerts/node.${org.orderingId}-cert.pem`,
        ClientTLSCert: `${org.orderer}/tls/server.crt`,
        ServerTLSCert: `${org.orderer}/tls/server.crt`,
      })),
      BatchSize: { MaxMessageCount: BATCH_TRANSACTIONS },
      // Fabric requires all SmartBFT settings as soon as the batch interval is set.
      SmartBFT: {
        RequestBatchMaxInterval: `${BATCH_MS}ms`,
        CollectTimeout: "1s",
        IncomingMessageBufferSize: 200,
        LeaderHeartbeatCount: 10,
        LeaderHeartbeatTimeout: "60s",
        RequestAutoRemoveTimeout: "180s",
        RequestComplainTimeout: "20s",
        RequestForwardTimeout: "5s",
        RequestPoolSize: 100_000,
        ViewChangeResendInterval: "5s",
        ViewChangeTimeout: "20s",
      },
    },
  };
}

function configureOrderer(org: Organisation) {
  const tls = `${org.orderer}/tls`;
  const TLS = {
    Enabled: true,
    Certificate: `${tls}/server.crt`,
    PrivateKey: `${tls}/server.key`,
    RootCAs: [`${tls}/ca.crt`],
  };
  return {
    General: {
      ListenAddress: HOST,
      ListenPort: org.port("orderer"),
      LocalMSPID: org.orderingId,
      LocalMSPDir: `${org.orderer}/msp`,
      TLS,
      Keepalive: { ServerMinInterval: "5s" }, // Otherwise the orderer drops idle gateways for too many pings
    },
    Admin: {
      ListenAddress: org.address("admin"),
      TLS: { ...TLS, ClientAuthRequired: true, ClientRootCAs: TLS.RootCAs },
    },
    Operations: { ListenAddress: org.address("ordererOperations") },
    Metrics: { Provider: "disabled" },
    ChannelParticipation: { Enabled: true, MaxRequestBodySize: 2 ** 20 },
    FileLedger: { Location: `${org.home}/orderer` },
    Consensus: { WALDir: `${org.home}/wal` },
  };
}

function configurePeer(org: Organisation) {
  const address = org.address("peer");
  const tls = (name: string) => ({ file: `${org.peer}/tls/${name}` });
  return {
    peer: {
      id: org.id,
      address,
      listenAddress: address,
      chaincodeListenAddress: org.address("callback"),
      fileSystemPath: `${org.home}/peer`,
      localMspId: org.id,
      mspConfigPath: `${org.peer}/msp`,
      BCCSP: { Default: "SW", SW: { Hash: "SHA2", Security: 256 } },
      tls: { enabled: true, cert: tls("server.crt"), key: tls("server.key"), rootcert: tls("ca.crt") },
      keepalive: { minInterval: "5s" },
      authentication: { timewindow: "15m" },
      gateway: { enabled: true, endorsementTimeout: "30s", broadcastTimeout: "30s" },
      discovery: { enabled: true, authCacheEnabled: true, authCacheMaxSize: 1000, authCachePurgeRetentionRatio: 0.75 },
      // Peers that join at the same moment refuse each other at first, and by default try again after 25 s.
      gossip: {
        bootstrap: address,
        externalEndpoint: address,
        orgLeader: true,
        reconnectInterval: "2s",
        state: { enabled: false },
      },
      deliveryclient: { blockGossipEnabled: false, policy: "cluster" },
      handlers: {
        authFilters: ["DefaultAuth", "ExpirationCheck", "TimeWindowCheck"].map((name) => ({ name })),
        endorsers: { escc: { name: "DefaultEndorsement" } },
        validators: { vscc: { name: "DefaultValidation" } },
      },
    },
    chaincode: {
      externalBuilders: [{ name: "service", path: `${org.home}/builder` }],
      system: { _lifecycle: "enable", cscc: "enable", qscc: "enable" },
      installTimeout: "60s",
      startuptimeout: "60s",
    },
    ledger: {
      state: { stateDatabase: "goleveldb" },
      history: { enableHistoryDatabase: false },
      snapshots: { rootDir: `${org.home}/snapshots` },
    },
    operations: { listenAddress: org.address("peerOperations") },
    metrics: { provider: "disabled" },
  };
}

/** Writes an external builder that only tells the peer where its organisation's chaincode listens. */
function writeBuilder(org: Organisation): void {
  const builder = `${org.home}/builder`;
  write(`${builder}/chaincode/server/connection.json`, { address: org.address("chaincode"), dial_timeout: "30s" });
  for (const [name, line] of Object.entries({
    detect: "true",
    build: "true",
    release: `cp -r "${builder}/chaincode" "$2"`,
  }))
    write(`${builder}/bin/${name}`, `#!/bin/sh\n${line}\n`, 0o755);
}

function write(path: string, content: string | object, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content), { mode });
}

export function writeConfiguration(place: Place): Organisation[] {
  const { dir } = place;
  const orgs = ORGANISATIONS.map((org) => placeOrganisation(place, org));
  const keys = (id: string) => ({
    Name: id,
    Domain: id,
    EnableNodeOUs: true,
    Specs: [{ Hostname: "node", SANS: [HOST] }],
  });
  write(join(dir, "keys.yaml"), {
    OrdererOrgs: orgs.map((org) => keys(org.orderingId)),
    PeerOrgs: orgs.map((org) => ({ ...keys(org.id), Users: { Count: 1 } })),
  });
  write(join(dir, "configtx.yaml"), { Profiles: { bank: configureChannel(orgs) } });
  write(join(dir, "metadata.json"), { type: "ccaas", label: "bank" });
  for (const org of orgs) {
    write(`${org.home}/orderer.yaml`, configureOrderer(org));
    write(`${org.home}/core.yaml`, configurePeer(org));
    writeBuilder(org);
  }
  return orgs;
}
