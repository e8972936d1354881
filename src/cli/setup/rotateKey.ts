/**
 * `cairn keys rotate DIR`. A running producer gets its next key beside the present one, proposes the change, and votes until the
 * others have approved it. A stopped node gets a new key at once, as it must after a theft. To the others it is another node from
 * then on, so a producer follows until a proposal has put it in the place of its old key.
 */
import { linkSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ProducerEntry } from "../../../chain/producers/producerChange.ts";
import { isMember, quorumSize } from "../../../chain/producers/producerSets.ts";
import { NEWCOMER_RULES } from "../../../chain/versions.ts";
import { NODE_FILES } from "../../directory/directory.ts";
import { generateNodeKey, type NodeKey, readNodeKey, writeNodeKey } from "../../directory/keys.ts";
import { formerKeyFile, makeNextKey, readOtherKey, retireKey, type StoredOtherKey } from "../../directory/otherKey.ts";
import { forgetRestoredKey } from "../../directory/restoredNode.ts";
import { ChainDirectory } from "../../inspect/chainDirectory.ts";
import { acquireLock, type Lock } from "../../storage/lock.ts";
import { StorageError } from "../../storage/types.ts";
import { whyNotWritten } from "../../system/systemError.ts";
import { type ClientFlags, urlsOf } from "../client.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { ask } from "../producers/checks.ts";
import { lifetimeOf } from "../producers/draft.ts";
import { askingOwnNode } from "../producers/ownNode.ts";
import { producersProposeCommand } from "../producers/propose.ts";
import { print, printResult } from "../terminal.ts";

interface RotateFlags extends ClientFlags {
  readonly force?: boolean;
  readonly expires?: string;
  readonly out?: string;
}

export async function keysRotateCommand(dir: string, flags: RotateFlags): Promise<ExitStatus> {
  const own = orThrow(readNodeKey(join(dir, NODE_FILES.key)));
  const lock = lockUnlessRunning(dir);
  return lock === undefined ? proposeNextKey(dir, own, flags) : replaceKey(dir, own, lock, flags);
}

async function proposeNextKey(dir: string, own: NodeKey, { force, ...given }: RotateFlags): Promise<ExitStatus> {
  const stopIt = `To give the node a new key at once, stop it and run this command again`;
  if (force) throw new CliError(EXIT.usage, `--force is for a stopped node, and a node runs in ${dir}`);
  lifetimeOf(given);
  const flags = await askingOwnNode([dir], given);
  const { status, now } = await ask(flags);
  if (status.node.key !== own.publicKey)
    throw new CliError(
      EXIT.usage,
      `${urlsOf(flags).join()} is not the node that runs in ${dir}; name that node with --url`,
    );
  const entry = now.producers.find(({ key }) => key === own.publicKey);
  if (entry === undefined) throw new CliError(EXIT.unreachable, `${dir} is in use by a follower. ${stopIt}`);
  if ((now.versions?.rules ?? 1) < NEWCOMER_RULES) {
    const why = `a running producer can rotate its key from version ${NEWCOMER_RULES} of the rules on`;
    throw new CliError(EXIT.no, `${why}. Upgrade the chain first: cairn producers propose ${dir} --upgrade\n${stopIt}`);
  }
  const other = orThrow(readOtherKey(dir, own));
  const isApproved = now.waiting?.producers.some(({ key }) => key === other?.key.publicKey) === true;
  if (other?.role === "former" || isApproved)
    throw new CliError(EXIT.no, "an approved rotation of this key has not ended yet; see cairn producers");
  // The key of a proposal that was withdrawn or has expired is used again.
  const next = other?.key ?? orThrow(makeNextKey(dir));
  if (!flags.json) {
    print(`new key  ${next.publicKey}`);
    print("The node votes with its current key until the change is approved, and then switches automatically.\n");
  }
  const replace = [`${own.publicKey}=${next.publicKey},${entry.name},${entry.address}`];
  return producersProposeCommand([dir], { ...flags, replace });
}

function replaceKey(dir: string, own: NodeKey, lock: Lock, flags: RotateFlags): ExitStatus {
  const [file, old] = [join(dir, NODE_FILES.key), own.publicKey];
  try {
    const other = orThrow(readOtherKey(dir, own));
    const producer = producerOf(dir, old, other, flags.force === true);
    const former = formerKeyFile(dir, own);
    const next = generateNodeKey();
    const unfinished = `${file}.new`;
    rmSync(unfinished, { force: true });
    orThrow(writeNodeKey(unfinished, next));
    try {
      if (other !== undefined) retireKey(dir, other); // a thief may have it, too
      linkSync(file, former); // both keys are there at every moment
      renameSync(unfinished, file);
      forgetRestoredKey(dir);
    } catch (error) {
      throw new CliError(EXIT.unreachable, whyNotWritten(former, error));
    }
    const change = producer && `${old.slice(0, 12)}=${next.publicKey},${producer.name},${producer.address}`;
    return printResult(flags, { key: next.publicKey, former: old, formerFile: former, replace: change }, () =>
      [
        next.publicKey,
        `the old key is in ${former}`,
        ...(change === undefined
          ? []
          : [
              `start the node; it follows until the producers have changed. Then, with the directory of another producer:`,
              `  cairn producers propose DIR --replace ${change}`,
              `On a private chain, that producer first admits the new key: cairn followers admit DIR ${next.publicKey}`,
              `Delete the old key when all producers are active`,
            ]),
      ].join("\n"),
    );
  } finally {
    lock.release();
  }
}

function lockUnlessRunning(dir: string): Lock | undefined {
  try {
    return acquireLock(dir);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    if (error.code === "LOCKED") return undefined;
    throw new CliError(EXIT.unreachable, error.message);
  }
}

/**
 * The entry of the producer with this key; undefined: it is none. Throws CliError 1 if the others could not commit the
 * change, since they are too few without it.
 */
function producerOf(
  dir: string,
  key: string,
  other: StoredOtherKey | undefined,
  isForced: boolean,
): ProducerEntry | undefined {
  const directory = ChainDirectory.open(dir);
  try {
    const found = directory.producers().find((each) => each.key === key);
    const sets = directory.nextSets();
    const { current } = sets;
    if (other?.role === "next" && isMember(sets, other.key.publicKey) && !isForced)
      throw new CliError(
        EXIT.no,
        "a rotation of this key is in progress: start the node to complete it; or override with --force",
      );
    const needed = quorumSize(directory.genesis.engine, current);
    const others = current.producers.filter((each) => each !== key).length;
    if (found === undefined || isForced || others >= needed) return found;
    const why = `the other ${others} producers are not a quorum without this producer, ${needed} are needed`;
    const remedy =
      "Start the node and run this command again, so that it votes until the change is made; or override with " +
      "--force";
    throw new CliError(EXIT.no, `${why}\n${remedy}`);
  } finally {
    directory.close();
  }
}
