/** Packs source files as trusted code. Packing loads and runs the application and its packages in this process. */
import { createRequire } from "node:module";
import { types } from "node:util";
import { err, ok, type Result } from "../../../base/result.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { encodePackedFile } from "../loading/packedFile.ts";
import { type InheritanceReport, tryInheritedCode } from "../../application/inheritance/removedFields.ts";
import { bundleApplication, type PackedApplication } from "../packing/bundle.ts";
import { arrangeForReview } from "../packing/reviewLayout.ts";
import { findProjectFolder, isInProject } from "../packing/sourceFiles.ts";
import { readTypedSources } from "../packing/typedSources.ts";
import { filesFrom } from "./importGraph.ts";
import { loadForTest, loadTrustedSource, simplifyTrusted } from "./loadTrusted.ts";
import { counted } from "./steps.ts";

/**
 * Packs with all environment variables except TZ unset, because a package's exports may depend on one, such as
 * NODE_ENV.
 */
export async function packTrusted(file: string): Promise<Result<PackedApplication, string>> {
  const { TZ: _, ...saved } = process.env;
  for (const name of Object.keys(saved)) delete process.env[name];
  try {
    return await loadAndPack(file);
  } catch (error) {
    return err(getErrorMessage(error));
  } finally {
    Object.assign(process.env, saved);
  }
}

async function loadAndPack(file: string): Promise<Result<PackedApplication, string>> {
  const loaded = loadTrustedSource(file);
  if (!loaded.ok) return loaded;
  const { name, version, unfit } = loaded.value;
  if (unfit !== undefined) return err(unfit);
  const folder = findProjectFolder(file);
  const files = filesFrom(file, (each) => isInProject(each, folder));
  const { entry, modules, packages, outside } = await bundleApplication(file, files, {
    isIsolated: false,
    build: "node",
    simplify: simplifyTrusted,
    listMembers,
  });
  const sources = await readTypedSources(file);
  const packed = encodePackedFile({
    name,
    version,
    isIsolated: false,
    entry,
    modules: arrangeForReview(file, sources, modules),
  });
  return packed.ok
    ? ok({
        packed: packed.value,
        packages,
        outside,
        oldForm: version > 1 ? tryInherited(file) : { conversions: [], uses: [] },
      })
    : packed;
}

function listMembers(file: string): string[] | undefined {
  if (/\.m?ts$/.test(file)) return undefined;
  const exported: unknown = createRequire(file)(file);
  return types.isModuleNamespaceObject(exported) ? undefined : Object.keys(Object(exported) as object);
}

function tryInherited(file: string): InheritanceReport {
  const exports = loadForTest(file);
  if (!exports.ok) throw new Error(exports.error);
  return tryInheritedCode(exports.value["default"], counted);
}
