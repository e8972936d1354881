/** Log messages that the simulator and the playground match on. They use these constants, so the wording may change. */
export const LOG_MESSAGES = {
  misbehaviour: "a producer misbehaves",
  invalidBlock: "a block is not valid",
  invalidStoredBlock: "a block on disk is not valid",
  invalidOwnEvidence: "evidence that this node found is not valid: please report this",
  formerProducersBlock: "former producers have signed a block that is not in the chain",
  rangePull: "far behind: fetches blocks in ranges",
} as const;
