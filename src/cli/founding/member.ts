/**
 * `cairn member`: creates an organisation's producer key, and the public `NAME.member.json` that it sends to the other
 * founders.
 */
import { existsSync } from "node:fs";
import { producerSchema } from "../../directory/genesisFile.ts";
import { generateNodeKey } from "../../directory/keys.ts";
import { createMemberDirectory } from "../../directory/memberDirectory.ts";
import { findAddressFault, parseHostAndPort, getDefaultListenAddress } from "../../directory/publicAddress.ts";
import { toValueIssue } from "../../directory/zodIssue.ts";
import { Failure } from "../../system/failure.ts";
import { type ExitStatus, unwrapDirectoryResult } from "../error.ts";
import { deriveNodeName, toNodeSettings } from "../setup/init.ts";
import { formatFields, printError, printResult } from "../terminal.ts";
import { requireValidNameAndAddress } from "./found.ts";
import { isLiteralKey, resolvePublicKey } from "../../directory/signing/publicKey.ts";
import { createOrganisation } from "./organisations.ts";
import { checkDirectoryEmpty } from "../../directory/nodeDirectory.ts";
import { resolveNamedPublicKey } from "../setup/keyNames.ts";
import type { Flags } from "./commands.ts";

export function memberCommand(dir: string, flags: Flags["member"]): ExitStatus {
  if (flags.address === "")
    throw new Failure("invalid", "--address: must be HOST:PORT, or none for a node that only dials out");
  const key = generateNodeKey();
  const member = {
    name: flags.name ?? deriveNodeName(dir),
    key: key.publicKey,
    address: flags.address === "none" ? "" : flags.address,
  };
  const parsed = producerSchema.safeParse(member);
  if (!parsed.success) {
    const { path, message } = toValueIssue(parsed.error, member);
    throw new Failure("invalid", `--${path}: ${message}`);
  }
  requireValidNameAndAddress(member);
  const fault = findAddressFault([member]);
  if (fault !== undefined) throw new Failure("invalid", `${fault}\n--listen sets where the node itself listens`);
  const { name, address } = member;
  const listen = flags.listen ?? getDefaultListenAddress(address || "127.0.0.1:26600");
  const given = toNodeSettings(dir, name, { ...flags, listen }, undefined);
  const { port } = parseHostAndPort(listen);
  if (port === 0) throw new Failure("invalid", `--listen ${listen}: a producer needs a fixed port`);
  const http = flags.http ?? `127.0.0.1:${port === 65_535 ? port - 1 : port + 1}`;
  const settings = { ...given, "http.listen": http, ...(address !== "" && { "p2p.announce": [address] }) };
  unwrapDirectoryResult(checkDirectoryEmpty(dir));
  const organisation = createOrganisation(name, flags);
  const governed =
    flags.governanceKey === undefined ? {} : { governanceKey: resolveGovernanceKey(flags.governanceKey) };
  const whole = { ...member, ...governed, ...(organisation && { organisation }) };
  const file = unwrapDirectoryResult(createMemberDirectory(dir, whole, key, settings));
  return printResult(flags, { dir, file, ...whole, listen, http }, () =>
    [
      `made ${dir}: its private key stays on this machine`,
      formatFields([
        ["name", name],
        ["key", member.key],
        ["governance key", governed.governanceKey ?? "none, so the node's key decides; see --governance-key"],
        ["address", listen === address ? address : `${address || "none"} (listens at ${listen})`],
        ["HTTP", http],
        ...Object.entries(organisation?.admins ?? {}).map(([admin, its]): [string, string] => [`admin ${admin}`, its]),
      ]),
      `next: send ${file} to the founder of the chain. With the genesis that you get back: cairn join ${dir} ` +
        "genesis.json",
      "If the chain runs already, send the file to one of its producers, and add --follower",
    ].join("\n"),
  );
}

/**
 * Resolves `--governance-key` to a public key. A bare name refers to the file `NAME.key`, which is created if missing.
 */
function resolveGovernanceKey(given: string): string {
  const isName = /^[\w-]+$/.test(given) && !/^[0-9a-f]{16,}$/i.test(given) && !existsSync(given);
  if (!isName || isLiteralKey(given)) return resolvePublicKey(given);
  const key = resolveNamedPublicKey(given);
  printError(`keep ${given}.key away from the node's machine: whoever has it decides for this producer`);
  return key;
}
