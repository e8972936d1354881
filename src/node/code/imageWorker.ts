/** Worker thread that loads sandboxed application code and caches its memory image. `CodePreloader` starts it. */
import { workerData } from "node:worker_threads";
import { cacheImage, type IsolatedCode } from "../../runtime/isolation/loadMachine.ts";

cacheImage(workerData as IsolatedCode);
