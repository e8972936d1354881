/** The process in which `engineResults.ts` packs source files. It writes the isolated file to its descriptor 3, or an error. */
import { writeFileSync } from "node:fs";
import { loadForTest } from "./loadApplication.ts";
import { packApplication } from "./packApplication.ts";
import type { Source } from "./packedFile.ts";

const source = JSON.parse(process.argv[2] as string) as Source;
const loaded = loadForTest(source.file);
const made = loaded.ok ? await packApplication(source, true) : loaded;
writeFileSync(3, made.ok ? made.value.packed.bytes : made.error);
process.exit(made.ok ? 0 : 1);
