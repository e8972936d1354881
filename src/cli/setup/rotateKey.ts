/** `cairn keys rotate DIR`: replaces the key of a stopped node, or proposes the next key of a running producer. */
import { unlistedFollowers } from "../../governance/formerFollowers.ts";
import { prepareNextKey, type ReplacedKey, replaceKeyIfStopped } from "../../governance/keyRotation.ts";
import { governedProducers, keyIn } from "../../governance/signer.ts";
import { nameOrKey, printable, shortId } from "../../system/shownText.ts";
import { urlsOf, type WithAnyNode } from "../client.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { ask } from "../producers/checks.ts";
import { askingOwnNode } from "../producers/ownNode.ts";
import { lifetimeOf, producersProposeCommand } from "../producers/propose.ts";
import { print, printError, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

type RotateFlags = WithAnyNode<Flags["keysRotate"]>;

export async function keysRotateCommand(dir: string, flags: RotateFlags): Promise<ExitStatus> {
  const replaced = replaceKeyIfStopped(dir, flags.force === true);
  return replaced === undefined ? proposeNextKey(dir, flags) : printReplaced(replaced, flags);
}

async function proposeNextKey(dir: string, { force, ...given }: RotateFlags): Promise<ExitStatus> {
  if (force) throw new CliError(EXIT.usage, `--force is for a stopped node, and a node runs in ${dir}`);
  lifetimeOf(given);
  const flags = await askingOwnNode([dir], given);
  const { status, now } = await ask(flags, dir);
  if (status.node.key !== keyIn(dir).publicKey)
    throw new CliError(
      EXIT.usage,
      `${urlsOf(flags).join()} is not the node that runs in ${dir}; name that node with --url`,
    );
  const { key, name, address } = prepareNextKey(dir, now);
  const unlisted = unlistedFollowers(dir).map(nameOrKey).join(", ");
  if (unlisted !== "") {
    printError(`cairn: the present key admits followers that followers.json lacks, and they lose access: ${unlisted}`);
    printError(`cairn: if you have admitted them, keep them with: cairn followers keep ${dir}`);
  }
  if (!flags.json) {
    print(`new key  ${key}`);
    print("The node votes with its current key until the change is approved, and then switches automatically.\n");
  }
  const replace = `${status.node.key}=${key},${name},${address}`;
  const own = governedProducers(now).find((each) => each.key === status.node.key);
  if (flags.key !== undefined || own?.governanceKey === undefined)
    return producersProposeCommand([dir], { ...flags, replace: [replace] });
  return printResult(flags, { status: "not proposed", key, replace }, () =>
    [
      "Nothing is proposed yet. The holder of the governance key does that, on any machine:",
      `  cairn producers propose DIR --key KEY --replace ${printable(replace)}`,
    ].join("\n"),
  );
}

function printReplaced({ producer, ...replaced }: ReplacedKey, flags: RotateFlags): ExitStatus {
  const { key, former, formerFile } = replaced;
  const change = producer && `${shortId(former)}=${key},${producer.name},${producer.address}`;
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
            `Delete the old key when all producers are active`,
          ]),
    ].join("\n"),
  );
}
