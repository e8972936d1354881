/** The entry of the file that the build makes for `cairn start`. Modules are evaluated in the order of these imports. */
import "./earlyThreads.ts";
import "./start.ts";

export { main } from "../main.ts";
