/** The time that isolated code gets from `Date`. */

/** Returns 0 while modules load, since there is no block yet. `serve.ts` replaces `read` afterwards. */
export const clock = { read: (): number => 0 };
