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
      // A frame that only awaits, such as a test file that imports the module, has made no call.
      return file && !site.isAsync() ? { file, line: site.getLineNumber() ?? 0 } : [];
    });
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** All copies of the library know this key, because under Jest `testChain` has another copy than the application. */
const DEFINITION_SITES = Symbol.for("cairn.definitionSites");

/** Returns the call stack of the last change to an application's definition, by which tests find its module. */
export function getDefinitionSites(application: object): readonly Site[] | undefined {
  return Object.getOwnPropertyDescriptor(application, DEFINITION_SITES)?.value as readonly Site[] | undefined;
}

export function noteDefinition<T extends object>(application: T): T {
  Reflect.defineProperty(application, DEFINITION_SITES, { value: listCallSites(noteDefinition, 50), writable: true });
  return application;
}
