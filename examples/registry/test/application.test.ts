import assert from "node:assert/strict";
import { test } from "node:test";
import { newSalt, saltedHash, sha256 } from "cairn-ledger/client";
import { keyOf, simulate, testChain } from "cairn-ledger/testing";
import previous from "../frozen/1/src/application.ts";
import registry from "../src/upgrade.ts";

const DAY = 86_400_000;
const founding = (title: string, ann = keyOf(`${title}-ann`), bob = keyOf(`${title}-bob`)) => ({
  title,
  admins: { ann, bob },
});
const initialState = { organisations: { north: founding("north"), south: founding("south"), west: founding("west") } };
const salt = newSalt();
const diploma = { title: "Diploma", documentHash: sha256("document"), holderHash: saltedHash(salt, "holder") };
const office = { name: "office", roles: ["issuer" as const], key: keyOf("north-office") };

function begin() {
  const chain = testChain(registry, { initialState });
  chain.as("north-ann").addAccount(office);
  chain.as("north-bob").confirmRoles({ account: "north/office", roles: office.roles });
  const issue = (author: string, serial: string, more = {}) =>
    chain.as(author).issue({ ...diploma, serial, expiresAt: chain.time + 30 * DAY, ...more });
  issue("north-office", "1");
  return { chain, issue, status: () => chain.query.certificate({ id: "north/1" })?.status };
}

test("only issuers issue, and others get into no block", () => {
  const { chain, issue } = begin();
  const { height } = chain;
  assert.throws(() => issue("stranger", "2"), { code: "NO_ACCOUNT" });
  assert.throws(() => issue("north-ann", "2"), { code: "NO_RIGHT" });
  assert.equal(chain.height, height);
  assert.throws(() => issue("north-office", "1"), { code: "EXISTS" });
  assert.equal(chain.query.newest()[0]?.issuer, "north/office");
});

test("a holder's name is refused, and its salted hash can be checked", () => {
  const { chain, issue } = begin();
  assert.throws(() => issue("north-office", "2", { holder: "holder" }), { code: "UNKNOWN_FIELD" });
  assert.deepEqual(chain.query.ofDocument({ hash: sha256("document") }), ["north/1"]);
  assert.equal(chain.query.certificate({ id: "north/1" })?.holderHash, saltedHash(salt, "holder"));
});

test("administrators remove the issuers of their own organisation only", () => {
  const { chain, issue } = begin();
  assert.throws(() => chain.as("south-ann").removeAccount({ account: "north/office" }), { code: "OTHER_ORGANISATION" });
  chain.as("north-bob").removeAccount({ account: "north/office" });
  assert.throws(() => issue("north-office", "2"), { code: "NO_ACCOUNT" });
});

test("a revocation needs two accounts of the organisation", () => {
  const { chain, status } = begin();
  const revocation = { id: "north/1", reason: "error" } as const;
  assert.throws(() => chain.as("south-ann").revoke(revocation), { code: "OTHER_ORGANISATION" });
  const { request } = chain.as("north-office").revoke(revocation).result;
  assert.throws(() => chain.as("north-office").approve({ request }), { code: "ALREADY_APPROVED" });
  assert.throws(() => chain.as("south-ann").approve({ request }), { code: "NOT_A_PARTY" });
  assert.equal(status(), "valid");
  chain.as("north-bob").approve({ request });
  assert.equal(status(), "revoked");
});

test("a lost key is replaced, and what it has asked for is void", () => {
  const { chain } = begin();
  const stolen = chain.as("north-ann").revoke({ id: "north/1", reason: "fraud" }).result;
  const rescue = chain.as("north-bob").replaceKeys({ account: "north/ann", key: keyOf("new") }).result;
  chain.as("south-ann").approve({ request: rescue.request });
  assert.throws(() => chain.as("north-ann").removeAccount({ account: "north/office" }), { code: "KEY_REPLACED" });
  assert.throws(() => chain.as("north-bob").approve({ request: stolen.request }), { code: "REQUEST_ENDED" });
  assert.equal(chain.query.accountOfKey({ key: keyOf("new") })?.name, "north/ann");
});

test("an organisation keeps two administrators, and a request expires", () => {
  const { chain } = begin();
  const { request } = chain.as("north-ann").removeAccount({ account: "north/bob" }).result;
  assert.throws(() => chain.as("north-bob").approve({ request }), { code: "TOO_FEW_ADMINS" });
  chain.time += 8 * DAY;
  assert.throws(() => chain.as("north-bob").approve({ request }), { code: "REQUEST_ENDED" });
});

test("a certificate expires, although the chain makes no block", () => {
  const { chain, status } = begin();
  chain.time += 30 * DAY;
  assert.equal(status(), "expired");
});

test("version 2 gives old certificates a kind, and suspends them", () => {
  const old = testChain(previous, { initialState });
  old.as("north-ann").addAccount(office);
  old.as("north-office").issue({ ...diploma, serial: "1", expiresAt: old.time + 30 * DAY });
  const chain = old.upgrade(registry);
  assert.equal(chain.state.certificates.get("north/1")?.kind, "diploma");
  assert.deepEqual(chain.query.expiring({ before: chain.time + 31 * DAY }), [[chain.time + 30 * DAY, "north/1"]]);
  assert.throws(() => chain.as("south-ann").suspend({ id: "north/1", suspended: true }), {
    code: "OTHER_ORGANISATION",
  });
  chain.as("north-ann").suspend({ id: "north/1", suspended: true });
  assert.equal(chain.query.certificate({ id: "north/1" })?.status, "suspended");
});

test("rights and certificates stay consistent, whatever crashes", () => {
  let hasIssued = false;
  const report = simulate(registry, {
    seed: 2,
    seeds: 1,
    authors: 12,
    durationMs: 3_000,
    initialState: ([a, b, c, d]) => ({
      organisations: { north: founding("north", a, b), south: founding("south", c, d) },
    }),
    next: (random, authors, { namedAccounts, authorNames, certificates, operationRequests }) => {
      const organisation = random.pick(["north", "south"]);
      const withRole = (role: string) => [...namedAccounts.by("role", [organisation, role]).entries()];
      const author = random.pick(withRole("admin"))[1].keys[0];
      const [issuer] = withRole("issuer");
      const key = authors.find((each) => !authorNames.has(each));
      const [[, , request] = []] = operationRequests
        .by("party")
        .keys({ prefix: [organisation], reverse: true, limit: 1 });
      const ids = [...certificates.keys({ prefix: `${organisation}/`, limit: 20 })];
      if (key && !issuer && !request) return { author, addAccount: { name: "office", roles: ["issuer"], key } };
      if (request && (!issuer || random.chance(0.4))) return { author, approve: { request } };
      if (key && issuer && random.chance(0.1)) return { author, replaceKeys: { account: issuer[0], key } };
      if (ids.length > 0 && random.chance(0.2)) return { author, revoke: { id: random.pick(ids), reason: "error" } };
      return { author: issuer?.[1].keys[0] ?? author, issue: { ...diploma, serial: random.text(3), expiresAt: 4e12 } };
    },
    invariant: ({ namedAccounts, authorNames, certificates }) => {
      hasIssued ||= certificates.count() > 0;
      for (const [name, { keys }] of namedAccounts.entries())
        for (const key of keys) assert.equal(authorNames.get(key)?.name, name);
      for (const [id, { issuer, organisation }] of certificates.entries())
        assert.equal(
          namedAccounts.get(issuer)?.organisation,
          organisation,
          `${id} is of another organisation's issuer`,
        );
    },
  });
  assert(report.transactions > 0 && hasIssued);
});
