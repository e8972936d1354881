/**
 * Makes time zone, language and Unicode data the same on every machine and Node.js release, for applications and their
 * packages. For instance, a schema then reads `2026-01-01T09:00` as the same time everywhere.
 */

const LANGUAGE = "en-US";

/** Locale-dependent methods, each with the index of its locale argument, which defaults to the machine's locale. */
export const LANGUAGE_ARGUMENT: readonly (readonly [prototype: object, at: number, ...names: readonly string[]])[] = [
  [String.prototype, 1, "localeCompare"],
  [String.prototype, 0, "toLocaleLowerCase", "toLocaleUpperCase"],
  [Date.prototype, 0, "toLocaleString", "toLocaleDateString", "toLocaleTimeString"],
  [Number.prototype, 0, "toLocaleString"],
  [BigInt.prototype, 0, "toLocaleString"],
];

/**
 * Characters that Unicode 17 added or changed. The sandbox provides Unicode 16, where they have no properties and no
 * other case. test/e2e/nodeReleases.test.ts compares the releases of Node.js.
 */
const SINCE_UNICODE_17 =
  "295 88f c5c cdc 1acf-1add 1ae0-1aeb 20c1 2b96 a7ce-a7cf a7d2-a7d5 a7f1 fbc3-fbd2 fd90-fd91 fdc8-fdce 10940-10959 10ec5-10ec7 10ed0-10ed8 10efa-10efb 11b60-11b67 11db0-11ddb 11de0-11de9 16ea0-16eb8 16ebb-16ed3 16ff2-16ff6 187f8-187ff 18d09-18d1e 18d80-18df2 1ccfa-1ccfc 1ceba-1ced0 1cee0-1cef0 1e6c0-1e6de 1e6e0-1e6f5 1e6fe-1e6ff 1f6d8 1f777-1f77a 1f8d0-1f8d8 1fa54-1fa57 1fa8a 1fa8e 1fac8 1facd 1faea 1faef 1fbfa 2b73a-2b73f 2cea2-2cead 323b0-33479".replaceAll(
    /[0-9a-f]+/g,
    "\\u{$&}",
  );
export const VERSION_DEPENDENT_CHARACTERS = new RegExp(`[${SINCE_UNICODE_17.replaceAll(" ", "")}]`, "u");
const UNSETTLED_PARTS = new RegExp(`(${VERSION_DEPENDENT_CHARACTERS.source}+)`, "u");

type Method = (this: unknown, ...given: unknown[]) => unknown;

/** Whether the replaced built-ins differ from the real ones now. */
let isPinned = false;

function replaceMethod(prototype: object, name: string, by: (method: Method) => Method): void {
  const method = (prototype as Readonly<Record<string, Method>>)[name] as Method;
  Object.defineProperty(prototype, name, { value: by(method), configurable: true, writable: true });
}

/**
 * Pins the time zone, locale and Unicode data for the whole process, and for good unless it is called within
 * {@link runDeterministically}. Call it before loading any application module.
 */
export function makeDeterministic(): void {
  if (!isPinned) process.env["TZ"] = "UTC";
  isPinned = true;
}

/** Pins the same as {@link makeDeterministic}, but only while `run` runs. */
export function runDeterministically<T>(run: () => T): T {
  if (isPinned) return run();
  isPinned = true;
  try {
    return runInUtc(run);
  } finally {
    isPinned = false;
  }
}

/** Sets the process's time zone to UTC while `run` runs. */
function runInUtc<T>(run: () => T): T {
  const zone = process.env["TZ"];
  if (zone === "UTC") return run();
  process.env["TZ"] = "UTC";
  try {
    return run();
  } finally {
    if (zone === undefined) delete process.env["TZ"];
    else process.env["TZ"] = zone;
  }
}

/** Replaces the built-ins that depend on the machine by ones that can be pinned. Call it once. */
export function installPinnableBuiltIns(): void {
  // Replace the time zone's name with fixed text, because Node.js prints it in the machine's language.
  for (const name of ["toString", "toTimeString"]) {
    replaceMethod(
      Date.prototype,
      name,
      (method) =>
        function (...given) {
          const text = String(method.apply(this, given));
          return isPinned ? text.replace(/\(.*/, "(Coordinated Universal Time)") : text;
        },
    );
  }
  for (const name of ["normalize", "toLowerCase", "toUpperCase"]) {
    replaceMethod(
      String.prototype,
      name,
      (method) =>
        function (...given) {
          const text = String(this);
          if (!isPinned || !VERSION_DEPENDENT_CHARACTERS.test(text)) return method.apply(this, given);
          return text
            .split(UNSETTLED_PARTS)
            .map((part, index) => (index % 2 === 1 ? part : method.apply(part, given)))
            .join("");
        },
    );
  }
  for (const [prototype, at, ...names] of LANGUAGE_ARGUMENT) {
    for (const name of names) {
      replaceMethod(
        prototype,
        name,
        (method) =>
          function (...given) {
            if (isPinned) given[at] ??= LANGUAGE;
            return method.apply(this, given);
          },
      );
    }
  }
  for (const name of Object.getOwnPropertyNames(Intl) as (keyof typeof Intl)[]) {
    const made: unknown = Intl[name];
    if (typeof made !== "function" || !("prototype" in made)) continue;
    const told = ([language = isPinned ? LANGUAGE : undefined, ...rest]: readonly unknown[]): unknown[] => [
      language,
      ...rest,
    ];
    const value = new Proxy(made, {
      construct: (target, given, newTarget) => Reflect.construct(target, told(given), newTarget) as object,
      apply: (target, self, given) => Reflect.apply(target, self, told(given)) as unknown,
    });
    Object.defineProperty(Intl, name, { value, configurable: true, writable: true });
  }
}
