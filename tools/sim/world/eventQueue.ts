/** The queue of events in virtual time. Events of the same time run in the order in which they were scheduled. */

/** A process that owns events. Its events are dropped when it crashes, and delayed while it is paused. */
export interface EventOwner {
  /** Incarnation number, raised by each start and crash. Events of an earlier incarnation are dropped. */
  readonly life: number;
  /** Virtual time until which the process is paused, microseconds. */
  readonly pausedUntil: number;
}

interface Event {
  /** Virtual time at which the event is due, microseconds. */
  readonly at: number;
  readonly order: number;
  readonly owner: EventOwner | undefined;
  readonly life: number;
  readonly run: () => void;
}

export class EventQueue {
  /** A binary heap with the next event first. */
  readonly #events: Event[] = [];
  #order = 0;
  #now = 0;
  #count = 0;

  /** Virtual time since the run began, microseconds. */
  get now(): number {
    return this.#now;
  }
  /** Number of events that have run. */
  get count(): number {
    return this.#count;
  }

  /**
   * Schedules an event.
   * @param at virtual time, microseconds; a past time means now
   */
  schedule(at: number, run: () => void, owner?: EventOwner): void {
    const time = Math.max(this.#now, Math.ceil(at));
    this.#push({ at: time, order: this.#order++, owner, life: owner?.life ?? 0, run });
  }

  /**
   * Runs the next event that is due at or before `until`.
   * @returns false when there was none; then the virtual time is `until`
   */
  runNext(until: number): boolean {
    for (;;) {
      const next = this.#events[0];
      if (next === undefined || next.at > until) {
        this.#now = Math.max(this.#now, until);
        return false;
      }
      this.#pop();
      this.#now = next.at;
      if (next.owner !== undefined) {
        if (next.owner.life !== next.life) continue;
        if (next.owner.pausedUntil > this.#now) {
          // Requeue the event with its original order number, so that a paused process later receives its events in
          // order.
          this.#push({ ...next, at: next.owner.pausedUntil });
          continue;
        }
      }
      this.#count++;
      next.run();
      return true;
    }
  }

  #push(event: Event): void {
    const events = this.#events;
    let at = events.length;
    events.push(event);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (isEarlier(events[parent] as Event, event)) break;
      events[at] = events[parent] as Event;
      at = parent;
    }
    events[at] = event;
  }

  #pop(): void {
    const events = this.#events;
    const last = events.pop() as Event;
    if (events.length === 0) return;
    let at = 0;
    for (let child = 1; child < events.length; child = 2 * at + 1) {
      const right = child + 1;
      if (right < events.length && isEarlier(events[right] as Event, events[child] as Event)) child = right;
      if (isEarlier(last, events[child] as Event)) break;
      events[at] = events[child] as Event;
      at = child;
    }
    events[at] = last;
  }
}

function isEarlier(a: Event, b: Event): boolean {
  return a.at !== b.at ? a.at < b.at : a.order < b.order;
}
