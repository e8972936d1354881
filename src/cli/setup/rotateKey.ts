/** `cairn keys rotate DIR`: replaces the key of a stopped node, or proposes the next key of a running producer. */
import { findAdmissionsMissingFromFile } from "../../governance/replacedKeyFollowers.ts";
import { prepareNextKey, type ReplacedKey, replaceKeyIfStopped } from "../../governance/keyRotation.ts";
import { listProducersWithGovernanceKeys, readNodeKeyFromDirectory } from "../../governance/signer.ts";
import { formatNameOrKey, toPrintable, shortenId } from "../../system/displayText.ts";
import { resolveUrls, type WithClientFlags } from "../client.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { fetchNodeContext } from "../producers/proposalChecks.ts";
import { resolveUrlAndTokenFlags } from "../producers/localNodeClient.ts";
import { parseLifetimeMs, producersProposeCommand } from "../producers/propose.ts";
import { print, printError, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

type RotateFlags = WithClientFlags<Flags["keysRotate"]>;

export async function keysRotateCommand(dir: string, flags: RotateFlags): Promise<ExitStatus> {
  const replaced = replaceKeyIfStopped(dir, flags.force === true);
  return replaced === undefined ? proposeNextKey(dir, flags) : printReplacedKey(replaced, flags);
}

async function proposeNextKey(dir: string, { force, ...given }: RotateFlags): Promise<ExitStatus> {
  if (force) throw new Failure("invalid", `--force is for a stopped node, and a node runs in ${dir}`);
  parseLifetimeMs(given);
  const flags = await resolveUrlAndTokenFlags([dir], given);
  const { status, now } = await fetchNodeContext(flags, dir);
  if (status.node.key !== readNodeKeyFromDirectory(dir).publicKey)
    throw new Failure(
      "invalid",
      `${resolveUrls(flags).join()} is not the node that runs in ${dir}; name that node with --url`,
    );
  const { key, name, address } = prepareNextKey(dir, now);
  const unlisted = findAdmissionsMissingFromFile(dir).map(formatNameOrKey).join(", ");
  if (unlisted !== "") {
    printError(`cairn: the present key admits followers that followers.json lacks, and they lose access: ${unlisted}`);
    printError(`cairn: if you have admitted them, keep them with: cairn followers keep ${dir}`);
  }
  if (!flags.json) {
    print(`new key  ${key}`);
    print("The node votes with its current key until the change is approved, and then switches automatically.\n");
  }
  const replace = `${status.node.key}=${key},${name},${address}`;
  const own = listProducersWithGovernanceKeys(now).find((each) => each.key === status.node.key);
  if (flags.key !== undefined || own?.governanceKey === undefined)
    return producersProposeCommand([dir], { ...flags, replace: [replace] });
  return printResult(flags, { status: "not proposed", key, replace }, () =>
    [
      "Nothing is proposed yet. The holder of the governance key does that, on any machine:",
      `  cairn producers propose DIR --key KEY --replace ${toPrintable(replace)}`,
    ].join("\n"),
  );
}

function printReplacedKey({ producer, ...replaced }: ReplacedKey, flags: RotateFlags): ExitStatus {
  const { key, former, formerFile } = replaced;
  const change = producer && `${shortenId(former)}=${key},${producer.name},${producer.address}`;
  return printResult(flags, { ...replaced, replace: change }, () =>
    [
      key,
      `the old key is in ${formerFile}`,
      ...(change === undefined
        ? []
        : [
            `start the node; it follows until the producers have changed. Then, with the directory of another producer:`,
            `  cairn producers propose DIR --replace ${change}`,
            `On a private chain, that producer first admits the new key: cairn followers admit DIR ${key}`,
            `After the change, keep or drop the followers of the old key: cairn followers keep DIR, or drop`,
            `The node deletes the old key when the change is final. Destroy your backups of it`,
          ]),
    ].join("\n"),
  );
}
