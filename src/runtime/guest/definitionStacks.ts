/** Replaces `../callSites.ts` in the runtime while the packer inspects an application. */

/** The stack trace of the last change to each application's definition. */
export const definitionStacks = new WeakMap<object, string>();

export function noteDefinition<T extends object>(application: T): T {
  definitionStacks.set(application, new Error().stack ?? "");
  return application;
}
