/**
 * Fetches the genesis code for a node that lacks it. Block 0 depends on that code, so there is no replica yet: the node
 * connects to peers only to fetch the file (docs/design/network.md, "Code").
 */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Application } from "../../../chain/execution/application.ts";
import { ForkDatabase } from "../../../chain/forkDatabase.ts";
import { makeGenesisBlock } from "../../../chain/genesisBlock.ts";
import { isMember, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { getSupportedVersions } from "../../../chain/versions.ts";
import { CodeExchange } from "../../../consensus/gossip/codeExchange.ts";
import { GOSSIP_TICK_MS } from "../../../consensus/gossip/host.ts";
import { decodeFeatureFrame, findFrameFeature } from "../../../consensus/replica/protocols.ts";
import { MemberAdmission } from "../../../consensus/membership/memberAdmission.ts";
import { LinkLayer } from "../../../net/link/linkLayer.ts";
import type { Init } from "../../../net/link/types.ts";
import { decodePackedFile } from "../../runtime/loading/packedFile.ts";
import { getCodePath, findFetchableGenesisCode, findCode, writeCode } from "../../directory/codeFiles.ts";
import { formatInstallAdvice } from "../../directory/installAdvice.ts";
import { awaitsGenesisCode, createDeferredChainDb } from "../../directory/nodeDirectory.ts";
import { openInstalledCode } from "../../directory/findApplication.ts";
import { toGenesis } from "../../directory/genesisFile.ts";
import { BANNED_PEERS, OperatorBlocklist } from "../../directory/operatorBlocklist.ts";
import { computeGenesisFrontier } from "../../storage/chain/storedBlocks.ts";
import { verifySignature } from "../../system/signatureThreadPool.ts";
import { describeRefusedLink, toRefusedLink } from "../health/refusedLinkAdvice.ts";
import { StartError, type StartOptions } from "../startTypes.ts";
import { toVersionFeatures, PROTOCOL_VERSION } from "../version.ts";

const CODE_FETCH_FEATURE = "code/1";

/**
 * Fetches the genesis code if it is missing, and completes a directory that was created without it. Rejects like
 * `startNode`.
 */
export async function obtainGenesisCode(options: StartOptions): Promise<void> {
  const { dir, genesis, config } = options;
  const code = findFetchableGenesisCode(genesis);
  if (code === undefined) return;
  const { name, version } = genesis.application;
  const first = () => openInstalledCode(name, config.applicationModule, dir).loadByHash(code, version);
  const isHere = (): boolean => existsSync(getCodePath(dir, "installed", code)) || findCode(dir, code) !== undefined;
  if (!isHere() && !first().ok) await fetchCode(options, code, isHere);
  if (!awaitsGenesisCode(dir)) return;
  const application = first();
  if (!application.ok && !existsSync(getCodePath(dir, "installed", code))) {
    const why = "the chain began with trusted code, which executes its first blocks and needs your consent";
    const where = `The node has fetched it to ${getCodePath(dir, "received", code)}`;
    throw new StartError("UNKNOWN_APPLICATION", `${why}. ${where}. ${formatInstallAdvice(dir, code)}`);
  }
  const completed = createDeferredChainDb(options, application);
  if (!completed.ok) throw new StartError("UNKNOWN_APPLICATION", completed.error.messages.join("\n"));
}

/** Resolves when a peer has sent the file, or the operator has installed it. */
async function fetchCode(options: StartOptions, code: string, isHere: () => boolean): Promise<void> {
  const { dir, genesis, config, key, log, onProgress } = options;
  log.write("info", "application", "fetches the code that the genesis names from its peers", { code });
  const arrived = Promise.withResolvers<Uint8Array>();
  const exchange = new CodeExchange({
    now: () => performance.now(),
    send: (to, { lane, frame }) => void layer.send(to, lane, [frame]),
    reportFault: (peer, _, detail) => layer.close(peer, "misbehaviour", detail),
    store: { has: () => false, read: () => undefined, isReferenced: () => false },
    listReferencedCodeHashes: () => [code],
    storeCode: (_, file) => arrived.resolve(new Uint8Array(file)),
  });
  const admission = createGenesisPeerAdmission(options);
  const init = buildInitMessage(options);
  await using layer: LinkLayer = await LinkLayer.start(
    {
      privateKeySeed: key.seed,
      listen: config.p2p.listen,
      proxy: config.p2p.proxy,
      getInit: () => init,
      maxPeers: config.p2p.maxPeers,
      gate: admission,
      off: OperatorBlocklist.open(BANNED_PEERS, dir).ids,
      log: log.layer("net"),
    },
    {
      onLinkUp: (peer, { features }) => {
        if (features.includes(CODE_FETCH_FEATURE)) exchange.onPeerUp(peer);
      },
      onLinkDown: (peer) => exchange.onPeerDown(peer),
      onMessage: (from, lane, frame) => {
        const message =
          findFrameFeature(lane, frame) === CODE_FETCH_FEATURE
            ? decodeFeatureFrame(CODE_FETCH_FEATURE, frame)
            : undefined;
        if (message?.kind === "codeRequest") exchange.onRequest(from, message);
        else if (message?.kind === "codeResponse") exchange.onResponse(from, message);
      },
      onDrained: () => undefined,
      onRefused: () => undefined,
    },
  );
  for (const address of config.p2p.peers) layer.setDialTarget(address);
  for (const each of genesis.producers)
    if (each.key !== key.publicKey && each.address !== "") layer.setDialTarget(each.address, each.key);
  while (!isHere()) {
    onProgress?.(
      `fetches the application code ${code.slice(0, 12)} from its peers${describeLinks(layer, options)}`,
      true,
    );
    admission.tick();
    exchange.tick();
    // Redial and accept any key, because all producers may have rotated their keys since the genesis.
    for (const { reason, address } of layer.listConnectFailures())
      if (reason === "otherKey") layer.dialWithAnyKey(address);
    const file = await Promise.race([arrived.promise, sleep(GOSSIP_TICK_MS)]);
    if (file === undefined) continue;
    const packed = decodePackedFile(file);
    if (!packed.ok)
      throw new StartError("UNKNOWN_APPLICATION", `the file of code ${code} is unusable: ${packed.error}`);
    writeCode(dir, packed.value.isIsolated ? "installed" : "received", packed.value);
  }
}

/** Describes the state of the peer links, for the progress message. */
function describeLinks(layer: LinkLayer, { dir, genesis, config, key }: StartOptions): string {
  const links = layer.listPeers().length;
  if (links > 0)
    return `, and is linked with ${links}. If none has the file, supply it: cairn code install ${dir} FILE`;
  const findProducerName = (peer: string): string | undefined =>
    genesis.producers.find((each) => each.key === peer)?.name;
  const refusals = layer.listConnectFailures();
  const refusal = refusals.find(({ reason }) => reason === "notAdmitted") ?? refusals[0];
  if (refusal === undefined) return ", and has no link yet";
  const refused = toRefusedLink(refusal, findProducerName, { key: key.publicKey, name: config.name });
  return `, and has no link: ${describeRefusedLink(refused)}. ${refused.action}`;
}

/**
 * Creates the admission of peers for a node that has only block 0. It needs only the genesis producers, and no state.
 */
function createGenesisPeerAdmission({ genesis: file, key }: StartOptions): MemberAdmission {
  const genesis = toGenesis(file);
  const { block } = makeGenesisBlock(genesis, { initialize: () => undefined } as unknown as Application);
  const sets = makeSingleSet(genesis.configuration);
  const { oldest } = new ForkDatabase({
    block,
    frontier: computeGenesisFrontier(block),
    producerSets: [{ from: 0, sets }],
  });
  const isProducer = (peer: string): boolean => isMember(sets, peer);
  const ledger = { oldest, irreversible: oldest, head: oldest, isProducer, state: { read: () => undefined } };
  return new MemberAdmission({
    genesis,
    self: key.publicKey,
    sign: (digest) => key.sign(digest),
    verify: verifySignature,
    getTime: Date.now,
    replica: { ledger, newestCertificate: undefined },
    findChangeProof: () => undefined,
    kept: [],
    saveAdmissionProofs: () => undefined,
  });
}

function buildInitMessage({ genesis, config }: StartOptions): Init {
  return {
    versionMajor: PROTOCOL_VERSION.major,
    versionMinor: PROTOCOL_VERSION.minor,
    chainId: genesis.chainId,
    features: [...toVersionFeatures(getSupportedVersions(genesis.application)), CODE_FETCH_FEATURE],
    name: config.name,
    role: "follower",
    listenAddresses: [],
    firstHeight: 0,
    irreversibleHeight: 0,
    startNonce: randomBytes(8).toString("hex"),
    startedAt: Date.now(),
  };
}
