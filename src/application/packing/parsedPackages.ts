/**
 * Parsing the packages takes most of an examination. So a process that packs again and again keeps an image in which they are
 * parsed, and have not run. No chain uses that image.
 */
import { isDeepStrictEqual } from "node:util";
import { hostOf } from "../isolation/border.ts";
import { type GuestModule, modulesOf } from "../isolation/guestModules.ts";
import { type Image, Machine } from "../isolation/machine.ts";
import { Stopped } from "../isolation/stops.ts";
import type { PackedContent } from "../loading/packedFile.ts";

const HOST = hostOf({}, () => undefined);

let kept: { readonly packages: readonly GuestModule[]; readonly image: Image | undefined } | undefined;

/** Turns {@link loadWithParsedPackages} on. */
export function keepParsedPackages(): void {
  kept = { packages: [], image: undefined };
}

/** Loads a program on the cached image of its packages; undefined if that fails, or if the cache is off. */
export function loadWithParsedPackages({
  entry,
  modules,
}: Pick<PackedContent, "entry" | "modules">): Machine | undefined {
  if (kept === undefined) return undefined;
  const packages = modules.filter(({ path }) => path.startsWith("node_modules/") && path !== entry);
  if (!isDeepStrictEqual(packages, kept.packages)) kept = { packages, image: ignoreStop(() => parseModules(packages)) };
  const { image } = kept;
  return image && ignoreStop(() => Machine.loadOnto(image, modulesOf(entry, modules), HOST));
}

/**
 * Creates an image in which modules are parsed but not evaluated. All imports of a module are parsed before the first
 * one runs. Here the first one throws, so the others never run.
 */
function parseModules(modules: readonly GuestModule[]): Image {
  const paths = ["<stop>", ...modules.map(({ path }) => path)];
  const added = Object.entries({
    "<parse>": 'await import("./<all>").catch((error) => { if (error !== "parsed") throw error; });',
    "<all>": paths.map((path) => `import ${JSON.stringify(`./${path}`)};`).join("\n"),
    "<stop>": 'throw "parsed";',
  }).map(([path, text]) => ({ path, imports: {}, text }));
  return Machine.load(modulesOf("<parse>", [...modules, ...added]), HOST).image;
}

function ignoreStop<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch (error) {
    if (error instanceof Stopped) return undefined;
    throw error;
  }
}
