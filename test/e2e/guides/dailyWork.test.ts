/** The guide to `cairn requests` and `cairn accounts`, on a development chain. */
// @module-tag release
import { expect } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { Programmer, sampleOf } from "./project.ts";
import { Terminal } from "./terminal.ts";

const terminal = new Terminal({ basePort: await reservePorts() });
const programmer = new Programmer(terminal);
const guide = new Guide("daily-work", programmer).learn("ID", /^([0-9a-f]{12}) +pay /m);
const step = story("Two administrators follow the guide to requests and accounts");

step("A file adds three accounts with one command of each administrator", async () => {
  const manifest = { type: "module", ...JSON.parse(guide.text("Start a chain to try it", "json")) };
  programmer.write("package.json", JSON.stringify(manifest));
  programmer.write("purchases.ts", sampleOf("accounts", "Write the application"));
  programmer.write("staff.csv", guide.text("Add accounts from a spreadsheet", "text"));
  await guide.follow("Start a chain to try it");
  await guide.follow("Add accounts from a spreadsheet");
  expect(await terminal.type("cairn accounts")).not.toMatch(/unconfirmed|waits/);
});

step("A payment is approved by its short id", async () => {
  await guide.follow("Approve a request");
  expect(await terminal.type("cairn requests --key erik")).toBe("no request waits for north/erik\n");
});

step("A suspended account cannot order", async () => {
  await guide.follow("Suspend a leaver");
  expect(await terminal.type(`cairn call order '{"id": "lamp"}' --key dora || true`)).toContain("SUSPENDED");
  await terminal.stop("cairn dev");
});
