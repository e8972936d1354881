/** The time that isolated code gets from `Date`. */

/** While modules load, there is no block, and the time is 0. `serve.ts` replaces the function afterwards. */
export const clock = { read: (): number => 0 };
