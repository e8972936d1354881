/** `console` and `global`, which every isolated application has. */
import { defineGlobals, host } from "../host.ts";

function formatValue(value: unknown): string {
  if (typeof value !== "object" || value === null || value instanceof Error) return String(value);
  try {
    return JSON.stringify(value, (_, each: unknown) => {
      if (each instanceof Map || each instanceof Set) return [...(each as Iterable<unknown>)];
      return typeof each === "bigint" ? `${each}n` : each;
    });
  } catch {
    return "[object]";
  }
}

const log = (...values: readonly unknown[]): void => host.log(values.map(formatValue).join(" ").toWellFormed());
const PRINTING_METHODS = "log info debug warn error trace dir table group";
const SILENT_METHODS = "assert clear count countReset groupCollapsed groupEnd time timeEnd timeLog";

defineGlobals({
  global: globalThis,
  console: Object.fromEntries([
    ...PRINTING_METHODS.split(" ").map((name) => [name, log]),
    ...SILENT_METHODS.split(" ").map((name) => [name, () => undefined]),
  ]),
});
