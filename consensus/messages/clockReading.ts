/**
 * Clock reading that producers add to some of their messages. From these, all nodes estimate a common time
 * (docs/design/protocol.md, section 4, "Time").
 */
import { type Decoded, message, uint } from "../../base/codec.ts";

export const clockReadingMessage = message("ClockReading", {
  /** Time of the producer's own clock, ms since the epoch. */
  clock: uint(1),
  /** The producer's estimate of the common time of all clocks, ms since the epoch. */
  time: uint(2),
});
export type ClockReading = Decoded<typeof clockReadingMessage>;
