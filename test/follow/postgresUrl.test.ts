/** How `cairn follow` reads the name of a PostgreSQL database. */
import { rmSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { isPostgres, readPostgresUrl } from "../../src/follow/postgresUrl.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const wayOf = (text: string, env = {}) => readPostgresUrl(text, env).ways[0];
const encryptions = (text: string, env = {}) => readPostgresUrl(text, env).ways.map(({ ssl }) => ssl);

test.each([
  "postgres://me:s%20e@db:6000/ledger?application_name=copy",
  "postgresql://db:6000/ledger?user=me&password=s%20e&application_name=copy",
  "host=db port=6000 dbname=ledger user=me password='s e' application_name=copy",
  "  host = db port = 6000 dbname = ledger user = me password = s\\ e application_name = copy ",
])("%s names host, port, database, user and password", (text) => {
  expect(isPostgres(text)).toBe(true);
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

test("A file with an equals sign in its name is no database of PostgreSQL", () => {
  expect(isPostgres("year=2026.sqlite")).toBe(false);
});
