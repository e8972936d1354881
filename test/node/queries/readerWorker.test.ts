import { once } from "node:events";
import { MessageChannel, Worker } from "node:worker_threads";
import { expect, onTestFinished, test } from "vitest";
import { openDerivedWriter } from "../../../src/storage/derived/derivedFile.ts";
import { getStateDbPath, STATE_FORMAT } from "../../../src/storage/derived/stateDatabase.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { isolatedToy } from "../code/packedToy.ts";

const locate = (path: string): string => JSON.stringify(new URL(`../../../src/${path}`, import.meta.url));

/** A reader thread that adds the hashes of its loaded code to each report. */
const WATCHED_READER = `import { parentPort } from "node:worker_threads";
import ${locate("node/queries/readerWorker.ts")};
import { evictMachines } from ${locate("runtime/isolation/loadMachine.ts")};
const post = parentPort.postMessage.bind(parentPort);
parentPort.postMessage = (report) => {
  const loaded = [];
  evictMachines((code) => void loaded.push(code));
  post({ ...report, loaded });
};`;

test("a reader thread keeps only the runtime of the code that it has run last", async () => {
  const dir = scratchDirectory();
  openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, "ab".repeat(32)).close();
  const source = new URL(`data:text/javascript,${encodeURIComponent(WATCHED_READER)}`);
  const worker = new Worker(source, { workerData: dir, execArgv: [] });
  onTestFinished(async () => {
    await worker.terminate();
  });
  for (const version of [1, 2, 1]) {
    const [code, values] = [isolatedToy(version, 0), new MessageChannel().port1];
    const call = { query: { name: "list", input: {} }, context: { height: 1, time: 0, now: 0, version, rules: 8 } };
    worker.postMessage({ call, code, tracesStops: false, values }, [values]);
    const [{ loaded }] = await once(worker, "message");
    expect(loaded).toEqual([code.code]);
  }
});
