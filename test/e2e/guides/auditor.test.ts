/** The guide to proofs of collections, from a new project to the auditor's spreadsheet. */
// @module-tag release
import { expect, test } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { Guide } from "./guide.ts";
import { Programmer, sampleOf } from "./project.ts";
import { Terminal } from "./terminal.ts";

const programmer = new Programmer(new Terminal({ basePort: await reservePorts() }));
const guide = new Guide("auditor", programmer);

test("A reader proves all claims at the end of a year, and the present claims of one insurer", async () => {
  await guide.follow("Set up an example", 1);
  programmer.write("claims/src/application.ts", sampleOf("auditor", "Set up an example"));
  await guide.follow("Set up an example");
  await guide.follow("Save the proof");
  expect(await guide.follow("Check the proof")).toContain('"alba",120000');
  expect(await guide.follow("Prove a part")).toContain('"cents":90000');
});
