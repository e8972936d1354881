// Prints the outcome and the steps of each transaction of isolated.cairn.gz, as isolated.txt has them. It needs the build.
// It is JavaScript, because it runs under every supported release of Node.js.
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { State } from "../../dist/chain/state/state.js";
import { loadIsolatedApplication } from "../../dist/src/runtime/isolation/isolatedApplication.js";
import { decodePackedFile } from "../../dist/src/runtime/loading/packedFile.js";

const packed = decodePackedFile(gunzipSync(readFileSync(new URL("isolated.cairn.gz", import.meta.url)))).value;
const application = loadIsolatedApplication(packed);
const state = new State({ get: () => undefined, range: () => [] }, -1);
const producers = { producers: ["ab".repeat(32)], versions: { rules: 6 }, hash: "cd".repeat(32) };
const proposeProducers = () => ({ ok: true });
const block = {
  height: 7,
  time: 1.8e12,
  view: 3,
  version: 2,
  rules: 6,
  author: "ab".repeat(32),
  producers,
  proposeProducers,
};

function print(name, run) {
  const before = application.usedSteps();
  let outcome;
  try {
    outcome = run();
  } catch (error) {
    outcome = error.code === undefined ? error.name : `${error.code}: ${error.message}`;
  }
  console.log(`${name} ${application.usedSteps() - before} ${outcome}`);
}

state.beginBlock(0);
print("genesis", () => application.initialize({ a: 1, ä: 2 }, state, 1));
print("migration", () => {
  for (const steps = application.prepare(state, 2, 6); !steps.next().done;);
});
for (const name of Object.keys(application.describe().operations))
  print(name, () => Buffer.from(application.execute(Buffer.from(`{"${name}":null}`), state, block)).toString());
console.log(Buffer.from(state.blockDigest).toString("hex"));
