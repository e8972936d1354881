/**
 * Handles the founders' organisations for applications with user accounts: `NAME.member.json` lists each, and `cairn
 * found` adds them to the initial state.
 */
import { isDeepStrictEqual } from "node:util";
import { Encrypter } from "age-encryption";
import { isObject } from "../../../base/jsonGuards.ts";
import { type Member, type Organisation, organisationSchema } from "../../directory/memberFile.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import {
  isLiteralKey,
  isPublicKey,
  NOT_PUBLIC_KEY_MESSAGE,
  resolvePublicKey,
} from "../../directory/signing/publicKey.ts";
import { Failure } from "../../system/failure.ts";
import { resolveNamedPublicKey } from "../setup/keyNames.ts";
import { printError } from "../terminal.ts";
import type { Flags } from "./commands.ts";

/** Valid names of organisations and accounts. */
const NAME_PATTERN = /^[a-z0-9][a-z0-9-]{0,39}$/;
const NAME_RULE = "has up to 40 lower-case letters, digits and hyphens, and does not begin with a hyphen";

/**
 * Builds the organisation that the flags of `cairn member` describe, and generates missing key files. Throws a Failure
 * or a Failure.
 */
export function createOrganisation(
  name: string,
  { admin = [], title, encryptionKey }: Flags["member"],
): Organisation | undefined {
  const refuse = (why: string): never => {
    throw new Failure("invalid", why);
  };
  if (admin.length === 0)
    return (title ?? encryptionKey) === undefined ? undefined : refuse("--title and --encryption-key need --admin");
  if (!NAME_PATTERN.test(name))
    refuse(`--name ${name}: the name of an organisation ${NAME_RULE}; --title takes any text`);
  if (admin.some(isLiteralKey)) refuse("--admin: put the name of the account before its public key: NAME=KEY");
  if (encryptionKey !== undefined) requireValidEncryptionKey(encryptionKey, "--encryption-key");
  const given = admin.map((text) => text.split(/=(.*)/s) as [name: string, key?: string]);
  for (const [index, [each]] of given.entries()) {
    if (!NAME_PATTERN.test(each)) refuse(`--admin ${each}: the name of an account ${NAME_RULE}`);
    if (given.findIndex(([other]) => other === each) < index) refuse(`--admin ${each} is given twice`);
  }
  const described = { title: title ?? name, ...(encryptionKey !== undefined && { encryptionKey }) };
  const [issue] = organisationSchema.safeParse({ ...described, admins: {} }).error?.issues ?? [];
  if (issue !== undefined) refuse(`${issue.path[0] === "title" ? "--title" : "--encryption-key"}: ${issue.message}`);
  const admins = given.map(
    ([each, key]) => [each, key === undefined ? resolveNamedPublicKey(each) : resolvePublicKey(key)] as const,
  );
  if (new Set(admins.map(([, key]) => key)).size < admins.length)
    refuse("--admin: two administrators have the same key");
  return { ...described, admins: Object.fromEntries(admins) };
}

/** Validates the organisation's keys in a member file. Throws a usage error. */
export function requireValidKeys({ admins, encryptionKey }: Organisation, file: string): void {
  for (const [name, key] of Object.entries(admins))
    if (!isPublicKey(key))
      throw new Failure("invalid", `${file}: organisation.admins.${name} ${NOT_PUBLIC_KEY_MESSAGE}`);
  if (encryptionKey !== undefined) requireValidEncryptionKey(encryptionKey, `${file}: organisation.encryptionKey`);
}

/** Validates the format and checksum of an `age` public key. Throws a usage error. */
function requireValidEncryptionKey(key: string, where: string): void {
  try {
    new Encrypter().addRecipient(key);
  } catch {
    const why = /AGE-SECRET-KEY-/i.test(key) ? "this is the secret key" : "its form or checksum is wrong";
    throw new Failure("invalid", `${where}: must be an age recipient, but ${why}; age-keygen -y FILE prints it`);
  }
}

export function collectOrganisations(members: readonly Member[]): Readonly<Record<string, Organisation>> {
  return Object.fromEntries(members.flatMap(({ name, organisation }) => (organisation ? [[name, organisation]] : [])));
}

/**
 * Merges organisations into an initial state. Throws a usage error if the state already has a different organisation of
 * the same name.
 */
export function withOrganisations(
  state: unknown,
  added: Readonly<Record<string, Organisation>>,
  source: string,
): object {
  const { organisations = {}, ...rest } = requireObject(state ?? {}, source);
  const given = requireObject(organisations, `organisations in ${source}`);
  const twice = Object.keys(added).find(
    (name) => Object.hasOwn(given, name) && !isDeepStrictEqual(given[name], added[name]),
  );
  if (twice !== undefined)
    throw new Failure(
      "invalid",
      `the organisation ${twice} is in its member file and in ${source}; remove it from ${source}`,
    );
  return { ...rest, organisations: { ...added, ...given } };
}

function requireObject(value: unknown, what: string): Readonly<Record<string, unknown>> {
  if (isObject(value)) return value;
  throw new Failure("invalid", `${what} must be an object, because member files add organisations to it`);
}

/**
 * Throws a Failure unless a founder's organisation in the chain's initial state matches the founder's member file.
 * @param stored the organisations in `genesis.state`
 */
export function requireOrganisationInGenesis(
  { name, organisation }: Member,
  { application }: GenesisFile,
  stored: object | undefined,
): void {
  if (organisation === undefined || application.name === "kv") return;
  if (application.stateFile !== undefined && stored === undefined) {
    const check = "run cairn found with the founder's files, and compare the root of the state";
    return printError(`warning: genesis.state has no accounts, so join cannot check your administrators; ${check}`);
  }
  const { organisations = stored } = Object(application.initialState) as { readonly organisations?: unknown };
  const found: unknown = Object.getOwnPropertyDescriptor(Object(organisations), name)?.value;
  if (isDeepStrictEqual(found, organisation)) return;
  const source = stored === undefined ? "the genesis" : "genesis.state";
  const what =
    found === undefined
      ? `${source} lacks the organisation ${name} of your member file`
      : `${source} has the organisation ${name} as ${JSON.stringify(found)}, and your member file says ${JSON.stringify(organisation)}`;
  throw new Failure("refused", `${what}\nNothing was changed. Ask the founder for a genesis with your member file`);
}
