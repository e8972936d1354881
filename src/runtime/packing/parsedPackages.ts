/**
 * Caches a snapshot of the runtime's memory in which the packages are parsed but not evaluated, because parsing
 * dominates the time of repeated packing. The snapshot is never used to execute blocks.
 */
import { isDeepStrictEqual } from "node:util";
import { createHostFunctions } from "../isolation/hostFunctions.ts";
import { type GuestModule, type GuestProgram, createModuleLoader } from "../isolation/guestModules.ts";
import { type Image, Machine } from "../isolation/machine.ts";
import { Stopped } from "../isolation/runtimeErrors.ts";

const HOST = createHostFunctions({}, () => undefined);

let cachedImage: { readonly packages: readonly GuestModule[]; readonly image: Image | undefined } | undefined;

/** Turns {@link loadWithParsedPackages} on. */
export function enableParsedPackageCache(): void {
  cachedImage = { packages: [], image: undefined };
}

/**
 * Loads a program on top of the cached memory snapshot with its parsed packages; undefined if that fails, or if the
 * cache is off.
 */
export function loadWithParsedPackages(program: GuestProgram): Machine | undefined {
  if (cachedImage === undefined) return undefined;
  const { entry, modules } = program;
  const packages = modules.filter(({ path }) => path.startsWith("node_modules/") && path !== entry);
  if (!isDeepStrictEqual(packages, cachedImage.packages))
    cachedImage = { packages, image: ignoreRuntimeAbort(() => parseModules({ ...program, modules: packages })) };
  const { image } = cachedImage;
  return image && ignoreRuntimeAbort(() => Machine.loadOnto(image, createModuleLoader(program), HOST));
}

/**
 * Creates a memory snapshot in which modules are parsed but not evaluated. All imports of a module are parsed before
 * the first one runs, so a first import that throws prevents the others from running.
 */
function parseModules({ runtime, modules }: GuestProgram): Image {
  const paths = ["<stop>", ...modules.map(({ path }) => path)];
  const added = Object.entries({
    "<parse>": 'await import("./<all>").catch((error) => { if (error !== "parsed") throw error; });',
    "<all>": paths.map((path) => `import ${JSON.stringify(`./${path}`)};`).join("\n"),
    "<stop>": 'throw "parsed";',
  }).map(([path, text]) => ({ path, imports: {}, text }));
  return Machine.load(createModuleLoader({ runtime, entry: "<parse>", modules: [...modules, ...added] }), HOST).image;
}

function ignoreRuntimeAbort<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch (error) {
    if (error instanceof Stopped) return undefined;
    throw error;
  }
}
