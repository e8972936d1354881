/** The thread that loads isolated code, and leaves its image in the cache. `CodePreloader` starts it. */
import { workerData } from "node:worker_threads";
import { cacheImage, type IsolatedCode } from "../../application/isolation/loadMachine.ts";

cacheImage(workerData as IsolatedCode);
