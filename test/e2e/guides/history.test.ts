/** The guide to histories, from a new project to the proof of a version. */
// @module-tag release
import { test } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { Guide } from "./guide.ts";
import { Programmer, sampleOf } from "./project.ts";
import { Terminal } from "./terminal.ts";

const programmer = new Programmer(new Terminal({ basePort: await reservePorts() }));
const guide = new Guide("history", programmer);

test("A reader gives a lamp away, asks who owned it before, and proves that version", async () => {
  await guide.follow("Declare a history", 1);
  programmer.write("assets/src/application.ts", sampleOf("history", "Declare a history"));
  await guide.follow("Declare a history");
  programmer.write("assets/lamp.ts", sampleOf("history", "Read versions"));
  await guide.follow("Read versions");
  programmer.write("assets/export.ts", sampleOf("history", "Export a collection as of a date"));
  await guide.follow("Export a collection as of a date");
  programmer.write("assets/prove.ts", sampleOf("history", "Prove a version"));
  await guide.follow("Prove a version");
});
