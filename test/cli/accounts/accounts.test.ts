/** `cairn accounts` against a real node, with and without the option `inbox`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { openShop } from "./shop.ts";

const shops = { with: await openShop(true), without: await openShop(false) };

describe.each(["with", "without"] as const)("%s the option inbox", (which) => {
  const { cairn, json, as, query, makeKey, root } = shops[which];
  const find = async (name: string) => (await query.listAccounts({})).find((each) => each.name === name);
  const write = (...lines: string[]) => writeFileSync(join(root, "staff.csv"), lines.join("\n"));
  const importAs = (admin: string) => cairn(`accounts import staff.csv --key ${admin} --yes`);

  test("An account is added, confirmed, changed and removed", async () => {
    const key = makeKey("dora");
    const added = await cairn("accounts add dora dora --roles buyer,treasurer --key ann --yes");
    expect(added.out).toContain(`addAccount {"name":"dora","roles":["buyer","treasurer"],"key":"${key}"}`);
    expect(added).toMatchObject({
      status: 0,
      out: expect.stringContaining("north/bob can confirm: cairn accounts confirm north/dora --key KEY"),
    });
    expect((await cairn("accounts")).out).toMatch(
      new RegExp(`^north/dora +buyer,treasurer +unconfirmed +${key}$`, "m"),
    );
    expect(await cairn("accounts confirm dora --key ann --yes")).toMatchObject({ status: 1, out: "" });
    expect(await cairn("accounts confirm north/dora --key bob --yes")).toMatchObject({
      status: 0,
      out: expect.stringContaining(key),
    });
    expect(await find("north/dora")).not.toHaveProperty("unconfirmed");

    expect(await cairn("accounts add dora dora --roles buyer --key ann --yes")).toMatchObject({
      status: 1,
      err: expect.stringContaining("exists with other roles"),
    });
    expect(await cairn("accounts change dora --roles= --key ann --yes")).toMatchObject({ status: 0 });
    const next = makeKey("dora-2");
    expect(await cairn(`accounts change dora --new-key ${next} --key ann --yes`)).toMatchObject({
      status: 4,
      out: expect.stringContaining("north/bob can approve: cairn requests approve"),
    });
    expect(await json("accounts --key ann")).toMatchObject({
      requests: [{ operation: "replaceKeys", canApprove: ["north/bob"] }],
    });
    expect(await cairn("accounts change dora --new-key @dora-2 --key bob --yes")).toMatchObject({ status: 0 });
    expect(await find("north/dora")).toMatchObject({ roles: [], keys: [next] });

    expect(await cairn("accounts remove dora --key ann --yes")).toMatchObject({ status: 0 });
    expect((await cairn("accounts")).out).not.toContain("dora");
    expect((await cairn("accounts --removed")).out).toMatch(/^north\/dora +- +removed/m);
  });

  test("Eight accounts take one command of each administrator, and repeating it signs nothing", async () => {
    const names = Array.from({ length: 8 }, (_, index) => `clerk-${index}`);
    write(
      "name,roles,key",
      ...names.map((name, index) => `${name},${index < 6 ? "buyer" : '"treasurer, admin"'},${makeKey(name)}`),
    );
    const before = (await json("accounts --organisation south")).accounts.length;
    expect(await importAs("sam")).toMatchObject({ status: 4, out: expect.stringContaining("6 done, 2 waiting") });
    const repeated = await importAs("sam");
    expect(repeated).toMatchObject({ status: 4, out: expect.stringContaining("6 unchanged, 2 waiting") });
    expect(repeated.out).not.toContain("signs");
    expect(await importAs("sue")).toMatchObject({ status: 0, out: expect.stringMatching(/\n8 done\n$/) });
    expect(await json("accounts --organisation south")).toMatchObject({
      accounts: { length: before + 8 },
      requests: [],
      hints: [],
    });
    expect(await find("south/clerk-7")).toMatchObject({ roles: ["treasurer", "admin"] });
    expect(await importAs("sam")).toMatchObject({ status: 0, out: expect.stringMatching(/\n8 unchanged\n$/) });
  });

  test("A file with faults names each by its line, and changes no account", async () => {
    const key = makeKey("good");
    write(
      "name,roles,key,status",
      `good,buyer,${key}`,
      "short,buyer,1.2E+63",
      `role,byer,${makeKey("role")}`,
      `Upper,buyer,${makeKey("upper")}`,
      `good,buyer,${makeKey("twice")}`,
      `same,buyer,${key}`,
      "keyless,buyer",
      "taken,buyer,sam.key",
      "south/sam,admin",
      "typo,,,removed",
    );
    const { status, out, err } = await importAs("ann");
    expect(err.trimEnd().split("\n")).toEqual(
      [
        "line 3: the key 1.2E+63 is neither",
        "line 4: role: addAccount would fail",
        "line 5: Upper: a name has",
        "line 6: good: the account is listed twice, also in staff.csv, line 2",
        "line 7: same: good has the same key",
        "line 8: keyless: there is no such account, and a new one needs a key",
        "line 9: taken: addAccount would fail: KEY_TAKEN",
        "line 10: south/sam: you manage only the accounts of north",
        "line 11: typo: there is no such account",
        "nothing was signed",
      ].map((text) => expect.stringContaining(text)),
    );
    expect({ status, out }).toEqual({ status: 1, out: "" });
    expect(await find("north/good")).toBeUndefined();
  });

  test("A file confirms a new account only if it lists the account's only key", async () => {
    await as("ann").submit.addAccount({ name: "eve", roles: ["treasurer"], key: makeKey("held-by-ann") });
    await as("held-by-ann").submit.addKey({ key: makeKey("eve") });
    write("name,roles", "eve,treasurer");
    expect((await importAs("bob")).out).toContain("north/eve  unchanged");
    write("name,roles,key", "eve,treasurer,eve.key");
    expect(await importAs("bob")).toMatchObject({ status: 1, err: expect.stringContaining("it has further keys") });
    expect(await find("north/eve")).toHaveProperty("unconfirmed");
    expect(await cairn("accounts confirm --all --key bob --yes")).toMatchObject({ status: 0 });
    expect(await find("north/eve")).not.toHaveProperty("unconfirmed");
  });

  test("A file does not approve a request that has another key than its row", async () => {
    const { request } = (
      await as("sam").submit.addAccount({ name: "max", roles: ["admin"], key: makeKey("held-by-sam") })
    ).result;
    write("name,roles,key", `max,admin,${makeKey("max")}`);
    expect((await cairn("accounts import staff.csv --key sue --dry-run")).out).toMatch(
      new RegExp(`signs:\n  addAccount .*\n    request ${request.slice(0, 12)} also waits`),
    );
    await as("sam").submit.withdrawApproval({ request });
  });

  test("One administrator suspends an account, an import leaves it so, and two lift the suspension", async () => {
    write("name,roles,key", `leo,buyer,${makeKey("leo")}`);
    await importAs("ann");
    const { request } = (await as("leo").submit.poll({ id: "farewell" })).result;
    expect(await cairn("accounts suspend leo bob --key ann --yes")).toMatchObject({
      status: 1,
      out: "",
      err: expect.stringContaining("north/bob is an administrator"),
    });
    expect(await cairn("accounts suspend leo --key ann --yes")).toMatchObject({ status: 0 });
    expect((await cairn(`requests show ${request}`)).out).toMatch(/^status +void \(REQUESTER_CHANGED\)$/m);
    expect(await cairn("requests --key leo")).toMatchObject({ status: 1, err: expect.stringContaining("suspended") });
    expect(await importAs("bob")).toMatchObject({ status: 0, out: "north/leo  unchanged\n" });
    expect(await cairn("accounts lift leo --key ann --yes")).toMatchObject({ status: 4 });
    expect((await cairn("accounts")).out).toMatch(/^north\/leo +buyer +suspended by north\/ann +-$/m);
    expect(await cairn("accounts lift leo --key bob --yes")).toMatchObject({ status: 0 });
    expect(await cairn("requests --key leo")).toMatchObject({ status: 0 });
  });

  test("An account adds a spare key, and removes the first one with it", async () => {
    await as("ann").submit.addAccount({ name: "kim", roles: [], key: makeKey("kim") });
    const spare = makeKey("spare");
    expect(await cairn("accounts add-key spare --key kim --yes")).toMatchObject({ status: 0 });
    expect(await cairn("accounts change kim --new-key spare --key ann --yes")).toMatchObject({ status: 1 });
    expect(await cairn("accounts remove-key kim --key spare --yes")).toMatchObject({ status: 0 });
    expect(await find("north/kim")).toMatchObject({ keys: [spare] });
    expect(await cairn("accounts remove bob --key spare --yes")).toMatchObject({
      status: 1,
      err: expect.stringContaining("lacks the role admin"),
    });
  });
});
