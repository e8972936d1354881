/** Entry point of the bundle that is built for `cairn start`. Modules are evaluated in the order of these imports. */
import "./earlyThreads.ts";
import "./start.ts";

export { main } from "../main.ts";
