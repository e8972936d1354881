/** `node:module`, from which bundled packages take `require`. */
import { listCallers } from "../callers.ts";

/** Global names in the modules that isolated code can require. */
const MODULES: Readonly<Record<string, readonly string[]>> = { buffer: ["Buffer"], url: ["URL", "URLSearchParams"] };

export function createRequire(): (specifier: string) => object {
  return (specifier) => {
    const name = specifier.replace(/^node:/, "");
    if (!Object.hasOwn(MODULES, name)) {
      const [file = "a package"] = /node_modules\/\d[\w-]*\.js/.exec(listCallers().join()) ?? [];
      throw new Error(`${file} requires ${specifier}, which isolated code does not have`);
    }
    return Object.fromEntries((MODULES[name] ?? []).map((each) => [each, Reflect.get(globalThis, each)]));
  };
}
