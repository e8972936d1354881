/** Types of `cairn console`, and of files that it runs, such as the seed of a project. */
import type { Ask, Submit, TypedApplication } from "./typedApplication.ts";
import type { CairnClient } from "./client.ts";

/** The variables of the console. The function of a script file gets them as its argument. */
export interface Console<A extends TypedApplication> {
  /** Returns the application's operations, signed with the project's key of this name. */
  readonly as: (name: string) => Submit<A>;
  /** Returns the public key of the project's key with this name. */
  readonly keyOf: (name: string) => string;
  /** Queries by name. */
  readonly query: Ask<A>;
  readonly client: CairnClient;
}

/**
 * Default export of a file for `cairn console FILE`:
 *
 *     export default (async ({ as }) => {
 *       await as("ann").open({ id: "a", title: "It leaks" });
 *     }) satisfies Seed<typeof tickets>;
 */
export type Seed<A extends TypedApplication> = (console: Console<A>) => unknown;
