/** Changes of the runtime's own built-ins, which every isolated application has. */
import "../corrections/dates.ts";
import "../corrections/locales.ts";
import "../corrections/numberKeys.ts";
import "../corrections/sorting.ts";
import { host } from "../host.ts";

// A package may call `Math.random` while it loads, and keep a reference to it. Later calls must still fail.
const { random } = Math;
Math.random = () => ("cairnGuest" in globalThis ? host.refuse("Math.random()") : random());
