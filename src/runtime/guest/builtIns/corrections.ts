/** Patches of the runtime's built-ins, applied to every isolated application. */
import "../corrections/dates.ts";
import "../corrections/locales.ts";
import "../corrections/sorting.ts";
import { host } from "../host.ts";

// Allow `Math.random` only while modules load. The check is inside the function, because a package may retain a
// reference to it.
const { random } = Math;
Math.random = () => ("cairnGuest" in globalThis ? host.refuse("Math.random()") : random());
