/** The methods that take a locale. They follow `en-US` in UTC, and fail if they are asked for anything else. */
import { requireDefaultLocale } from "./localeOptions.ts";
import { replaceMethod } from "./methods.ts";

function replaceLocaleMethod<T extends object>(prototype: T, name: string, format?: (value: T) => string): void {
  replaceMethod(
    prototype,
    name,
    (original) =>
      function (locales: unknown, options: unknown) {
        if (locales !== undefined || options !== undefined) requireDefaultLocale(`${name}()`, locales, options);
        return format ? format(this) : original.call(this);
      },
  );
}

const groupDigits = (digits: string): string => digits.replace(/\B(?=(?:\d{3}){1,400}$)/g, ",");

/**
 * Formats a number as `en-US` does. Rounds its shortest decimal form to three places, whereas `toFixed` would round the
 * binary form.
 */
function formatNumber(value: number): string {
  const sign = value < 0 || Object.is(value, -0) ? "-" : "";
  if (!Number.isFinite(value)) return Number.isNaN(value) ? "NaN" : `${sign}∞`;
  const [digits = "", exponent] = Math.abs(value).toExponential().replace(".", "").split("e");
  const kept = Math.max(0, Number(exponent) + 5);
  const rounded = String((BigInt(digits.padEnd(kept, "0").slice(0, kept)) + 5n) / 10n).padStart(4, "0");
  return sign + groupDigits(rounded.slice(0, -3)) + `.${rounded.slice(-3)}`.replace(/\.?0{1,3}$/, "");
}

const formatDay = (date: Date): string => `${date.getMonth() + 1}/${date.getDate()}/${date.getFullYear()}`;
const formatTime = (date: Date): string =>
  `${date.getHours() % 12 || 12}${date.toTimeString().slice(2, 8)} ${date.getHours() < 12 ? "AM" : "PM"}`;

for (const [name, ...parts] of [
  ["toLocaleString", formatDay, formatTime],
  ["toLocaleDateString", formatDay],
  ["toLocaleTimeString", formatTime],
] as const)
  replaceLocaleMethod(Date.prototype, name, (date) =>
    Number.isNaN(date.getTime()) ? "Invalid Date" : parts.map((format) => format(date)).join(", "),
  );
replaceLocaleMethod(Number.prototype, "toLocaleString", (value) => formatNumber(value.valueOf()));
Object.defineProperty(BigInt.prototype, "toLocaleString", {
  ...Object.getOwnPropertyDescriptor(Object.prototype, "toLocaleString"),
});
replaceLocaleMethod(BigInt.prototype, "toLocaleString", (value) => groupDigits(value.toString()));
replaceLocaleMethod(Array.prototype, "toLocaleString");
replaceLocaleMethod(Object.getPrototypeOf(Uint8Array.prototype) as object, "toLocaleString");
replaceLocaleMethod(String.prototype, "toLocaleLowerCase");
replaceLocaleMethod(String.prototype, "toLocaleUpperCase");
