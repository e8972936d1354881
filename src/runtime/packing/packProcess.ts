/**
 * The process that packs source files. `packIsolated.ts` gives one request as an argument, and reads the answer from
 * descriptor 3. `packer.ts` exchanges messages.
 */
import { on } from "node:events";
import { realpathSync, writeFileSync } from "node:fs";
import { isDeepStrictEqual, stripVTControlCharacters } from "node:util";
import { serialize } from "node:v8";
import { err, ok } from "../../../base/result.ts";
import { toPrintable } from "../../system/displayText.ts";
import { formatErrorWithLocation } from "../../application/faultMessages.ts";
import { cacheImage } from "../isolation/loadMachine.ts";
import { Stopped } from "../isolation/runtimeErrors.ts";
import { encodePackedFile } from "../loading/packedFile.ts";
import { type Bundle, BundleError, bundleApplication } from "./bundle.ts";
import { type Examination, examineBundle } from "./examination.ts";
import { findImports, simplifyIsolated } from "./findImports.ts";
import { buildIsolatedContent } from "./guestLibrary.ts";
import { findTimeDependentValue } from "./loadTimeClockCheck.ts";
import type { PackFailure, PackResponse, PackRequest, PackResult } from "./packIsolated.ts";
import { enableParsedPackageCache } from "./parsedPackages.ts";
import { PackageChangeDetector, enableResultCache } from "./packCache.ts";
import { recordInput } from "./packInputs.ts";
import { type Build, BUILDS } from "./resolver.ts";
import { reuseOrPack } from "./reusedPacks.ts";
import { arrangeForReview } from "./reviewLayout.ts";
import { explainImportError, NOT_AN_APPLICATION } from "./sourceErrors.ts";
import {
  getApplicationFileHashes,
  findProjectFolder,
  removeRecordedFiles,
  isInProject,
  drainRecordedFiles,
} from "./sourceFiles.ts";
import { readTypedSources } from "./typedSources.ts";

/** Maximum number of times that an application is loaded to discover the exports of its CommonJS packages. */
const ROUNDS_MAX = 3;

const ASYNC_SCHEMA_MESSAGE =
  "its schema always answers with a promise, so every call would be refused. Use a synchronous schema, such as one of Zod or Valibot";
const TIME_DEPENDENT_MESSAGE =
  "depends on the clock, which stands at 1970 while modules load. Compute it in the operation or query";

interface Examined {
  readonly bundle: Bundle;
  readonly examination: Examination;
}

/** Packs with the first build of the packages with which the application loads. */
async function pack(request: PackRequest): Promise<PackResult> {
  recordInput(request.file);
  // The resolver spells folders as the system does, which on Windows can differ from Node.js.
  const file = realpathSync.native(request.file);
  const failures: PackFailure[] = [];
  const tried: Bundle["modules"][] = [];
  for (const build of BUILDS) {
    const examined = await bundleAndExamine(file, build, tried).catch(
      (error: unknown) => void failures.push(toPackFailure(error, file)),
    );
    if (examined === undefined) continue;
    if (examined.examination.failure === undefined) return packExamined({ ...request, file }, examined);
    failures.push(explainLoadFailure(examined.examination.failure));
  }
  // If the packages load in one build, the author needs to see the application's own error.
  return err(failures.find(({ code }) => code === "invalid") ?? (failures[0] as PackFailure));
}

async function packExamined(
  { file, wanted, findsOldForm }: PackRequest,
  { bundle, examination }: Examined,
): Promise<PackResult> {
  const { applications, findOldForm, loadsDeeply } = examination;
  const chosen = chooseExport(applications, bundle.entry, wanted);
  if (chosen === undefined) return err({ code: "notExported", message: NOT_AN_APPLICATION });
  const { name, version } = chosen;
  const exported = chosen.exported.includes("default") ? "default" : chosen.exported[0];
  const [asynchronous] = examination.listAsynchronous(exported);
  if (asynchronous !== undefined)
    return err({ code: "invalid", message: `${toPrintable(asynchronous)}: ${ASYNC_SCHEMA_MESSAGE}` });
  const timed = findsOldForm === true && examination.hasReadClock ? await findTimeDependentValue(bundle) : undefined;
  if (timed !== undefined) return err({ code: "invalid", message: `${toPrintable(timed)} ${TIME_DEPENDENT_MESSAGE}` });
  const { entry, modules, packages, outside } = bundle;
  const sources = await readTypedSources(file).catch((error: unknown) => {
    // Only `cairn pack` fails for a syntax error in a file from which nothing but types is imported.
    if (findsOldForm === true) throw error;
    return [];
  });
  const content = await buildIsolatedContent({ name, version, entry, modules, loadsDeeply }, exported);
  const packed = encodePackedFile({ ...content, modules: arrangeForReview(file, sources, content.modules) });
  if (!packed.ok) return err({ code: "invalid", message: packed.error });
  const oldForm = findsOldForm === true ? findOldForm(exported) : undefined;
  // Cache a snapshot of the loaded application's memory for the caller, because this process has already compiled the
  // runtime.
  cacheImage(packed.value);
  return ok({ packed: packed.value, exported, packages, outside, oldForm });
}

/**
 * Bundles and inspects an application. A CommonJS file's exports are known only by running it, so the first bundle uses
 * the names that the application imports, and is then rebuilt.
 * @param tried collects the bundles; for one that has failed before, the result is undefined
 */
async function bundleAndExamine(
  entry: string,
  build: Build,
  tried: Bundle["modules"][],
): Promise<Examined | undefined> {
  const { files, commonJs } = findImports(entry, build);
  let members = commonJs;
  const makeBundle = () =>
    bundleApplication(entry, files, {
      isIsolated: true,
      build,
      simplify: simplifyIsolated,
      listMembers: (file) => members.get(file),
    });
  let bundle = await makeBundle();
  if (tried.some((each) => isDeepStrictEqual(each, bundle.modules))) return undefined;
  tried.push(bundle.modules);
  const paths = [...members.keys()].map((file) => bundle.paths.get(file) as string);
  for (let round = 1; ; round++) {
    const examination = await examineBundle(bundle, paths);
    const found = new Map([...members].map(([file, names], index) => [file, examination.members[index] ?? names]));
    if (isDeepStrictEqual(found, members)) return { bundle, examination };
    members = found;
    bundle = await makeBundle();
    if (examination.failure === undefined || round === ROUNDS_MAX) return { bundle, examination };
  }
}

function chooseExport(applications: Examination["applications"], entry: string, wanted: PackRequest["wanted"]) {
  if (wanted === undefined) return applications.find(({ exported }) => exported.includes("default"));
  const alike = applications.filter(({ name, version }) => name === wanted.name && version === wanted.version);
  return alike.length === 1 ? alike[0] : alike.find(({ stack }) => stack.includes(`(${entry}:${wanted.line}:`));
}

const NOT_LOADED = "the isolated application cannot be loaded";
const MISSING_EXPORT_HINT = ". If that is a type, export it with `export type`";

/** Trusted code is a remedy only if a package misses Node.js, or fails before the application calls it. */
function explainLoadFailure(stack: string): PackFailure {
  const why = toPrintable(formatErrorWithLocation(Object.assign(new Error(), { stack })));
  const isInPackage = /node_modules\/(?:\d|shared-)/.test(why.startsWith("ReferenceError") ? stack : why);
  const isLinkError = why.includes("Could not find export");
  return {
    code: (isInPackage && !isLinkError) || why.includes("isolated code does not have") ? "notIsolated" : "invalid",
    message: `${NOT_LOADED}: ${why}${isLinkError ? MISSING_EXPORT_HINT : ""}`,
  };
}

function toPackFailure(error: unknown, file: string): PackFailure {
  if (error instanceof Stopped) return { code: "notIsolated", message: `${NOT_LOADED}: ${toPrintable(error.message)}` };
  const message = stripVTControlCharacters(explainImportError(error, findProjectFolder(file)));
  return { code: error instanceof BundleError ? "notBundled" : "invalid", message };
}

async function onPackRequest(request: PackRequest): Promise<PackResponse> {
  const run = () => pack(request).catch((error: unknown) => err(toPackFailure(error, request.file)));
  const result = await (request.mayBeCached === true ? reuseOrPack(request, run) : run());
  return { result, hashes: getApplicationFileHashes() };
}

/** Serves packing requests until the installed packages change. */
async function servePackRequests(): Promise<void> {
  const installation = new PackageChangeDetector();
  enableParsedPackageCache();
  for await (const [request] of on(process, "message", { close: ["disconnect"] }) as AsyncIterable<[PackRequest]>) {
    if (installation.hasChanged()) return;
    const [since, folder] = [Date.now(), findProjectFolder(request.file)];
    const isOwn = (file: string): boolean => isInProject(file, folder);
    removeRecordedFiles(isOwn);
    const answer = await onPackRequest(request);
    installation.add(drainRecordedFiles(), isOwn, since);
    process.send?.(answer);
  }
}

enableResultCache();
const [, , given] = process.argv;
if (given === undefined) await servePackRequests();
else writeFileSync(3, serialize(await onPackRequest(JSON.parse(given) as PackRequest)));
process.exit(0);
