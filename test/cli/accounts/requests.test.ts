/** `cairn requests` against a real node, with and without the option `inbox`. */
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { accounts as accountsV1 } from "../../../src/accounts/v1/index.ts";
import { application, sha256 } from "../../../src/application/index.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";
import { openShop } from "./shop.ts";

const shops = { with: await openShop(true), without: await openShop(false) };
const short = (id: string) => id.slice(0, 12);

describe.each(["with", "without"] as const)("%s the option inbox", (which) => {
  const { cairn, json, ask, as, query } = shops[which];
  const statusOf = async (request: string) => (await query.requestStatus({ request }))?.status;

  test("A listed short id shows a request with its changes, and approves it", async () => {
    const request = await ask("pay", "desk");
    const id = short(request);
    expect((await cairn("requests --key bob")).out).toMatch(
      new RegExp(`^${id} +pay +north/ann +1 +\\S+Z +{"id":"desk"}$`, "m"),
    );
    expect((await cairn("requests --key sam --operation pay")).out).toBe("no request for pay waits for south/sam\n");
    const shown = await cairn(`requests show ${id}`);
    expect(shown.out).toMatch(/^missing +north\/bob can approve$/m);
    expect(shown.out).toMatch(/would do this now:\n {2}adds paid "desk": "north\/ann"\n$/);
    const approved = await cairn(`requests approve ${id.toUpperCase()} ${request} --key bob --yes`);
    expect(approved.out).toContain(
      `north/bob signs:\n  approve {"request":"${request}"}\n    north/ann asks for pay {"id":"desk"}\n`,
    );
    expect(approved).toMatchObject({ status: 0, out: expect.stringContaining(`${id}  executed`) });
    expect(await json(`requests show ${id}`)).toMatchObject({ status: "executed", input: { id: "desk" } });
  });

  test("An approval is signed only after a yes, and never in a dry run", async () => {
    const request = await ask("pay", "unsigned");
    expect(await cairn(`requests approve ${request} --key bob`)).toMatchObject({
      status: 1,
      err: expect.stringContaining("add --yes"),
    });
    expect(await json(`requests approve ${request} --key bob --yes --dry-run`)).toMatchObject({
      calls: [{ approve: { request } }],
    });
    expect(await cairn(`requests approve ${request} --key sam --dry-run`)).toMatchObject({
      status: 1,
      out: expect.stringContaining("your call would fail now: south/sam is no party"),
    });
    expect(await statusOf(request)).toBe("waiting");
  });

  test.each([
    ["0123456789ab", 1, "no request's id begins with"],
    ["0".repeat(64), 1, "there is no request"],
    ["4f0c", 2, "8 to 64 hex digits"],
  ])("The wrong id %s keeps the right ones from being signed", async (id, status, message) => {
    const request = await ask("pay", `beside ${id}`);
    const answer = await cairn(`requests approve ${request} ${id} --key bob --yes`);
    expect(answer).toEqual({ status, out: "", err: expect.stringContaining(message) });
    expect(await statusOf(request)).toBe("waiting");
  });

  test("Several approvals exit with 1 if one fails, is void or has ended, and the others run", async () => {
    const requests = [];
    for (const id of ["gone", "broke", "late", "fine"]) requests.push(await ask("pay", id));
    await as("ann").submit.withdrawApproval({ request: requests[0]! });
    await as("ann").submit.close({ id: "late" });
    const { status, out } = await cairn(`requests approve ${requests.join(" ")} --key bob --yes --json`);
    expect(JSON.parse(out).outcomes).toMatchObject([
      { request: requests[0], status: "failed", error: { code: "REQUEST_ENDED" } },
      { request: requests[1], status: "failed", error: { code: "NO_FUNDS" } },
      { request: requests[2], status: "failed", error: { code: "CLOSED" } },
      { request: requests[3], status: "done" },
    ]);
    expect(status).toBe(1);
    expect(await statusOf(requests[3]!)).toBe("executed");
  });

  test("An approval that is not the last exits with 4, names who is missing, and can be withdrawn", async () => {
    const id = short(await ask("agree", "roof"));
    expect(await cairn(`requests approve ${id} --key bob --yes`)).toMatchObject({
      status: 4,
      out: expect.stringContaining(`south/sam or south/sue can approve: cairn requests approve ${id} --key KEY`),
    });
    expect(await cairn(`requests withdraw ${id} --key bob --yes`)).toMatchObject({ status: 0 });
    expect(await json(`requests show ${id}`)).toMatchObject({
      missing: 2,
      canApprove: ["north/bob", "south/sam", "south/sue"],
    });
    expect(await cairn(`requests decline ${id} --key sam --yes`)).toMatchObject({ status: 0 });
    expect((await cairn(`requests show ${id}`)).out).toMatch(/^status +declined/m);
  });

  test("A decline says so if the request goes on waiting for other parties", async () => {
    const id = short(await ask("poll", "lunch"));
    const { status, out } = await cairn(`requests decline ${id} --key sam --yes`);
    expect(out).toContain(`${id} has enough other parties, and is waiting for 1 more approval\nnorth/bob can approve`);
    expect(status).toBe(0);
  });

  test("The lists of an account and of an organisation have the requests that are blocked", async () => {
    const { request } = (await as("sam").submit.pay({ id: "blocked" })).result;
    await as("sam").submit.close({ id: "blocked" });
    expect(await json("requests --mine --account south/sam")).toMatchObject({ requests: [{ request }] });
    expect((await json("requests --organisation south")).requests).toContainEqual(expect.objectContaining({ request }));
    expect(await json("requests --mine --key sue")).toEqual({ requests: [] });
  });

  test("A reservation whose release has failed is listed, and released by a retry", async () => {
    const id = short(await ask("hold", "stock"));
    await as("ann").submit.close({ id: "stock" });
    expect(await cairn(`requests decline ${id} --key bob --yes`)).toMatchObject({
      status: 0,
      out: expect.stringContaining(`cairn requests release ${id}`),
    });
    expect((await cairn("requests --unreleased")).out).toMatch(
      new RegExp(`^${id} +hold +north/ann +declined +"stock"$`, "m"),
    );
    expect((await cairn(`requests show ${id}`)).out).toContain(`cairn requests release ${id}`);
    const release = () => cairn(`requests release ${id} --key sam --yes`);
    expect(await release()).toMatchObject({
      status: 1,
      out: expect.stringContaining("failed: the stock is frozen (FROZEN)"),
    });
    await as("ann").submit.open({ id: "stock" });
    expect(await release()).toMatchObject({ status: 0, out: expect.stringContaining(`${id}  released`) });
    expect(await json("requests --unreleased")).toEqual({ requests: [] });
    expect(await release()).toMatchObject({ status: 1, out: expect.stringContaining("has no failed release") });
  });

  test("An input is shown whole, with the characters that a terminal would obey or hide escaped", async () => {
    const request = await ask("pay", "odd", `${"x".repeat(500)}\x1b[2J\x9b\u202e\u200b\u{e0041}\nend`);
    const escaped = String.raw`${"x".repeat(500)}\u001b[2J\u009b\u202e\u200b\udb40\udc41\nend`;
    expect((await cairn(`requests show ${request}`)).out).toContain(escaped);
    expect((await cairn(`requests approve ${request} --key bob --dry-run`)).out).toContain(escaped);
  });

  test.each([
    ["requests", 2, "say whose requests"],
    ["requests --account bob", 2, "ORGANISATION/NAME"],
    ["requests --account north/eve", 1, "there is no account north/eve"],
    ["requests --organisation west", 1, "there is no organisation west"],
    ["requests approve --key bob", 2, "either the ids of requests, or --all"],
    ["requests approve 0123456789ab --all --key bob", 2, "either the ids of requests, or --all"],
    ["requests approve 0123456789ab --operation pay --key bob", 2, "need --all"],
    ["requests approve --all --operation Pay --key bob", 1, "no request that waits for north/bob fits"],
    ["requests approve --all", 2, "give the key of your account"],
    ["requests aprove 0123456789ab", 2, "approve"],
  ])("The command %s is refused with its reason", async (line, status, message) => {
    expect(await cairn(line)).toEqual({ status, out: "", err: expect.stringContaining(message) });
  });
});

const { cairn, json, as, ask, query, root, makeKey } = shops.with;

test("An inbox of several pages is listed and approved whole, although one receipt cannot hold a batch", async () => {
  const note = "x".repeat(1_500);
  await Promise.all(Array.from({ length: 130 }, (_, index) => as("sue").submit.pay({ id: `bulk ${index}`, note })));
  const other = (await as("sue").submit.poll({ id: "other" })).result.request;
  expect((await json("requests --key sam --operation pay")).requests).toHaveLength(130);
  const { status, out } = await cairn("requests approve --all --operation pay --requester sue --key sam --yes --json");
  const outcomes: { status: string; transaction: string }[] = JSON.parse(out).outcomes;
  expect(outcomes.map((each) => each.status)).toEqual(Array(130).fill("done"));
  expect(new Set(outcomes.map((each) => each.transaction)).size).toSatisfy((size: number) => size > 2 && size < 10);
  expect(status).toBe(0);
  expect((await json("requests --key sam --operation pay")).requests).toEqual([]);
  expect(await query.requestStatus({ request: other })).toMatchObject({ status: "waiting" });
});

test("A short id never approves a request that has replaced the listed one with the same digits", async () => {
  const { requests: count } = (await query.listAccounts({})).find(({ name }) => name === "north/ann")!;
  const predictId = (id: string, number: number) =>
    sha256(JSON.stringify(["pay", { id }, 1, "north/ann", count + number]));
  const harmless = new Map(
    Array.from({ length: 70_000 }, (_, index) => [predictId(`a${index}`, 1).slice(0, 8), `a${index}`]),
  );
  let index = 0;
  while (!harmless.has(predictId(`b${index}`, 2).slice(0, 8))) index++;
  const prefix = predictId(`b${index}`, 2).slice(0, 8);
  const listed = await ask("pay", harmless.get(prefix)!);
  await as("ann").submit.withdrawApproval({ request: listed });
  const planted = await ask("pay", `b${index}`);
  expect([listed, planted].map((id) => id.slice(0, 8))).toEqual([prefix, prefix]);

  const answer = await cairn(`requests approve ${prefix} --key bob --yes`);
  expect(answer).toEqual({
    status: 1,
    out: "",
    err: expect.stringContaining(`several requests' ids begin with ${prefix}`),
  });
  expect(answer.err).toContain(planted);
  expect(await query.requestStatus({ request: planted })).toMatchObject({ status: "waiting" });
});

test("A request names the account whose confirmation is missing", async () => {
  await as("ann").submit.addAccount({ name: "tom", roles: ["treasurer"], key: makeKey("tom") });
  const { out } = await cairn(`requests show ${await ask("spend", "a")} --key bob`);
  expect(out).toContain("no account can approve; a confirmation is missing for north/tom");
});

test("A key without an account is refused", async () => {
  makeKey("stranger");
  expect(await cairn("requests --key stranger")).toMatchObject({
    status: 1,
    err: expect.stringContaining("belongs to no account"),
  });
});

test.each([
  ["kv", undefined, "has no accounts"],
  ["plain", application("plain", {}), "has no accounts"],
  ["first", application("first", {}).use(accountsV1()), "needs accounts/v2"],
])("The application %s is refused, because it lacks version 2 of accounts", async (name, defined, message) => {
  const north = { title: "North", admins: { one: makeKey(`${name}-1`), two: makeKey(`${name}-2`) } };
  const node = await startSoleNode(
    join(root, name),
    defined,
    name === "first" ? { organisations: { north } } : undefined,
  );
  onTestFinished(node.stop);
  for (const command of ["requests", "accounts"])
    expect(await answerOf([command, "--url", node.url], root)).toEqual({
      status: 1,
      out: "",
      err: expect.stringContaining(message),
    });
});
