import { MEMORY_MEGABYTES } from "../../src/system/memoryBudget.ts";

/** Compares the most that each producer has held with the setting of a soak's nodes, which is the default. */
export function listMemoryFaults(samples: readonly (readonly number[])[]): string[] {
  return samples[0].flatMap((_, index) => {
    const most = samples.reduce((max, sample) => Math.max(max, sample[index]), 0);
    return most > MEMORY_MEGABYTES ? [`node${index} held ${most} MiB, and its setting is ${MEMORY_MEGABYTES}`] : [];
  });
}
