/** The files and changes of earlier upgrades cost a node neither memory nor repeated work. */
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { getSetsAt, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import type { Packed } from "../../../src/runtime/loading/packedFile.ts";
import { CODE_FOLDER, getCodePath, writeCode } from "../../../src/directory/codeFiles.ts";
import {
  findPackedFileNextTo,
  listPackedApplications,
  createFileCodeSource,
  openNodeCodeSource,
} from "../../../src/directory/codeSources.ts";
import { getMachine } from "../../../src/runtime/isolation/loadMachine.ts";
import { InstalledCode, LOADED_MAX } from "../../../src/directory/installedCode.ts";
import { SILENT } from "../../../src/index.ts";
import { ApplicationCodeManager } from "../../../src/node/code/applicationCodeManager.ts";
import type { StartOptions } from "../../../src/node/startTypes.ts";
import { testGenesis } from "../../fixtures/naiveChain.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { isolatedToy } from "./packedToy.ts";

const FILES = Array.from({ length: 30 }, (_, index) => isolatedToy(index + 1, 0));
const [FIRST, SECOND, THIRD] = FILES as [Packed, Packed, Packed];
const LAST = FILES.at(-1) as Packed;

function installFiles(): string {
  const dir = scratchDirectory();
  for (const file of FILES) writeCode(dir, "installed", file);
  return dir;
}

/** Opens the code of a node whose chain has named each file, and counts the looks at the entries of its history. */
function openNode(dir: string) {
  const genesis = { ...testGenesis(), versions: { rules: 6, application: 1 }, terms: { code: FIRST.code } };
  const entries = FILES.map(({ code, version }, from) => {
    return {
      from,
      sets: makeSingleSet(
        makeConfiguration(genesis.configuration.producers, { application: version }, undefined, { code }),
      ),
    };
  });
  const looks = { count: 0 };
  const history = new Proxy(entries, {
    get(target, name) {
      if (/^\d/.test(String(name))) looks.count++;
      return Reflect.get(target, name) as unknown;
    },
  });
  const source = openNodeCodeSource(dir, undefined);
  const read = vi.spyOn(source, "read");
  const installed = new InstalledCode("toy", source);
  const node = new ApplicationCodeManager({ dir, log: SILENT } as StartOptions, genesis, installed, {
    now: () => 0,
    isSynced: () => true,
    getApprovedCodeHash: () => undefined,
    listNearlyApprovedCodeHashes: () => [],
    listProposedCodeHashes: () => [],
    getProducerSets: () => getSetsAt(entries, FILES.length),
    getProducerSetHistory: () => history,
    listCodeHashesRunByPeers: () => [],
    restart: () => undefined,
  });
  node.start();
  return { node, installed, history, looks, read };
}

test("a starting node reads only the file in force", () => {
  const { node, installed, read } = openNode(installFiles());
  expect(installed.application.code).toBe(LAST.code);
  expect(node.listEarlierCodeHashes()).toEqual([]);
  expect(read).toHaveBeenCalledTimes(1);
});

test("an idle node reads each file and each change once", () => {
  const { node, looks, read } = openNode(installFiles());
  for (let second = 0; second < 2 * FILES.length; second++) node.tick();
  expect(read).toHaveBeenCalledTimes(FILES.length);
  expect(looks.count).toBe(FILES.length);
});

test("a node that awaits an upgrade notices the received file, and decodes it once", () => {
  const dir = scratchDirectory();
  const source = openNodeCodeSource(dir, undefined);
  const installed = new InstalledCode("toy", source);
  expect(installed.canRun(SECOND.code)).toBe(false);
  writeCode(dir, "received", SECOND);
  const find = vi.spyOn(source, "findUnapprovedFile");
  for (let second = 0; second < 3; second++) {
    installed.refresh();
    expect(installed.canRun(SECOND.code)).toBe(true);
  }
  expect(find).toHaveBeenCalledTimes(1);
});

test("the producers of an old block are found without a walk over the later changes", () => {
  const { history, looks } = openNode(installFiles());
  looks.count = 0;
  expect(getSetsAt(history, 1).current.code).toBe(SECOND.code);
  expect(looks.count).toBeLessThan(2 + Math.log2(FILES.length));
});

test("a node finds a damaged file that no block needs, and replaces it with a peer's copy", () => {
  const dir = installFiles();
  appendFileSync(getCodePath(dir, "installed", SECOND.code), "damage");
  const { node } = openNode(dir);
  FILES.forEach(() => node.tick());
  expect(node.listEarlierCodeHashes()).toEqual([SECOND.code]);
  node.storeReceivedFile(SECOND.code, SECOND.bytes, []);
  node.tick();
  expect(node.isInstalled(SECOND.code)).toBe(true);
});

test("a damaged file does not stand in for another one", () => {
  const dir = installFiles();
  for (const { code } of [FIRST, SECOND]) appendFileSync(getCodePath(dir, "installed", code), "damage");
  expect(openNode(dir).installed.loadByHash(FIRST.code, 1)).toMatchObject({ value: { code: THIRD.code } });
});

test("only the applications that were used last stay loaded, and an earlier one is loaded again", () => {
  const { installed } = openNode(installFiles());
  const inUse = installed.current();
  for (const { code, version } of [...FILES.slice(0, LOADED_MAX + 1), FIRST]) {
    expect(installed.loadByHash(code, version)).toMatchObject({ value: { code } });
    expect(installed.current()).toBe(inUse);
  }
  const onLoad = vi.fn();
  installed.onLoad(onLoad);
  expect(onLoad).toHaveBeenCalledTimes(LOADED_MAX);
  expect(installed.evaluated).toHaveLength(LOADED_MAX + 2);
});

test("a node frees the runtime of replaced code once, and keeps those of the code in force and of proposed code", () => {
  const { node } = openNode(installFiles());
  const files = [FIRST, LAST, isolatedToy(FILES.length + 1, 0)];
  const listKeptByTick = (): boolean[] => {
    const before = files.map(getMachine);
    node.tick();
    return files.map((file, index) => getMachine(file) === before[index]);
  };
  expect(listKeptByTick()).toEqual([false, true, true]);
  expect(listKeptByTick()).toEqual([true, true, true]);
});

test("a command reads only the files that it needs from a folder, and refuses a damaged one", () => {
  const dir = installFiles();
  appendFileSync(getCodePath(dir, "installed", FIRST.code), "// damage");
  const store = new InstalledCode(
    "toy",
    createFileCodeSource({ files: listPackedApplications([join(dir, CODE_FOLDER)]) }),
  );
  expect(store.loadByHash(SECOND.code, 2).ok).toBe(true);
  expect(findPackedFileNextTo([join(dir, "genesis.json")], THIRD.code)?.packed.code).toBe(THIRD.code);
  // The damage is still unknown, because nothing has read that file.
  expect(store.codes).toContain(FIRST.code);
  expect(store.loadByHash(FIRST.code, 1).ok).toBe(false);
});
