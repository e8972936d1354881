/** Names of the consensus engines. */
export const ENGINE_NAMES = ["raft", "vsr", "bft"] as const;
export type EngineName = (typeof ENGINE_NAMES)[number];
