/** Runs the `cairn` CLI from its TypeScript sources, without a build: `node src/cli/run.ts ...`. */
import { main } from "./main.ts";

process.exitCode = await main(process.argv.slice(2));
