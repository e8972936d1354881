/** `cairn pack`: bundles an application and its npm packages into one file. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import type { Application } from "../../../chain/execution/application.ts";
import { tuneV8ForShortRuns } from "../../runtime/isolation/runtime.ts";
import { APPLICATION_NAMES } from "../../runtime/loading/applicationByName.ts";
import { loadPackedApplication, resolveSource } from "../../runtime/loading/loadApplication.ts";
import type { InheritanceReport } from "../../application/inheritance/removedFields.ts";
import type { PackedApplication } from "../../runtime/packing/bundle.ts";
import { isFrozen, listFrozenVersions } from "../../runtime/packing/frozenVersions.ts";
import { explainPackFailure, type PackFailure, packIsolated } from "../../runtime/packing/packIsolated.ts";
import { packTrusted } from "../../runtime/trusted/packTrusted.ts";
import { isPackedFile } from "../../runtime/loading/packedFile.ts";
import { toPrintable } from "../../system/displayText.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { locateApplication } from "../setup/project.ts";
import { formatFields, printError, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { checkNewCollections } from "./emptyCollections.ts";
import { checkInheritedCalls } from "./inheritedCode.ts";
import { toPackedJson, listPackedFileSummary, writePackedFile } from "./packedOutput.ts";
import { assertManifestIntact, assertTypesFit } from "./projectChecks.ts";
import { checkCalls } from "./wrongCalls.ts";

export async function packCommand(module: string | undefined, flags: Flags["pack"]): Promise<ExitStatus> {
  const { packed, packages, outside } = await packChecked(module, flags.trusted !== true);
  for (const path of packed.isIsolated ? [] : outside) {
    const harm = "A call such as Date.now() there goes unnoticed, and halts nodes. Move the file into the project";
    printError(`warning: ${path} lies outside the project, so it runs like a package, without the sandbox. ${harm}`);
  }
  const file = writePackedFile(flags.out ?? `${packed.name}-${packed.version}.cairn`, packed);
  return printResult(flags, { ...toPackedJson(file, packed), packages }, () =>
    formatFields([...listPackedFileSummary(file, packed), ["packages", packages.join(", ") || "none"]]),
  );
}

/**
 * Packs an application with all checks. `cairn freeze` makes fewer, because it has to keep the mistakes of the version
 * in force.
 */
export async function packChecked(module: string | undefined, isIsolated: boolean): Promise<PackedApplication> {
  const entry = findEntryFile(module);
  const made = await pack(entry, isIsolated);
  const mistakes = isFrozen(entry) ? undefined : made.loaded.guardMistakes;
  if (mistakes !== undefined) throw new Failure("invalid", mistakes);
  await checkCalls(entry, made.loaded);
  await checkInheritedCalls(entry, made.oldForm?.conversions ?? [], made.loaded.describe?.().valueSchemas);
  await checkNewCollections(entry, made.loaded.describe?.().removed);
  return made;
}

/** Finds the file that exports the application. Throws a usage error if there is none. */
export function findEntryFile(module: string | undefined): string {
  if (/(?:^|\s)(?:-C|--conditions|--preserve-symlinks)\b/.test(process.env["NODE_OPTIONS"] ?? ""))
    throw new Failure(
      "invalid",
      "NODE_OPTIONS changes how imports are resolved, and thus the hash; unset it for cairn pack",
    );
  // Make an existing file's path absolute; otherwise `src/application.ts` would be parsed as a package name.
  const isFile = module !== undefined && /\.m?[jt]s$/.test(module) && existsSync(module);
  const named = locateApplication(isFile ? resolve(module) : module);
  if (named === undefined)
    throw new Failure("invalid", "no package.json names an application here; name it: cairn pack ./src/application.ts");
  const { name, folder } = named;
  if (APPLICATION_NAMES.includes(name) || isPackedFile(resolve(folder, name)))
    throw new Failure("invalid", `${name} is built in or packed already; name its source file`);
  return unwrapOrFail(resolveSource(name, folder), "invalid");
}

/** Packs and checks an application. Throws a usage error. */
export async function pack(
  file: string,
  isIsolated: boolean,
): Promise<PackedApplication & { readonly loaded: Application }> {
  const explain = (failure: PackFailure): string =>
    failure.code === "notBundled" ? failure.message : explainPackFailure(failure, "--trusted");
  const refusal = (why: string | PackFailure): Failure =>
    new Failure("invalid", `application ${file}: ${typeof why === "string" ? why : explain(why)}`);
  const frozen = listFrozenVersions(file);
  assertManifestIntact(frozen);
  if (frozen.length > 0 && !isFrozen(file)) assertTypesFit(file);
  const result = isIsolated ? packIsolated({ file, findsOldForm: true }) : await packTrusted(file);
  if (!result.ok) throw refusal(result.error);
  const made = result.value;
  tuneV8ForShortRuns();
  // Test-load the bundle, because a package may need a file that was not bundled, or a Node.js module.
  const loaded = unwrapOrFail(loadPackedApplication(made.packed), "invalid");
  if (isIsolated && loaded.unfit !== undefined)
    throw refusal({ code: "notIsolated", message: toPrintable(loaded.unfit) });
  warnOfInheritedCode(made.oldForm);
  if (isIsolated && loaded.describe?.().collections === undefined)
    printError(
      "warning: nodes cannot describe this application, so they list none of its collections, and run it slowly. " +
        "A schema is too large, or has a default that reads the clock or never returns",
    );
  return { ...made, loaded };
}

/** Warns of inherited code that has used a removed field on stubs. That code may expect the field to be absent. */
function warnOfInheritedCode(report: InheritanceReport | undefined): void {
  const warn = (text: string): void => printError(`warning: ${toPrintable(text)}`);
  if (report === undefined) return warn("inherited code was not tried, because the runtime has stopped it too often");
  for (const { call, kind, name, collection, version } of report.uses)
    warn(`the inherited ${call} uses the ${kind} ${name} of ${collection}, which version ${version} removes`);
}
