/** `cairn followers`: lists, admits and revokes the followers of a private chain. */
import { isLiteralKey, isPublicKey } from "../../directory/signing/publicKey.ts";
import { readMemberProducerEntry } from "../../directory/memberFile.ts";
import { type AccessChange, admitFollower, listFollowers, revokeFollower } from "../../governance/followers.ts";
import { planAdmissionHandover } from "../../governance/replacedKeyFollowers.ts";
import { formatNameOrKey, toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { type ConfirmFlags, confirm, printBeforeConfirm } from "../confirm.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { printResult, formatTable } from "../terminal.ts";
import type { Flags } from "./commands.ts";

const STAYS_ADMITTED_NOTE =
  "It is a producer, and needs no admission. This admission keeps it connected if it is removed as a producer";

const OPEN_CHAIN_NOTE = "The chain is open: any node can connect until cairn producers propose --private takes effect";

export function followersListCommand(dir: string, flags: Flags["list"]): ExitStatus {
  return printResult(flags, listFollowers(dir), (known) => {
    const rows = known.followers.map((each) => [
      `${toPrintable(each.name) || "-"}${each.barred ? " (barred)" : ""}`,
      each.key,
      formatNameOrKey(each.producer),
      formatUtcTime(each.since),
    ]);
    const list =
      rows.length === 0 ? "no follower is admitted" : formatTable(["NAME", "KEY", "ADMITTED BY", "SINCE"], rows);
    return known.private ? list : `${list}\n\n${OPEN_CHAIN_NOTE}`;
  });
}

export async function followersAdmitCommand(dir: string, node: string, flags: Flags["admit"]): Promise<ExitStatus> {
  const { key, name } = readNodeIdentity(node);
  return printAdmissionChange(dir, await admitFollower(dir, { key, name: flags.name ?? name }), flags);
}

export async function followersRevokeCommand(dir: string, node: string, flags: Flags["revoke"]): Promise<ExitStatus> {
  const text = node.endsWith(".json") ? readNodeIdentity(node).key : node;
  return printAdmissionChange(dir, await revokeFollower(dir, text, node), flags);
}

export function followersKeepCommand(
  dir: string,
  producer: string | undefined,
  flags: ConfirmFlags,
): Promise<ExitStatus> {
  return keepOrDropFollowers(dir, producer, "keep", flags);
}

export function followersDropCommand(
  dir: string,
  producer: string | undefined,
  flags: ConfirmFlags,
): Promise<ExitStatus> {
  return keepOrDropFollowers(dir, producer, "drop", flags);
}

async function keepOrDropFollowers(
  dir: string,
  producer: string | undefined,
  choice: "keep" | "drop",
  flags: ConfirmFlags,
): Promise<ExitStatus> {
  const { followers, apply } = planAdmissionHandover(dir, producer, choice);
  if (followers.length > 0) {
    const rows = followers.map(({ name, key, since }) => [toPrintable(name) || "-", key, formatUtcTime(since)]);
    printBeforeConfirm(`${formatTable(["NAME", "KEY", "SINCE"], rows)}\n`, flags);
    const question =
      choice === "keep" ? "Do you know all of these, and shall they be admitted?" : "Revoke all of these?";
    await confirm(question, "nothing has changed", flags);
  }
  const inForce = await apply();
  return printResult(flags, { followers, admitted: choice === "keep", inForce }, () =>
    [
      `${choice === "keep" ? "kept" : "dropped"} ${followers.length} ${followers.length === 1 ? "follower" : "followers"}`,
      ...(inForce || followers.length === 0 ? [] : [`This takes effect as soon as ${dir} runs as a producer`]),
    ].join("\n"),
  );
}

function printAdmissionChange(
  dir: string,
  { isProducer, ...change }: AccessChange,
  flags: Flags["revoke"],
): ExitStatus {
  const { key, name, admitted, inForce, alsoAdmittedBy } = change;
  return printResult(flags, change, () =>
    [
      `${admitted ? "admitted" : "revoked"} ${name === "" ? key : `${toPrintable(name)} (${shortenId(key)})`}`,
      ...(inForce ? [] : [`This takes effect as soon as ${dir} runs as a producer`]),
      ...(admitted
        ? []
        : alsoAdmittedBy.map((each) => `It stays connected, because ${formatNameOrKey(each)} admits it too`)),
      ...(isProducer ? [admitted ? STAYS_ADMITTED_NOTE : "It stays connected while it is a producer"] : []),
      ...(change.private ? [] : [OPEN_CHAIN_NOTE]),
    ].join("\n"),
  );
}

/** Parses a node's public key, or reads the key and name from its `NAME.member.json`. Throws a Failure. */
function readNodeIdentity(text: string): { readonly key: string; readonly name?: string } {
  if (text.endsWith(".json")) return unwrapOrFail(readMemberProducerEntry(text));
  const key = text.toLowerCase();
  if (isPublicKey(key)) return { key };
  const wanted = "give the 64 hex digits that cairn keys show prints on that node, or its NAME.member.json";
  throw new Failure(
    "invalid",
    `${isLiteralKey(text) ? "the argument" : toPrintable(text)} is not a public key: ${wanted}`,
  );
}
