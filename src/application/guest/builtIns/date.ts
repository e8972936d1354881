/** The setters of `Date` in QuickJS return NaN for an invalid argument, but keep the old time. date-fns then takes any text for a date. */
type Setter = (this: Date, ...given: unknown[]) => number;

const setTime = Reflect.get(Date.prototype, "setTime");

for (const name of Object.getOwnPropertyNames(Date.prototype).filter((each) => each.startsWith("set"))) {
  const set = Reflect.get(Date.prototype, name) as Setter;
  const corrected: Setter = function (...given) {
    return setTime.call(this, set.apply(this, given));
  };
  Reflect.set(Date.prototype, name, corrected);
}
