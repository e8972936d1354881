/** The terms that the treasury shares with its tests, which never load its source themselves. */

export const TOTAL_EUROS = 1_000_000;
/** A payment of at most this amount runs at once. */
export const PETTY_EUROS = 3;

/**
 * While a flag is up, it troubles a quarter of the payments: `closed` fails their policy, `strict` names other parties,
 * and `stuck` fails their release after half of its writes.
 */
export const FLAGS = ["closed", "strict", "stuck"] as const;
export type Flag = (typeof FLAGS)[number];

export const isTroubledBy = (flag: Flag, euros: number): boolean => euros % 4 === FLAGS.indexOf(flag);

export interface Payment {
  readonly euros: number;
  readonly payee: string;
  readonly until: number;
}

/** The answer of the query `books`. Its amounts are in euros. */
export interface Books {
  readonly free: number;
  readonly held: number;
  readonly paid: number;
  readonly waiting: {
    request: string;
    operation: string;
    requester: string;
    input: Payment;
    expiresAt: number;
    reserved: number;
  }[];
  readonly unreleased: { request: string; reserved: number }[];
}
