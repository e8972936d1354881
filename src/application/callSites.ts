/** Finds the places in the source from which a function was called. */

export interface Site {
  /** Path or URL of the module. */
  readonly file: string;
  readonly line: number;
}

/** The calls on the stack that have led to a running function, the innermost first, without those of built-in functions. */
export function listCallSites(called: (...given: never[]) => unknown, limit: number): Site[] {
  const prepareStackTrace = Reflect.get(Error, "prepareStackTrace") as typeof Error.prepareStackTrace;
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = limit;
  Error.prepareStackTrace = (_, sites) => sites;
  try {
    const trace = { stack: [] as readonly NodeJS.CallSite[] };
    Error.captureStackTrace(trace, called);
    return trace.stack.flatMap((site) => {
      const file = site.getFileName();
      return file ? { file, line: site.getLineNumber() ?? 0 } : [];
    });
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/**
 * Returns the call stack of the last change to each application's definition. Tests use it to find the application's
 * module. All copies of the library share the map, because under Jest `testChain` has another copy than the application.
 */
export function getDefinitionSites(): WeakMap<object, readonly Site[]> {
  const shared = globalThis as { [key: symbol]: WeakMap<object, readonly Site[]> };
  return (shared[Symbol.for("cairn.definitionSites")] ??= new WeakMap());
}

export function noteDefinition<T extends object>(application: T): T {
  getDefinitionSites().set(application, listCallSites(noteDefinition, 50));
  return application;
}
