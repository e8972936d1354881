/** How `cairn follow` reads the name of a PostgreSQL database. */
import { chmodSync, rmSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { isPostgresConnectionString, readPostgresUrl } from "../../src/follow/postgresUrl.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const wayOf = (text: string, env = {}) => readPostgresUrl(text, env).ways[0];
const encryptions = (text: string, env = {}) => readPostgresUrl(text, env).ways.map(({ ssl }) => ssl);

test.each([
  "postgres://me:s%20e@db:6000/ledger?application_name=copy",
  "postgresql://db:6000/ledger?user=me&password=s%20e&application_name=copy",
  "host=db port=6000 dbname=ledger user=me password='s e' application_name=copy",
  "connect_timeout = 5 application_name=copy host=db port=6000 dbname=ledger user=me password='s e'",
  "  host = db port = 6000 dbname = ledger user = me password = s\\ e application_name = copy ",
])("%s names host, port, database, user and password", (text) => {
  expect(isPostgresConnectionString(text)).toBe(true);
  const expected = {
    host: "db",
    port: 6000,
    database: "ledger",
    user: "me",
    password: "s e",
    application_name: "copy",
  };
  expect(wayOf(text)).toMatchObject(expected);
  expect(readPostgresUrl(text, {}).name).toBe("postgres://me@db/ledger");
});

test("What is missing comes from the environment, then from the system's user", () => {
  const env = { PGUSER: "you", PGDATABASE: "other", PGHOST: "far", PGPORT: "7000", PGPASSWORD: "p" };
  expect(wayOf("postgres://", env)).toMatchObject({
    user: "you",
    database: "other",
    host: "far",
    port: 7000,
    password: "p",
  });
  const { username } = userInfo();
  expect(wayOf("postgres://db")).toMatchObject({ user: username, database: username, host: "db", port: 5432 });
  expect(readPostgresUrl("postgres:///ledger", {}).ways.at(-2)).toMatchObject({ host: "localhost" });
});

test("A password may have signs that need no escape", () => {
  expect(wayOf("postgres://me:a@b#100%:c@db/x")).toMatchObject({ user: "me", password: "a@b#100%:c", host: "db" });
});

test("Hosts are tried in order, each at its own port", () => {
  const { ways } = readPostgresUrl("postgres://[::1]:1,db/x?sslmode=disable", {});
  expect(ways.map(({ host, port }) => [host, port])).toEqual([
    ["::1", 1],
    ["db", 5432],
  ]);
});

test("sslmode means what it means to PostgreSQL", () => {
  const unchecked = { rejectUnauthorized: false };
  expect(encryptions("postgres://db/x")).toEqual([unchecked, false]);
  expect(encryptions("postgres://db/x?sslmode=allow")).toEqual([false, unchecked]);
  expect(encryptions("postgres://db/x?sslmode=disable")).toEqual([false]);
  expect(encryptions("postgres://db/x", { PGSSLMODE: "require" })).toEqual([unchecked]);
  expect(encryptions("host=db sslmode=verify-full")).toEqual([{}]);
  expect(encryptions("postgres://db/x?ssl=true")).toEqual([{}]);
  expect(encryptions("postgres:///x?host=/run/pg&sslmode=require")).toEqual([false]);
  expect(() => encryptions("postgres://db/x?sslmode=on")).toThrow("must be disable, allow");
});

test("With a file of authorities, sslmode=require checks who has signed the certificate", () => {
  const dir = scratchDirectory();
  const file = join(dir, "ca.pem");
  writeFileSync(file, "an authority");
  const checked = { ca: "an authority", checkServerIdentity: expect.any(Function) };
  expect(encryptions(`postgres://db/x?sslmode=require&sslrootcert=${file}`)).toEqual([checked]);
  expect(encryptions(`postgres://db/x?sslmode=verify-full&sslrootcert=${file}`)).toEqual([{ ca: "an authority" }]);
  rmSync(dir, { recursive: true });
});

test("A file with an equals sign in its name is not a database of PostgreSQL", () => {
  expect(isPostgresConnectionString("year=2026.sqlite")).toBe(false);
});

test.each([
  ["postgres://db/x?ssl_mode=verify-full", {}, 'no parameter "ssl_mode"'],
  ["ssl_mode=verify-full host=db", {}, 'no parameter "ssl_mode"'],
  ["postgres://db/x?SSLMODE=require", {}, 'no parameter "SSLMODE"'],
  ["postgres://db/x?channel_binding=require", {}, "does not support this channel_binding"],
  ["postgres://db/x?sslcrl=revoked.pem", {}, "does not support this sslcrl"],
  ["postgres://db/x", { PGGSSENCMODE: "require" }, "does not support this PGGSSENCMODE"],
  ["postgres:///x?host=/run&sslmode=verifyfull", {}, "must be disable"],
  ["postgres://db/x?sslrootcert=system&sslmode=require", {}, "needs sslmode=verify-full"],
])("%s with %j is refused, because it would be less safe than it asks", (text, env, message) => {
  expect(isPostgresConnectionString(text)).toBe(true);
  expect(() => readPostgresUrl(text, env)).toThrow(message);
});

test("The password comes from the first line of the password file that matches", () => {
  const file = join(scratchDirectory(), "passwords");
  writeFileSync(file, "#db:*:*:me:comment\r\ndb:1:*:me:port\r\ndb:5432:*:me:a\\:b\r\n*:*:*:me:any\r\n", {
    mode: 0o600,
  });
  const passwordOf = (place: string) => wayOf(`postgres://${place}/x?passfile=${file}`).password();
  expect([passwordOf("me@db"), passwordOf("me@other")]).toEqual(["a:b", "any"]);
  expect(() => passwordOf("you@db")).toThrow("set PGPASSWORD");
  chmodSync(file, 0o644);
  expect(() => passwordOf("me@db")).toThrow("chmod 600");
});
