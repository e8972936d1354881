/** `cairn accounts import` reads a CSV file as spreadsheets save it, or names the fault. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readAccountFile } from "../../../src/cli/accounts/accountFile.ts";
import { generateNodeKey } from "../../../src/directory/keys.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const dir = scratchDirectory();
const key = generateNodeKey().publicKey;
writeFileSync(join(dir, "dora.pub"), key);

function read(content: string | Buffer) {
  writeFileSync(join(dir, "staff.csv"), content);
  return readAccountFile(join(dir, "staff.csv"));
}

test.each([
  ["commas", `name,roles,key\ndora,"buyer,treasurer",${key}`],
  [
    "a byte order mark, semicolons and CRLF",
    `\ufeffsep=;\r\nName;Roles;Public key\r\ndora;buyer, treasurer;${key}\r\n`,
  ],
  ["tabs in UTF-16", Buffer.from(`\ufeffname\troles\tkey\r\ndora\tbuyer treasurer\t${key.toUpperCase()}`, "utf16le")],
  [
    "a title, empty rows and empty columns",
    `Staff,,,,\r,,,,\r,key,name,roles,\r,${key}, dora ,buyer;treasurer,\r,,,,\r`,
  ],
  ["a line break in a cell, and a key file", `"name","role","key"\n"dora","buyer\ntreasurer","dora.pub"\n`],
])("A file with %s gives the same account", async (_, content) => {
  expect(await read(content)).toMatchObject({
    wishes: [{ name: "dora", roles: ["buyer", "treasurer"], key }],
    faults: [],
  });
});

test("A missing column of roles keeps them, and an empty cell takes them all", async () => {
  expect((await read("name,status\ndora,Suspended")).wishes).toMatchObject([{ roles: undefined, status: "suspended" }]);
  expect((await read("name,roles,key\ndora,,")).wishes).toMatchObject([{ roles: [], key: undefined }]);
});

test.each([
  ["name,roles\ndora,buyer,treasurer", "line 2: the row has more cells than the header"],
  ["name,roles,\ndora,buyer,treasurer", "line 2: the row has more cells than the header"],
  ["name,key,roles\ndora,dora.pub", "line 2: the row ends before its roles"],
  ["name,status\n\ndora,left", "line 3: the status is left"],
  ["name,roles\n,buyer", "line 2: the row has no name"],
  [`name,key\ndora,${key.slice(1)}`, "is not a public key"],
])("The row of %j is a fault", async (content, fault) => {
  expect(await read(content)).toEqual({ wishes: [], faults: [expect.stringContaining(fault)] });
});

test.each([
  ["", "needs a header"],
  ["dora,buyer", "needs a header"],
  ["name,roles", "lists no account"],
  ["name,roles,stauts\ndora,buyer,suspended", "correct or remove these columns: stauts"],
  ["name,role,roles\na,b,c", "two columns give the roles"],
  ['name,roles\ndora,"buyer\nmax,buyer', "is not CSV"],
  [Buffer.from("name,roles,city\ndora,buyer,K\xf6ln", "latin1"), "CSV UTF-8"],
])("The file %j is refused", async (content, message) => {
  await expect(read(content)).rejects.toThrow(message);
});
