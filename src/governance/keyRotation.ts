/**
 * Rotates a node's key. A running producer stores the new key, and votes with the old key until the other producers
 * approve the change. A stopped node switches keys at once, as is needed after a key theft, and then runs as a follower
 * until a proposal replaces its old key in the producer set.
 */
import { linkSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { isMember, computeQuorumSize } from "../../chain/producers/producerSets.ts";
import { NEWCOMER_RULES } from "../../chain/versions.ts";
import type { Producers } from "../client/responseGuards.ts";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { generateReplacementKey, writeNodeKey } from "../directory/keys.ts";
import {
  getFormerKeyPath,
  makeNextKey,
  readRotationKey,
  retireKey,
  type StoredRotationKey,
} from "../directory/rotationKey.ts";
import { removeRestoredKeyMarker } from "../directory/restoredNode.ts";
import { ChainDirectory } from "../inspect/chainDirectory.ts";
import { acquireLock, type Lock } from "../storage/lock.ts";
import { StorageError } from "../storage/types.ts";
import { Failure, unwrapOrFail } from "../system/failure.ts";
import { describeWriteError } from "../system/systemError.ts";
import { readNodeKeyFromDirectory } from "./signer.ts";
import { TEMPORARY_SUFFIX } from "../system/atomicFile.ts";

const STOP_NODE_HINT = "To give the node a new key at once, stop it and run this command again";

export interface ReplacedKey {
  readonly key: string;
  readonly former: string;
  /** Path of the file in which the former key is stored. */
  readonly formerFile: string;
  /** Entry of the former key among the producers; undefined if the node is a follower. */
  readonly producer: ProducerEntry | undefined;
}

/**
 * Replaces the key of a stopped node. Throws a Failure.
 * @param isForced proceed even if the other producers do not form a quorum, or a rotation is in progress
 * @returns undefined if the node is running, in which case nothing has changed
 */
export function replaceKeyIfStopped(dir: string, isForced: boolean): ReplacedKey | undefined {
  const own = readNodeKeyFromDirectory(dir);
  using lock = lockDirUnlessNodeRuns(dir);
  if (lock === undefined) return undefined;
  const other = unwrapOrFail(readRotationKey(dir, own));
  const producer = findReplaceableProducer(dir, own.publicKey, other, isForced);
  const [file, formerFile] = [join(dir, NODE_FILES.key), getFormerKeyPath(dir, own)];
  const next = generateReplacementKey(own);
  const unfinished = file + TEMPORARY_SUFFIX;
  rmSync(unfinished, { force: true });
  unwrapOrFail(writeNodeKey(unfinished, next));
  try {
    if (other !== undefined) retireKey(dir, other); // The second key may have been stolen too.
    linkSync(file, formerFile); // Linking before the rename keeps both keys on disk at all times.
    renameSync(unfinished, file);
    removeRestoredKeyMarker(dir);
  } catch (error) {
    throw new Failure("unavailable", describeWriteError(formerFile, error));
  }
  return { key: next.publicKey, former: own.publicKey, formerFile, producer };
}

/**
 * Stores the next key of a running producer. Throws a Failure.
 * @returns the producer entry to propose as the replacement of the current key
 */
export function prepareNextKey(dir: string, now: Producers): ProducerEntry {
  const own = readNodeKeyFromDirectory(dir);
  const entry = now.producers.find(({ key }) => key === own.publicKey);
  if (entry === undefined) throw new Failure("unavailable", `${dir} is in use by a follower. ${STOP_NODE_HINT}`);
  if (now.versions.rules < NEWCOMER_RULES) {
    const why = `a running producer can rotate its key from version ${NEWCOMER_RULES} of the rules on`;
    throw new Failure(
      "refused",
      `${why}. Upgrade the chain first: cairn producers propose ${dir} --upgrade\n${STOP_NODE_HINT}`,
    );
  }
  const other = unwrapOrFail(readRotationKey(dir, own));
  const isApproved = now.waiting?.producers.some(({ key }) => key === other?.key.publicKey) === true;
  if (other?.role === "former" || isApproved)
    throw new Failure("refused", "an approved rotation of this key has not ended yet; see cairn producers");
  // Reuse the next key of an earlier rotation whose proposal was withdrawn or has expired.
  const next = other?.key ?? unwrapOrFail(makeNextKey(dir, own));
  return { key: next.publicKey, name: entry.name, address: entry.address };
}

function lockDirUnlessNodeRuns(dir: string): Lock | undefined {
  try {
    return acquireLock(dir);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    if (error.code === "LOCKED") return undefined;
    throw new Failure("unavailable", error.message);
  }
}

/**
 * Returns the producer entry for a key; undefined for a follower. Unless forced, throws a Failure if a key rotation is
 * in progress or the other producers do not form a quorum.
 */
function findReplaceableProducer(
  dir: string,
  key: string,
  other: StoredRotationKey | undefined,
  isForced: boolean,
): ProducerEntry | undefined {
  using directory = ChainDirectory.open(dir);
  const found = directory.listProducers().find((each) => each.key === key);
  const sets = directory.getNextProducerSets();
  const { current } = sets;
  if (other?.role === "next" && isMember(sets, other.key.publicKey) && !isForced)
    throw new Failure(
      "refused",
      "a rotation of this key is in progress: start the node to complete it; or override with --force",
    );
  const needed = computeQuorumSize(directory.genesis.engine, current);
  const others = current.producers.filter((each) => each !== key).length;
  if (found === undefined || isForced || others >= needed) return found;
  const why = `the other ${others} producers are not a quorum without this producer, ${needed} are needed`;
  const remedy =
    "Start the node and run this command again, so that it votes until the change is made; or override with " +
    "--force";
  throw new Failure("refused", `${why}\n${remedy}`);
}
