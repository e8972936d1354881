/** A chain of real nodes in this process is closed while it runs, and then changes its followers and its producer. */
// @module-tag release
import { spawnSync } from "node:child_process";
import { chmodSync, copyFileSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import type { Finding } from "../../../src/diagnosis/finding.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { readFollowerDecisions, readFollowerLists } from "../../../src/directory/followersFile.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import type { NodeApi } from "../../../src/node/apiTypes.ts";
import { PROTOCOL_VERSION } from "../../../src/node/version.ts";
import { startNode as startLinks, stopAll } from "../../net/link/nodes.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { awaitStoredHeight } from "../../fixtures/storedHeight.ts";

const NAMES = ["first", "friend", "outsider", "second", "late", "latest"] as const;
type Name = (typeof NAMES)[number];
const WAIT = { timeout: 60_000, interval: 50 };

const root = scratchDirectory();
const port = await reservePorts();
const running = new Map<Name, { readonly api: NodeApi; stop(): Promise<void> }>();

const addressOf = (name: Name): string => `127.0.0.1:${port + 10 * NAMES.indexOf(name)}`;
const httpOf = (name: Name): string => `127.0.0.1:${port + 10 * NAMES.indexOf(name) + 1}`;
const run = (words: string) => answerOf(words.split(" "), root);
const apiOf = (name: Name): NodeApi => running.get(name)?.api as NodeApi;
const keyOf = (name: Name): string => directoryOf(name).key.publicKey;
const has = (name: Name, key: string): boolean => apiOf(name).read(Buffer.from(key), "head") !== undefined;
const problemOf = (name: Name, code: string) =>
  apiOf(name)
    .status()
    .problems?.find((each) => each.code === code);
const awaitStored = (name: Name) => awaitStoredHeight(join(root, name), apiOf(name).status().irreversible.height);
const awaitProblem = (name: Name, code: string) => vi.waitUntil(() => problemOf(name, code), WAIT);

async function cairn(words: string): Promise<string> {
  const { status, out, err } = await run(words);
  expect(status, `${words}: ${err}`).toBe(0);
  return out;
}

function directoryOf(name: Name) {
  const read = readNodeDirectory(join(root, name), {});
  if (!read.ok) throw new Error(read.error.messages.join());
  return read.value;
}

function flagsOf(name: Name): string {
  return `--application kv --listen ${addressOf(name)} --http ${httpOf(name)}`;
}

function joinChain(name: Name, ...flags: string[]): Promise<string> {
  return cairn([`join ${name} first/genesis.json --yes`, flagsOf(name), ...flags].join(" "));
}

async function start(name: Name, listen = addressOf(name)): Promise<void> {
  const { dir, config, genesis, key } = directoryOf(name);
  const node = await startNode({
    dir,
    config: { ...config, p2p: { ...config.p2p, listen } },
    genesis,
    key,
    log: SILENT,
    onFatal: (error) => expect.fail(error.message),
  });
  const http = await startHttp(node.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
  running.set(name, { api: node.api, stop: () => http.close().then(() => node.stop()) });
}

async function stop(name: Name): Promise<void> {
  await running.get(name)?.stop();
  running.delete(name);
}

/** Writes a key. @returns the id of the transaction */
async function put(name: Name, key: string): Promise<string> {
  return JSON.parse(await cairn(`kv put ${key} value --url http://${httpOf(name)} --json`)).id;
}

beforeAll(async () => {
  await cairn(`init first --open ${flagsOf("first")}`);
  for (const name of ["friend", "outsider", "second"] as const) await joinChain(name);
  await joinChain("late", `--peer ${addressOf("second")}`);
});
afterAll(() => Promise.all(NAMES.map(stop)));

/** A follower is admitted while the chain is open and its producer is stopped. */
async function admitWhileOpen(): Promise<void> {
  const answer = await cairn(`followers admit first ${keyOf("friend")} --name friend`);
  expect(answer).toMatch(/^admitted friend .*\nThis takes effect as soon as first runs.*\nThe chain is open/);
  for (const name of ["first", "friend", "outsider"] as const) await start(name);
  await put("first", "open");
  await vi.waitUntil(() => has("friend", "open") && has("outsider", "open"), WAIT);
  const admitted = apiOf("first")
    .peers()
    .map((peer) => [peer.name, peer.admitted]);
  expect(Object.fromEntries(admitted)).toEqual({ friend: true, outsider: false });
  expect(await cairn("followers outsider")).toMatch(new RegExp(`friend +${keyOf("friend")} +first`));
}

/** Closing the chain cuts off the outsider, whose status says what to ask for. */
async function closeChain(): Promise<void> {
  const closed = await run(`producers propose first --private --url http://${httpOf("first")} --json`);
  expect([closed.status, JSON.parse(closed.out).cutOff]).toEqual([0, [{ key: keyOf("outsider"), name: "outsider" }]]);
  expect(closed.err).toContain(`outsider  ${keyOf("outsider")}`);
  await put("first", "closed");
  await vi.waitUntil(() => has("friend", "closed"), WAIT);
  const { message, action } = await awaitProblem("outsider", "LOCKED_OUT");
  expect(message).toMatch(/the chain is private, and node \w{12} is not admitted/);
  expect(action).toContain(`cairn followers admit DIR ${keyOf("outsider")} --name outsider`);
  expect(has("outsider", "closed")).toBe(false);
  await awaitStored("first");
  const copies = ["first", `http://${httpOf("first")}`].flatMap((where, index) => [
    `inspect ${where} export --to 1 --out copy${index}.jsonl`,
    `backup create ${where} copy${index}.backup`,
    `snapshot create ${where} --out copy${index}.snapshot`,
  ]);
  for (const words of copies) await cairn(words);
  await cairn("backup restore copy0.backup restored --genesis first/genesis.json");
  for (const name of ["first", "friend", "restored", ...copies.map((words) => words.split(" ").at(-1) as string)])
    expect(statSync(join(root, name)).mode & 0o077, name).toBe(0);
  mkdirSync(join(root, "shared.backup"), 0o750);
  await cairn("backup create first shared.backup");
  expect(statSync(join(root, "shared.backup")).mode & 0o777, "a backup keeps the operator's mode").toBe(0o750);
  for (const [mode, guarded] of [
    [0o750, 0o750],
    [0o755, 0o700],
  ] as const) {
    await stop("friend");
    chmodSync(join(root, "friend"), mode);
    await start("friend");
    await put("first", `mode${mode}`);
    await vi.waitUntil(() => has("friend", `mode${mode}`), WAIT);
    expect(statSync(join(root, "friend")).mode & 0o777, "a start keeps only a chosen group").toBe(guarded);
  }
  expect(apiOf("first").status().health?.state).toBe("healthy");
  await stop("outsider");
  const doctor = await run("doctor outsider");
  expect([doctor.status, doctor.out]).toEqual([1, expect.stringContaining(`admit DIR ${keyOf("outsider")}`)]);
}

/** A node without a gate is refused, and is not told the name of the refusing node. */
async function refuseNodeWithoutGate(): Promise<void> {
  const stranger = await startLinks({
    seed: 9,
    init: { versionMajor: PROTOCOL_VERSION.major, chainId: apiOf("first").chainId },
  });
  stranger.links.setDialTarget(addressOf("first"));
  await stranger.seen.first("refused");
  expect(stranger.links.listConnectFailures()).toMatchObject([{ name: "", reason: "notAdmitted", by: "peer" }]);
  expect(stranger.seen.of("message")).toEqual([]);
  await stopAll();
}

/** An outsider checks a proof of a private chain with the genesis alone. */
async function proveToOutsider(): Promise<void> {
  const id = await put("first", "proven");
  writeFileSync(join(root, "proof.json"), await cairn(`tx show ${id} --proof --url http://${httpOf("first")}`));
  await cairn("tx verify proof.json --genesis outsider/genesis.json");
  const checker = join(import.meta.dirname, "../../../tools/proofs/check_proof.py");
  const python = spawnSync("python3", [checker, "--genesis", "outsider/genesis.json", "proof.json"], {
    cwd: root,
    encoding: "utf8",
  });
  if (python.error === undefined) expect(python.status, python.stdout + python.stderr).toBe(0);
}

/** A revocation closes the follower's link, and an older file of the producer does not bring it back. */
async function revokeFollower(): Promise<void> {
  const [file, backup] = [join(root, "first/followers.json"), join(root, "backup.json")];
  copyFileSync(file, backup);
  expect(await cairn("followers revoke first friend")).toMatch(/^revoked friend \(\w{12}\)\n$/);
  await put("first", "revoked");
  expect((await awaitProblem("friend", "LOCKED_OUT")).message).toContain("has had its admission revoked");
  copyFileSync(backup, file);
  expect((await awaitProblem("first", "FOLLOWERS_DIFFER")).message).toContain("has revoked");
  expect([has("friend", "revoked"), apiOf("first").peers()]).toEqual([false, []]);
  expect(
    apiOf("first")
      .nodes()
      .nodes.map(({ name }) => name),
  ).toEqual(["first"]);
  await stop("friend");
}

/** The command refuses what it cannot do, and says why. */
async function refuseWrongCommands(): Promise<void> {
  const refusal = async (words: string) => run(`followers ${words}`).then(({ status, err }) => `${status} ${err}`);
  expect(await refusal("admit first 1234")).toMatch(/^2 .*is not a public key/);
  expect(await refusal(`admit first ${keyOf("late")} --name ${"ü".repeat(33)}`)).toMatch(/^2 .*at most 64 bytes/);
  expect(await refusal("admit first missing.member.json")).toMatch(/^3 .*missing\.member\.json/);
  expect(await refusal(`admit friend ${keyOf("late")}`)).toMatch(/^1 .*only producers admit followers.*: first/);
  expect(await refusal("revoke first nobody")).toMatch(/^1 .*is not a follower of this producer/);
  expect(await refusal("revoke first first")).toMatch(/^1 .*is a producer/);
}

/** A newcomer syncs before it is proposed, and the producer that it replaces learns why it is refused. */
async function replaceProducer(): Promise<void> {
  const member = { name: "second", key: keyOf("second"), address: addressOf("second") };
  writeFileSync(join(root, "second.member.json"), JSON.stringify(member));
  await cairn("followers admit first second.member.json");
  await start("second");
  await vi.waitUntil(() => has("second", "revoked"), WAIT);
  const newcomer = `${member.key},second,${member.address}`;
  await cairn(`producers propose first --replace first=${newcomer} --url http://${httpOf("first")}`);
  await put("second", "handed");
  expect((await awaitProblem("first", "LOCKED_OUT")).message).toContain("was removed from its producers");
  expect(has("first", "handed")).toBe(false);
  expect(
    apiOf("second")
      .nodes()
      .nodes.map(({ name }) => name),
  ).toEqual(["second"]);
  await stop("first");
}

/** A node with only the genesis links with a producer that the genesis does not name. */
async function joinByGenesis(): Promise<void> {
  await awaitStored("second");
  await cairn(`followers admit second ${keyOf("late")} --name late`);
  await start("late");
  await vi.waitUntil(() => has("late", "handed"), WAIT);
  expect(
    apiOf("late")
      .peers()
      .map(({ name }) => name),
  ).toEqual(["second"]);
  const { followers } = JSON.parse(await cairn("followers late --json"));
  expect(followers).toMatchObject([{ name: "late", producer: { key: keyOf("second") } }]);
}

/** An admission ends when its follower becomes a producer, unless it was a producer already. */
async function promoteFollower(): Promise<void> {
  const signed = (): string[] =>
    apiOf("second")
      .admissions()
      .map(({ name }) => name);
  const add = () => cairn(`producers propose second --add ${keyOf("friend")},friend,${addressOf("friend")}`);
  const remove = () => cairn("producers propose second friend --remove friend --keep-access");
  const isEndSigned = (): boolean => {
    const [inFile, lists] = [readFollowerDecisions(join(root, "second")), readFollowerLists(join(root, "second"))];
    const endedAt = inFile.value.find(({ key }) => key === keyOf("friend")).at + 1;
    return lists.value.some(({ decisions }) => decisions.some(({ at, admitted }) => at === endedAt && !admitted));
  };
  await cairn(`followers admit second ${keyOf("friend")} --name friend`);
  await start("friend");
  await vi.waitUntil(() => has("friend", "handed"), WAIT);
  // While this lock is held, chain.db lags behind the node, and the command does not see the new producer.
  const lock = new Database(join(root, "second/chain.db")).exec("BEGIN IMMEDIATE");
  await add();
  const answer = cairn(`followers admit second ${keyOf("friend")} --name promoted`);
  await vi.waitUntil(() => readFileSync(join(root, "second/followers.json"), "utf8").includes("promoted"), WAIT);
  await vi.waitUntil(isEndSigned, WAIT).finally(() => lock.close());
  expect(await answer).toContain("keeps it connected if it is removed");
  await remove();
  await put("second", "demoted");
  await vi.waitUntil(() => has("friend", "demoted"), WAIT);
  expect(signed()).toContain("promoted");
  await add();
  expect(signed()).not.toContain("promoted");
  await remove();
  await put("second", "removed");
  expect((await awaitProblem("friend", "LOCKED_OUT")).message).toContain("was removed from its producers");
  expect([has("friend", "removed"), problemOf("second", "FOLLOWERS_DIFFER")]).toEqual([false, undefined]);
  await stop("friend");
}

/** A follower stays admitted when its producer rotates its key, and the old key does not. */
async function rotateProducerKey(): Promise<void> {
  const old = keyOf("second");
  // The operator has put back a file from before the admission.
  writeFileSync(join(root, "second/followers.json"), '{"followers": []}');
  await cairn("keys rotate second");
  await vi.waitUntil(
    () =>
      apiOf("late")
        .peers()
        .some(({ key }) => key !== old),
    WAIT,
  );
  await put("second", "rotated");
  await vi.waitUntil(() => has("late", "rotated"), WAIT);
  for (const name of ["late", "second"]) {
    const { followers } = JSON.parse(await cairn(`followers ${name} --json`));
    expect(followers).toMatchObject([{ name: "late", producer: { key: keyOf("second") } }]);
  }
}

/** A node finds a chain whose producers have all got other keys at the addresses that it knows. */
async function findRotatedProducer(): Promise<void> {
  await stop("second");
  await start("second", addressOf("first"));
  await joinChain("latest");
  const linkFindings = async (): Promise<Finding[]> =>
    JSON.parse((await run("doctor latest --json")).out).findings.filter(({ check }: Finding) => check === "links");
  await expect.poll(linkFindings, WAIT).toContainEqual(
    expect.objectContaining({
      severity: "critical",
      action: expect.stringContaining(`admit DIR ${keyOf("latest")}`),
    }),
  );
  await start("latest");
  await vi.waitUntil(() => problemOf("latest", "LOCKED_OUT")?.action.includes(`admit DIR ${keyOf("latest")}`), WAIT);
  await stop("latest");
  await cairn(`followers admit second ${keyOf("latest")}`);
  await expect
    .poll(linkFindings, WAIT)
    .toMatchObject([{ severity: "warning", action: expect.stringContaining("rotated") }]);
  await start("latest");
  await vi.waitUntil(() => has("latest", "rotated"), WAIT);
  await cairn(`followers revoke second ${keyOf("latest")}`);
  await stop("latest");
}

/** A producer that has lost its files learns its decisions from its followers, and revokes nobody. */
async function loseFollowerFiles(): Promise<void> {
  await stop("second");
  for (const file of ["followers.json", "followers.last.json", "admissions.json"]) rmSync(join(root, "second", file));
  await start("second");
  expect((await awaitProblem("second", "FOLLOWERS_DIFFER")).message).toContain(keyOf("late").slice(0, 12));
  await put("second", "lost");
  await vi.waitUntil(() => has("late", "lost"), WAIT);
}

/** A rotation names a follower that the lost file had, and one command keeps or drops it afterwards. */
async function rotateAfterLoss(): Promise<void> {
  const followersAt = async (name: Name) => JSON.parse(await cairn(`followers ${name} --json`)).followers;
  const old = keyOf("second");
  const { status, out, err } = await run("keys rotate second");
  expect([status, err]).toEqual([0, expect.stringContaining("they lose access: late")]);
  expect(out).toMatch(/loses access +follower late \(\w{12}\) of second, unless/);
  await vi.waitUntil(() => keyOf("second") !== old && problemOf("late", "LOCKED_OUT"), WAIT);
  expect(await cairn("followers keep second --yes")).toMatch(/late +\w{64}[^]*kept 1 follower\n$/);
  expect(apiOf("second").admissions()).toMatchObject([{ name: "late", producer: keyOf("second") }]);
  expect(await cairn("followers drop second --yes")).toContain("dropped 1 follower");
  expect(await cairn("followers keep second --yes")).toContain("kept 0 followers");
  expect(await followersAt("second")).toEqual([]);
  expect((await run("followers keep second nobody")).err).toContain(`${old.slice(0, 12)} (a former producer): late`);
  await cairn(`followers admit second ${keyOf("late")}`);
  await put("second", "back");
  await vi.waitUntil(() => has("late", "back"), WAIT);
}

/** A chain that continues a private chain is private. */
async function recoverChain(): Promise<void> {
  await Promise.all(NAMES.map(stop));
  await cairn(`recover late --lost second --producer ${keyOf("late")},late,${addressOf("late")} --confirm`);
  expect(JSON.parse(readFileSync(join(root, "recovered/genesis.json"), "utf8")).private).toBe(true);
}

test("A chain that has become private links only admitted nodes, through changes of its followers, producers and keys", async () => {
  await admitWhileOpen();
  await closeChain();
  await refuseNodeWithoutGate();
  await proveToOutsider();
  await revokeFollower();
  await refuseWrongCommands();
  await replaceProducer();
  await joinByGenesis();
  await promoteFollower();
  await rotateProducerKey();
  await findRotatedProducer();
  await loseFollowerFiles();
  await rotateAfterLoss();
  await recoverChain();
}, 600_000);
