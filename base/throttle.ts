/**
 * Limits how often values are sent to a receiver. The first value is sent at once. Later ones wait until a pause has
 * passed, and only the newest of them is sent.
 */
export class Throttle<To, News> {
  readonly #pauseMs: number;
  readonly #tell: (to: To, news: News) => void;
  readonly #told = new Map<To, { at: number; waiting: News | undefined }>();

  constructor(pauseMs: number, tell: (to: To, news: News) => void) {
    this.#pauseMs = pauseMs;
    this.#tell = tell;
  }

  /** Time at which the next waiting value is due, ms; infinity if none waits. */
  get deadline(): number {
    let earliest = Number.POSITIVE_INFINITY;
    for (const { at, waiting } of this.#told.values())
      if (waiting !== undefined) earliest = Math.min(earliest, at + this.#pauseMs);
    return earliest;
  }

  /**
   * Sends a value, or delays it until the throttle interval has passed.
   * @param isUrgent sends at once, ignoring the interval
   */
  send(to: To, news: News, now: number, isUrgent = false): void {
    const told = this.#told.get(to);
    if (told !== undefined && !isUrgent && now < told.at + this.#pauseMs) told.waiting = news;
    else this.#sendNow(to, news, now);
  }

  /**
   * Delays a value by the throttle interval even if nothing was sent recently, so that `cancelPending` can still cancel it.
   */
  defer(to: To, news: News, now: number): void {
    const told = this.#told.get(to);
    this.#told.set(to, { at: told?.waiting === undefined ? now : told.at, waiting: news });
  }

  cancelPending(to: To, isNeedless: (news: News) => boolean): void {
    const told = this.#told.get(to);
    if (told?.waiting !== undefined && isNeedless(told.waiting)) told.waiting = undefined;
  }

  tick(now: number): void {
    for (const [to, { at, waiting }] of this.#told)
      if (waiting !== undefined && now >= at + this.#pauseMs) this.#sendNow(to, waiting, now);
  }

  /** Sends all waiting values at once. */
  flush(now: number): void {
    for (const [to, { waiting }] of this.#told) if (waiting !== undefined) this.#sendNow(to, waiting, now);
  }

  removeReceiver(to: To): void {
    this.#told.delete(to);
  }

  #sendNow(to: To, news: News, now: number): void {
    this.#told.set(to, { at: now, waiting: undefined });
    this.#tell(to, news);
  }
}
