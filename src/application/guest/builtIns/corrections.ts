/** Changes of the engine's own `Date` and `Math`. */
import { host } from "../host.ts";

type Setter = (this: Date, ...given: unknown[]) => number;

const setTime = Reflect.get(Date.prototype, "setTime");

// These setters return NaN for an invalid argument, but keep the old time. date-fns would take any text for a date.
for (const name of Object.getOwnPropertyNames(Date.prototype).filter((each) => each.startsWith("set"))) {
  const set = Reflect.get(Date.prototype, name) as Setter;
  const corrected: Setter = function (...given) {
    return setTime.call(this, set.apply(this, given));
  };
  Reflect.set(Date.prototype, name, corrected);
}

// A package may draw numbers while it is loaded, and may keep the function for later.
const { random } = Math;
Math.random = () => ("cairnGuest" in globalThis ? host.refuse("Math.random()") : random());
