/** Certificates of changes of the producers, with signatures that nobody checks. */
import { type Header, headerMessage } from "../../../chain/block/header.ts";
import type { EngineName } from "../../../chain/genesis.ts";
import type { Configuration } from "../../../chain/producers/configuration.ts";
import { makeJointSets, type ProducerSets, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { encodeQuorumCertificate } from "../../../consensus/bft/certificates.ts";
import { certificateMessage } from "../../../consensus/certificate.ts";
import type { StoredProof } from "../../../consensus/sync/catchUpProof.ts";
import { fakeSignature, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const FIRST_HEADER = naiveGenesis(testGenesis()).block.header;

/** Selects the producers that sign. */
type Signers = (key: string) => boolean;

export function certificateOf(
  engine: EngineName,
  named: Pick<Header, "height" | "configuration"> & Partial<Header>,
  { members }: ProducerSets,
  signs: Signers = () => true,
  commit = true,
): Uint8Array {
  const header = headerMessage.encode({ ...FIRST_HEADER, view: 1, ...named });
  const signers = members.filter(signs);
  if (engine === "bft") {
    const signatures = signers.map((key) => ({ signer: members.indexOf(key), signature: fakeSignature(key) }));
    return encodeQuorumCertificate(commit, header, signatures);
  }
  const acks = signers.map((signer) => ({ signer, position: 0, signature: fakeSignature(signer) }));
  return certificateMessage.encode({ view: 1, path: [header], acks });
}

/** Proof of a change from one set to another: a block that both sets certify. */
export function change(
  engine: EngineName,
  height: number,
  from: Configuration,
  to: Configuration,
  signs?: Signers,
): StoredProof {
  const joint = makeJointSets(from, to, height - 1);
  const certificate = certificateOf(engine, { height, configuration: joint.hash }, joint, signs);
  return { height, certificate, producers: to };
}

export function plain(engine: EngineName, height: number, set: Configuration, signs?: Signers): StoredProof {
  const certificate = certificateOf(engine, { height, configuration: set.hash }, makeSingleSet(set), signs);
  return { height, certificate, producers: undefined };
}
