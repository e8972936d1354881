/**
 * Admission control for the peer links of a running node, backed by two files (docs/design/network.md, "Private
 * chains").
 */
import { statSync } from "node:fs";
import { join } from "node:path";
import type { SetsFrom } from "../../chain/producers/producerSets.ts";
import type { FollowerDecision } from "../../consensus/membership/followerList.ts";
import { MemberAdmission } from "../../consensus/membership/memberAdmission.ts";
import type { Replica } from "../../consensus/replica/replica.ts";
import type { SecondKey } from "../../consensus/protocol/options.ts";
import type { BlockLog } from "../../consensus/sync/bestChain.ts";
import type { PeerAdmission, AdmissionSession, AdmissionLink } from "../../net/peerAdmission.ts";
import type { Admission } from "../api/node.ts";
import {
  ADMISSIONS_FILE,
  listAdmissions,
  computeEffectiveDecisions,
  FOLLOWERS_FILE,
  type OwnDecision,
  readAdmissions,
  readFollowerDecisions,
  mergeBackupDecisions,
  writeAdmissions,
} from "../directory/followersFile.ts";
import { toGenesis } from "../directory/genesisFile.ts";
import { verifySignature } from "../system/signatureThreadPool.ts";
import { describeWriteError } from "../system/systemError.ts";
import { type AccessFacts, computePortExposure } from "./health/portExposure.ts";
import type { StartOptions } from "./startTypes.ts";

export class PeerAdmissionService implements PeerAdmission {
  readonly #admission: MemberAdmission;
  readonly #options: StartOptions;
  readonly #history: () => readonly SetsFrom[];
  #inFile: readonly OwnDecision[] = [];
  /**
   * The admissions and revocations from `followers.json` that are in force, and the inputs from which they were
   * computed.
   */
  #decisions: readonly FollowerDecision[] = [];
  #decidedFor: readonly [readonly OwnDecision[], readonly SetsFrom[]] | undefined;
  /** Fingerprint of `followers.json` when it was last read, and the error if the file was unusable. */
  #fileVersion: string | undefined;
  #fileFault: string | undefined;
  /** Encoded admission messages that could not be written to disk. `tick` retries the write. */
  #unwrittenFrames: readonly Uint8Array[] | undefined;

  constructor(
    options: StartOptions,
    replica: Replica,
    blockLog: Pick<BlockLog, "findChangeProof">,
    otherKey: () => SecondKey | undefined,
    history: () => readonly SetsFrom[],
  ) {
    const { dir, genesis, key, log } = options;
    this.#options = options;
    this.#history = history;
    const kept = readAdmissions(dir);
    if (!kept.ok) log.write("warn", "net", `${kept.error}; the admissions are fetched from other nodes again`);
    this.#admission = new MemberAdmission({
      genesis: toGenesis(genesis),
      self: key.publicKey,
      sign: (digest) => key.sign(digest),
      verify: verifySignature,
      getTime: Date.now,
      getRotationKey: otherKey,
      replica,
      findChangeProof: (height) => blockLog.findChangeProof(height),
      kept: kept.ok ? kept.value : [],
      saveAdmissionProofs: (frames) => this.#saveAdmissions(frames),
    });
    this.#readFollowersFile();
    this.#applyFollowerDecisions();
  }

  get isPrivate(): boolean {
    return this.#admission.isPrivate;
  }

  connect(link: AdmissionLink): AdmissionSession {
    return this.#admission.connect(link);
  }

  /**
   * Updates the admissions from the ledger. The node calls this after each step of the replica, before its messages are
   * sent.
   */
  refresh(): void {
    this.#applyFollowerDecisions();
    this.#admission.refresh();
  }

  /** Whether a node may connect as a peer while the chain is private. */
  isAdmitted(key: string): boolean {
    return this.#admission.members.isAdmitted(key);
  }

  findAdmittingProducers(follower: string): readonly string[] {
    return this.#admission.members.findAdmittingProducers(follower);
  }

  listAdmissions(): Admission[] {
    return listAdmissions(this.#admission.members.lists);
  }

  getPortExposure(): AccessFacts {
    return {
      ...computePortExposure(this.#options.config, this.isPrivate),
      followersDiffer: this.#describeFollowersFileMismatch(),
    };
  }

  /** Reloads and applies `followers.json`, retries failed writes, and answers peers. Call it every second. */
  tick(): void {
    if (this.#unwrittenFrames !== undefined) this.#saveAdmissions(this.#unwrittenFrames);
    this.#readFollowersFile();
    this.#applyFollowerDecisions();
    this.#admission.tick();
  }

  /**
   * Describes how `followers.json` differs from the follower admissions signed by this node's key; undefined if they
   * match. A mismatch means that the file is an outdated copy, or that somebody else has the key.
   */
  #describeFollowersFileMismatch(): string | undefined {
    if (this.#fileFault !== undefined) return this.#fileFault;
    const own = this.#admission.members.lists.find(({ producer }) => producer === this.#options.key.publicKey);
    const isInFile = (key: string): boolean => this.#decisions.some((each) => each.key === key && each.admitted);
    const differing = (own?.decisions ?? []).filter(({ key, admitted }) => admitted !== isInFile(key));
    const [first] = differing;
    if (first === undefined) return undefined;
    const more = differing.length > 1 ? `, and ${differing.length - 1} more decisions` : "";
    const decision = `${first.admitted ? "admitted" : "revoked"} ${first.key.slice(0, 12)}`;
    return `the key of this node has ${decision}, but ${FOLLOWERS_FILE} lacks this${more}`;
  }

  #applyFollowerDecisions(): void {
    const [inFile, history] = [this.#inFile, this.#history()];
    if (this.#decidedFor?.[0] === inFile && this.#decidedFor[1] === history) return;
    this.#decidedFor = [inFile, history];
    this.#decisions = computeEffectiveDecisions(inFile, history);
    this.#admission.setFollowerDecisions(
      computeEffectiveDecisions(mergeBackupDecisions(this.#options.dir, inFile), history),
    );
  }

  #readFollowersFile(): void {
    const { dir, log } = this.#options;
    const version = readFileFingerprint(join(dir, FOLLOWERS_FILE));
    if (version === this.#fileVersion && this.#fileFault === undefined) return;
    this.#fileVersion = version;
    const read = readFollowerDecisions(dir);
    this.#fileFault = read.ok ? undefined : read.error;
    if (!read.ok) return;
    this.#inFile = read.value;
    const admitted = read.value.filter((each) => each.admitted).length;
    if (read.value.length > 0) log.write("info", "net", `reads ${FOLLOWERS_FILE}`, { admitted });
  }

  #saveAdmissions(frames: readonly Uint8Array[]): void {
    const { dir, log } = this.#options;
    try {
      writeAdmissions(dir, frames);
      this.#unwrittenFrames = undefined;
    } catch (error) {
      if (this.#unwrittenFrames === undefined)
        log.write("warn", "net", describeWriteError(join(dir, ADMISSIONS_FILE), error));
      this.#unwrittenFrames = frames;
    }
  }
}

/** Returns a fingerprint that changes when a file is written; undefined if the file is missing or inaccessible. */
function readFileFingerprint(file: string): string | undefined {
  try {
    const stats = statSync(file, { throwIfNoEntry: false });
    return stats && `${stats.ino} ${stats.size} ${stats.mtimeMs}`;
  } catch {
    return undefined;
  }
}
