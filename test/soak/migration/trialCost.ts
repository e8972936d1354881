/** Measures the trial of the registry's upgrade on one node that has nothing else to do. */
import { CairnClient } from "../../../src/client/index.ts";
import { unwrapOrFail } from "../../../src/system/failure.ts";
import { writeCode } from "../../../src/directory/codeFiles.ts";
import { findUpgradeTrialConcerns } from "../../../src/governance/upgradeTrials.ts";
import { readPacked } from "../../../src/runtime/loading/packedFile.ts";
import { copyChain } from "../../../tools/bench/years/chainCache.ts";
import { readCpuSeconds, readResidentMegabytes } from "../../../tools/network/resourceUsage.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

/** @param kept the directory of the cached chain */
export async function measureTrial(kept: string, packedFile: string, entries: number): Promise<string> {
  const [node] = copyChain(kept, scratchDirectory()).nodes;
  const packed = unwrapOrFail(readPacked(packedFile));
  writeCode(node.node.dir, "installed", packed);
  await node.start();
  try {
    const [began, usedSeconds, before] = [performance.now(), readCpuSeconds(node.pid), readResidentMegabytes(node.pid)];
    const nodes = [{ name: "node0", client: new CairnClient(node.url) }];
    const concerns = await Array.fromAsync(findUpgradeTrialConcerns({ code: packed.code } as never, nodes));
    const trial = concerns.find((each) => each.code === "TRIED")?.trials[0].trial;
    if (trial?.works !== true || trial.entryCheck?.collections.some((each) => each.entries === entries) !== true)
      throw new Error(`the trial has not checked all entries: ${JSON.stringify(concerns)}`);
    const [seconds, cpuSeconds] = [(performance.now() - began) / 1_000, readCpuSeconds(node.pid) - usedSeconds];
    const most = readResidentMegabytes(node.pid, "VmHWM");
    return `${seconds.toFixed(1)} s, CPU ${cpuSeconds.toFixed(1)} s; MB ${before} before, and at most ${most}`;
  } finally {
    await node.stop("SIGKILL");
  }
}
