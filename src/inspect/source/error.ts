/** Thrown if a node or its directory cannot provide the requested data. The message says why, and what to do. */
export class SourceError extends Error {
  override readonly name = "SourceError";
  readonly reason: "notKept" | "noProof" | "wrongData" | "noProgress";
  constructor(reason: SourceError["reason"], message: string) {
    super(message);
    this.reason = reason;
  }
}
