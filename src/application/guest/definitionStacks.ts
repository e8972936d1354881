/** Takes the place of `../callSites.ts` while an application is examined. */

/** Stacks of the calls that have last changed the definitions of applications. */
export const definitionStacks = new WeakMap<object, string>();

export function noteDefinition<T extends object>(application: T): T {
  definitionStacks.set(application, new Error().stack ?? "");
  return application;
}
