/** The payer for followers that nobody has admitted, and for relayed messages whose source is only claimed. */
export const UNPROVEN = "unproven";
