/**
 * Runs the commands of the recipes for Kubernetes, Docker and systemd with bubblewrap: as an ordinary user, on a
 * read-only root, with only the recipe's volumes and variables, and in a network of their own.
 */
// @module-tag release
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  cpSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { blocksOf, commandsOf, readGuide } from "../e2e/guides/page.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const ROOT = join(import.meta.dirname, "../..");
const USER = 1000;
const WAIT = { timeout: 120_000, interval: 250 };
const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");
const canSandbox =
  process.getuid?.() === 0 && spawnSync("bwrap", ["--unshare-net", "--ro-bind", "/", "/", "true"]).status === 0;

interface Sandbox {
  /** Arguments of bubblewrap that mount the volumes. */
  readonly mounts: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/** Opens a network that has only a loopback interface. @returns functions that run commands in it */
async function openMachine() {
  const bin = scratchDirectory();
  chmodSync(bin, 0o755);
  symlinkSync("/opt/cairn/bin/cairn.js", join(bin, "cairn"));
  symlinkSync("/opt/node", join(bin, "node"));
  const network = spawn("bwrap", [
    "--unshare-net",
    "--die-with-parent",
    "--ro-bind",
    "/",
    "/",
    "sh",
    "-c",
    "echo $$; exec cat",
  ]);
  onTestFinished(() => void network.stdin.end());
  const pid = String((await once(network.stdout, "data"))[0]).trim();
  const toArguments = ({ mounts, env }: Sandbox, command: readonly string[]): string[] =>
    [
      ["--target", pid, "--net", "bwrap", "--unshare-pid", "--clearenv"],
      ["/usr", "/etc", "/bin", "/lib", "/lib64"].map((path) => ["--ro-bind-try", path, path]),
      ["--perms", "755", "--dir", "/opt", "--ro-bind", ROOT, "/opt/cairn", "--ro-bind", process.execPath, "/opt/node"],
      ["--ro-bind", bin, "/opt/bin", "--proc", "/proc", "--dev", "/dev", ...mounts, "--remount-ro", "/"],
      Object.entries({ PATH: "/opt/bin:/usr/bin:/bin", HOME: "/home/node", ...env }).map((each) => [
        "--setenv",
        ...each,
      ]),
      ["--die-with-parent", "setpriv", `--reuid=${USER}`, `--regid=${USER}`, "--clear-groups", "--no-new-privs"],
      command,
    ].flat(2);
  return {
    run: (sandbox: Sandbox, ...command: string[]): string =>
      execFileSync("nsenter", toArguments(sandbox, command), { encoding: "utf8", stdio: "pipe" }),
    start(sandbox: Sandbox, ...command: string[]): ChildProcess {
      const child = spawn("nsenter", toArguments(sandbox, command), { stdio: ["ignore", "pipe", "pipe"] });
      let log = "";
      for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (log += text));
      onTestFinished(({ task }) => {
        child.kill("SIGKILL");
        if (task.result?.state === "fail") console.error(log);
      });
      return child;
    },
  };
}

/** A program that prints the HTTP status of a request to the node. Under TLS it expects the name of the Service. */
const STATUS_SCRIPT = `const [, scheme, request, token] = process.argv;
  const [path, method = "GET"] = request.split(" ").reverse();
  const headers = { host: "cairn:26601", ...(token && { authorization: "Bearer " + token }) };
  const onAnswer = (answer) => (console.log(answer.statusCode), process.exit());
  require(scheme).request(scheme + "://127.0.0.1:26601" + path, { method, headers }, onAnswer).end();`;

const GUIDE_LINES = blocksOf(readGuide("follower")).flatMap((block) => commandsOf(block).map(({ line }) => line));
const findGuideLine = (start: string): string => GUIDE_LINES.find((line) => line.startsWith(start))!;

/** Makes the tokens and the certificate by the commands of the guide. */
function makeSecrets() {
  const dir = scratchDirectory();
  for (const start of ["(umask ", "openssl req "])
    execFileSync("sh", ["-ec", findGuideLine(start)], { cwd: dir, stdio: "pipe" });
  return { dir, token: readFileSync(join(dir, "app.token"), "utf8").trim() };
}

/** Expects that a program reads with its token, cannot administer the node, and gets nothing without the token. */
function expectProgramRights(fetchStatus: (request: string, token?: string) => number, token: string): void {
  expect([fetchStatus("/v1/blocks/0"), fetchStatus("/v1/blocks/0", token)]).toEqual([401, 200]);
  expect(fetchStatus(`POST /v1/peers/${"ab".repeat(32)}/off`, token)).toBe(403);
}

/** Makes the volumes of a manifest's pod, as Kubernetes does for `fsGroup`. */
async function openPod(manifest: string) {
  const { spec } = parseAllDocuments(read(`packaging/${manifest}`), { version: "1.1" })
    .map((each) => each.toJS())
    .find(({ kind }) => kind === "StatefulSet").spec.template;
  expect(spec.securityContext).toMatchObject({ runAsUser: USER, runAsGroup: USER, fsGroup: USER });
  const volumes = scratchDirectory();
  for (const name of ["data", "tmp", "chain"]) {
    mkdirSync(join(volumes, name));
    chownSync(join(volumes, name), 0, USER);
    chmodSync(join(volumes, name), 0o2775);
  }
  mkdirSync(join(volumes, "data/lost+found"));
  const secrets = makeSecrets();
  const { secretName, defaultMode } = spec.volumes.find(({ name }) => name === "http").secret;
  mkdirSync(join(volumes, "http"));
  const creation = findGuideLine(`kubectl create secret generic ${secretName} `);
  for (const [, key, file = key] of creation.matchAll(/--from-file=([\w.]+)(?:=(\S+))?/g)) {
    cpSync(join(secrets.dir, file), join(volumes, "http", key));
    chownSync(join(volumes, "http", key), 0, USER);
    chmodSync(join(volumes, "http", key), defaultMode);
  }
  const toSandbox = ({ volumeMounts, env = [], securityContext }): Sandbox => {
    expect(securityContext.readOnlyRootFilesystem).toBe(true);
    return {
      mounts: volumeMounts.flatMap(({ name, mountPath }) => [
        name === "chain" || name === "http" ? "--ro-bind" : "--bind",
        join(volumes, name),
        mountPath,
      ]),
      env: { HOSTNAME: "cairn-0", ...Object.fromEntries(env.map(({ name, value }) => [name, value])) },
    };
  };
  const [[init], [main]] = [spec.initContainers, spec.containers];
  const machine = await openMachine();
  const exec = (...command: string[]): string => machine.run(toSandbox(main), ...command);
  const fetchStatus = (request: string, token = ""): number =>
    Number(exec("node", "-e", STATUS_SCRIPT, "https", request, token));
  for (const probe of [main.livenessProbe, main.readinessProbe]) expect(probe.httpGet.scheme).toBe("HTTPS");
  return {
    volumes,
    main,
    exec,
    fetchStatus,
    execInInit: (...command: string[]): string => machine.run(toSandbox(init), ...command),
    runInit: () => once(machine.start(toSandbox(init), ...init.command), "exit"),
    /** Starts the node, and checks that it is private and has the memory that the pod requests. */
    async startNode(): Promise<ChildProcess> {
      const node = machine.start(toSandbox(main), "cairn", ...main.args);
      await expect.poll(() => fetchStatus(main.livenessProbe.httpGet.path), WAIT).toBe(200);
      expectProgramRights(fetchStatus, secrets.token);
      const megabytes = (Number(/^(\d+)Gi$/.exec(main.resources.requests.memory)?.[1]) * 1024 * 3) / 4;
      expect(exec("cairn", "config", "show", "/data")).toMatch(new RegExp(`node.memoryMegabytes +${megabytes} `));
      return node;
    },
  };
}

async function cairn(dir: string, line: string): Promise<void> {
  const { status, err } = await answerOf(line.split(" "), dir);
  expect(status, err).toBe(0);
}

/** Founds a private chain whose producer does not run. @returns the path of its genesis */
async function foundChain(): Promise<string> {
  const dir = scratchDirectory();
  await cairn(dir, "member north --address 127.0.0.1:26700");
  await cairn(dir, "found north/north.member.json --name trade");
  return join(dir, "genesis.json");
}

describe.skipIf(!canSandbox)("The recipes, as an ordinary user on a read-only root", { timeout: 300_000 }, () => {
  test("A follower's pod joins a private chain, and serves it only with the token", async () => {
    const pod = await openPod("kubernetes.yaml");
    cpSync(await foundChain(), join(pod.volumes, "chain/genesis.json"));
    expect(await pod.runInit()).toEqual([0, null]);
    await pod.startNode();
    expect(pod.exec("cairn", "keys", "show", "/data")).toMatch(/^[0-9a-f]{64}\n$/);
    expect(JSON.parse(pod.exec("cairn", "status", "--json")).node.name).toBe("cairn-0");
    expect(() => pod.exec("touch", "/opt/file")).toThrow(/Read-only/);
  });

  test("A producer's pod founds a chain by the commands of the guide, and goes on after it is killed", async () => {
    const pod = await openPod("kubernetes-producer.yaml");
    const [member, print, joinChain, finish] = [
      ...read("docs/guides/follower.md").matchAll(/^kubectl exec .*-c setup -- ([^>\n]*)/gm),
    ].map(([, line]) => line.replace("HOST", "127.0.0.1").trim().split(" "));
    const initialised = pod.runInit();
    pod.execInInit(...member);
    const founder = scratchDirectory();
    writeFileSync(join(founder, "north.member.json"), pod.execInInit(...print));
    await cairn(founder, "found north.member.json --name trade");
    cpSync(join(founder, "genesis.json"), join(pod.volumes, "tmp/founding/genesis.json"));
    expect(pod.execInInit(...joinChain, "--yes")).toContain("is a producer");
    pod.execInInit(...finish);
    expect(await initialised).toEqual([0, null]);
    const node = await pod.startNode();
    await expect.poll(() => pod.fetchStatus(pod.main.readinessProbe.httpGet.path), WAIT).toBe(200);
    pod.exec("cairn", "kv", "put", "greeting", "hello");
    pod.exec("cairn", "producers", "propose", "/data", "--limit", "expiryAheadMs=120000");

    node.kill("SIGKILL");
    await once(node, "close");
    execFileSync("sh", ["-ec", "rm -r tmp/*; chmod -R g+rw data"], { cwd: pod.volumes });
    expect(await pod.runInit()).toEqual([0, null]);
    await pod.startNode();
    pod.exec("cairn", "kv", "put", "again", "1");
    expect(pod.exec("cairn", "kv", "get", "greeting")).toBe("hello\n");
  });

  test("Docker's container serves a program with its token, and its health check and commands need none", async () => {
    const host = scratchDirectory();
    for (const name of ["data", "tmp"]) mkdirSync(join(host, name));
    const secrets = makeSecrets();
    cpSync(await foundChain(), join(host, "tmp/genesis.json"));
    cpSync(join(secrets.dir, "tokens"), join(host, "tmp/tokens"));
    execFileSync("chown", ["-R", `${USER}:${USER}`, host]);
    const settings = `${read("packaging/Containerfile")} ${findGuideLine("docker run -d ")}`;
    const container = {
      mounts: ["/data", "/tmp"].flatMap((path) => ["--bind", join(host, path), path]),
      env: Object.fromEntries(settings.matchAll(/(?:^ENV| -e) (\w+)=(\S+)/gm).map(([, ...pair]) => pair)),
    };
    const machine = await openMachine();
    machine.run(container, "cairn", "join", "/data", "/tmp/genesis.json", "--yes");
    const copy = findGuideLine("docker run --rm -i -v ").replace(/.* cairn (-c .*< )/, "sh $1/tmp/");
    machine.run(container, "sh", "-c", copy);
    machine.start(container, "cairn", "start", "/data");
    await expect.poll(() => machine.run(container, "cairn", "status"), WAIT).toContain("trade");
    expectProgramRights(
      (request, token = "") => Number(machine.run(container, "node", "-e", STATUS_SCRIPT, "http", request, token)),
      secrets.token,
    );
  });

  test("The systemd unit's command runs with only the unit's paths writable, and its user's commands need no token", async () => {
    const unit = read("packaging/cairn.service");
    const readValue = (name: string): string => new RegExp(`^${name}=(.*)$`, "m").exec(unit)?.[1] ?? "";
    const host = scratchDirectory();
    const [state, cache] = [`/var/lib/${readValue("StateDirectory")}`, `/var/cache/${readValue("CacheDirectory")}`];
    for (const path of [state, cache, "/mnt/disk", "/tmp"]) mkdirSync(join(host, path), { recursive: true });
    cpSync(await foundChain(), join(host, "tmp/genesis.json"));
    execFileSync("chown", ["-R", `${USER}:${USER}`, host]);
    const bind = (path: string): string[] => ["--bind", join(host, path), path];
    const mounts = ["/var", "/mnt"].flatMap((path) => ["--ro-bind", join(host, path), path]);
    mounts.push(...[state, cache, "/tmp"].flatMap(bind));
    // Both systemd and sudo take HOME from the user's entry.
    const HOME = /^useradd .*--home-dir (\S+)/m.exec(read("docs/guides/operate.md"))![1];
    const env = { HOME, ...Object.fromEntries([readValue("Environment").replace("%C", "/var/cache").split("=")]) };
    const machine = await openMachine();
    machine.run({ mounts, env }, "cairn", "join", state, "/tmp/genesis.json", "--yes");
    symlinkSync("/mnt/disk", join(host, state, "documents"));
    const write = (): string => machine.run({ mounts, env }, "touch", `${state}/documents/file`);
    expect(write).toThrow(/Read-only/);
    // Like systemd, this follows the link.
    mounts.push(...bind(readlinkSync(join(host, readValue("ReadWritePaths").replace(/^-/, "")))));
    write();
    machine.start({ mounts, env }, ...readValue("ExecStart").split(" "));
    await expect.poll(() => machine.run({ mounts, env: { HOME } }, "cairn", "status"), WAIT).toContain("trade");
  });
});
