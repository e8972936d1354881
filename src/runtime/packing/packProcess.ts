/**
 * The process that packs source files. `packIsolated.ts` gives one request as an argument, and reads the answer from
 * descriptor 3. `packer.ts` exchanges messages.
 */
import { on } from "node:events";
import { writeFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { serialize } from "node:v8";
import { err, ok } from "../../../base/result.ts";
import { toPrintable } from "../../system/displayText.ts";
import { formatErrorWithLocation } from "../../application/faultMessages.ts";
import { cacheImage } from "../isolation/loadMachine.ts";
import { Stopped } from "../isolation/runtimeErrors.ts";
import { encodePackedFile } from "../loading/packedFile.ts";
import { type Bundle, BundleError, bundleApplication } from "./bundle.ts";
import { type Examination, examineBundle } from "./examination.ts";
import { findImports } from "./findImports.ts";
import { buildIsolatedContent } from "./guestLibrary.ts";
import { findTimeDependentValue } from "./loadTimeClockCheck.ts";
import type { PackResponse, PackRequest, PackResult } from "./packIsolated.ts";
import { enableParsedPackageCache } from "./parsedPackages.ts";
import { PackageChangeDetector, enableResultCache } from "./packCache.ts";
import { arrangeForReview } from "./reviewLayout.ts";
import { explainImportError, NOT_AN_APPLICATION } from "./sourceErrors.ts";
import {
  getApplicationFileHashes,
  findProjectFolder,
  removeRecordedFiles,
  isInProject,
  drainRecordedFiles,
} from "./sourceFiles.ts";

/** Maximum number of times that an application is loaded to discover the exports of its CommonJS packages. */
const ROUNDS_MAX = 3;

const ASYNC_SCHEMA_MESSAGE =
  "its schema always answers with a promise, so every call would be refused. Use a synchronous schema, such as one of Zod or Valibot";
const TIME_DEPENDENT_MESSAGE =
  "depends on the clock, which stands at 1970 while modules load. Compute it in the operation or query";

async function pack({ file, wanted, findsOldForm }: PackRequest): Promise<PackResult> {
  const { bundle, examination } = await bundleAndExamine(file);
  const { failure, applications, findOldForm, loadsDeeply } = examination;
  if (failure !== undefined)
    return createLoadFailureResult(formatErrorWithLocation(Object.assign(new Error(), { stack: failure })));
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
  const content = await buildIsolatedContent({ name, version, entry, modules, loadsDeeply }, exported);
  const arranged = await arrangeForReview(file, content.modules).catch((error: unknown) => {
    // Only `cairn pack` fails for a syntax error in a file from which nothing but types is imported.
    if (findsOldForm === true) throw error;
    return content.modules;
  });
  const packed = encodePackedFile({ ...content, modules: arranged });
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
 */
async function bundleAndExamine(
  entry: string,
): Promise<{ readonly bundle: Bundle; readonly examination: Examination }> {
  const { files, commonJs } = findImports(entry);
  let members = commonJs;
  const makeBundle = () =>
    bundleApplication(entry, files, { isIsolated: true, listMembers: (file) => members.get(file) });
  let bundle = await makeBundle();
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

function createLoadFailureResult(why: string): PackResult {
  return err({ code: "notIsolated", message: `the isolated application cannot be loaded: ${toPrintable(why)}` });
}

async function onPackRequest(request: PackRequest): Promise<PackResponse> {
  const result = await pack(request).catch((error: unknown): PackResult =>
    error instanceof Stopped
      ? createLoadFailureResult(error.message)
      : err({
          code: error instanceof BundleError ? "notBundled" : "invalid",
          message: explainImportError(error, findProjectFolder(request.file)),
        }),
  );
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
