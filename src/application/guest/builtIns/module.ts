/** `node:module`, from which bundled packages take `require`. */

/** Global names in the modules that isolated code can require. */
const MODULES: Readonly<Record<string, readonly string[]>> = { buffer: ["Buffer"], url: ["URL", "URLSearchParams"] };

export function createRequire(): (specifier: string) => object {
  return (specifier) => {
    const name = specifier.replace(/^node:/, "");
    if (!Object.hasOwn(MODULES, name))
      throw new Error(`a package requires ${specifier}, which isolated code does not have`);
    return Object.fromEntries((MODULES[name] ?? []).map((each) => [each, Reflect.get(globalThis, each)]));
  };
}
