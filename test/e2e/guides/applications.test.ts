/** The guides to writing and debugging an application, from `cairn new` to an upgrade by two producers. */
// @module-tag release
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { Programmer, sampleOf } from "./project.ts";
import { Terminal } from "./terminal.ts";

const terminal = new Terminal({ basePort: await reservePorts() });
const programmer = new Programmer(terminal);
const guide = new Guide("applications", { type: (line) => programmer.type(line) })
  .learn("HASH", /^code +([0-9a-f]{64})/m)
  .learn("PROPOSAL", /producers approve ([0-9a-f]{8,})/);
const debugging = new Guide("debugging", {
  type: (line) =>
    line.includes("--inspect-brk")
      ? terminal.start(line.replace("--inspect-brk", "$&=26606"), /ws:\S+\n/)
      : programmer.type(`${line} 26605`),
});

const read = (file: string): string => readFileSync(join(terminal.dir, "tickets", file), "utf8");
const write = (file: string, text: string): void => programmer.write(join("tickets", file), text);

/**
 * Attaches to the debugger at a port, and sets a breakpoint in the operation `open`.
 * @param cause makes the process run the operation
 * @returns the variable `id` at the breakpoint
 */
async function idAtBreakpoint(port: number, cause?: () => Promise<unknown>): Promise<unknown> {
  const targets = await (await fetch(terminal.withOwnPorts(`http://127.0.0.1:${port}/json/list`))).text();
  const socket = new WebSocket(JSON.parse(targets)[0].webSocketDebuggerUrl);
  onTestFinished(() => socket.close());
  await once(socket, "open");
  const send = (method: string, params = {}, id = 0): void => socket.send(JSON.stringify({ id, method, params }));
  const [isSet, found] = [Promise.withResolvers<void>(), Promise.withResolvers<unknown>()];
  socket.addEventListener("message", ({ data }) => {
    const { id, method, params, result } = JSON.parse(data);
    if (id === 1) isSet.resolve();
    if (id === 2) found.resolve(result.result.value);
    if (method !== "Debugger.paused") return;
    const frame = { callFrameId: params.callFrames[0].callFrameId, expression: "id" };
    if (params.hitBreakpoints?.length > 0) send("Debugger.evaluateOnCallFrame", frame, 2);
    send("Debugger.resume");
  });
  const lineNumber = read("src/application.ts")
    .split("\n")
    .findIndex((line) => line.includes("tickets.set"));
  send("Debugger.enable");
  send("Debugger.setBreakpointByUrl", { urlRegex: "tickets/src/application\\.ts", lineNumber }, 1);
  await isSet.promise;
  send("Runtime.runIfWaitingForDebugger");
  await cause?.();
  return found.promise;
}

const step = story("A reader writes, tests, debugs, deploys and upgrades an application");

step("A reader makes a project, and calls it from the command line, a seed and a program", async () => {
  expect(await guide.follow("Create a project")).toContain("It leaks");
  write("seed.ts", sampleOf("applications", "Initial state, seeds and key names"));
  await terminal.type("cairn console seed.ts");
  await terminal.type("cairn keys generate server.key");
  const headings = ["Call your application", "Submit again after a crash", "Choose a deadline"];
  write("program.ts", headings.map((each) => sampleOf("client", each)).join(""));
  expect(await terminal.type("node program.ts")).toMatch(/It drips[^]*\nNO_TICKET\ntrue\n$/);
  await terminal.stop("cairn dev");
});

step("The project's tests pass, and so do the samples and their types", async () => {
  write("test/sample.test.ts", guide.text("Test an application", "ts"));
  const printed = await guide.follow("Test an application");
  expect(printed).toMatch(/pass 2\n.*fail 0\n/);
  expect(printed).not.toContain("NEVER SUCCEEDED");
});

step("A debugger stops in an operation, in a running node and in a replay", async () => {
  const call = () => terminal.type(`cairn call open '{"id": "d", "title": "Stop"}' --key me`);
  await debugging.follow("Set breakpoints");
  expect(await idAtBreakpoint(26605, call)).toBe("d");
  await terminal.stop("cairn dev", "SIGKILL");
  await terminal.type("ln -s ../node_modules .");
  await debugging.follow("Replay old blocks");
  expect(await idAtBreakpoint(26606)).toBe("a");
  await terminal.stop("--inspect-brk", "SIGKILL");
});

step("Two producers run the packed application, and upgrade it", async () => {
  await guide.follow("Pack and deploy an application");
  await terminal.type(`cairn call open '{"id": "a", "title": "It leaks"}' --key me`);
  await guide.follow("Upgrade an application");
  const edited = read("src/application.ts")
    .replace("owner: z.string(),", "$& priority: z.int(),")
    .replace("id: z.string(), title: z.string()", "$&, priority: z.int().default(1)")
    .replace("{ id, title", "$&, priority")
    .replace("owner: author", "$&, priority");
  write("src/application.ts", edited);
  write("src/upgrade.ts", sampleOf("applications", "Upgrade an application"));
  write("test/upgrade.test.ts", sampleOf("applications", "Test a conversion"));
  await terminal.type("node test/upgrade.test.ts && npm run typecheck");
  expect(await guide.follow("Propose the new version")).toContain("upgradeFrom");
  await terminal.type(`cairn call open '{"id": "b", "title": "It drips", "priority": 2}' --key me`);
  expect(JSON.parse(await terminal.type("cairn query list"))).toMatchObject([
    ["a", { priority: 0 }],
    ["b", { priority: 2 }],
  ]);
});
