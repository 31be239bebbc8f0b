/** To wake a sleeping process costs more than most of what it then does: timers that end on the same beat wake it once. */

/** A timer may end a little before its beat. */
const EARLY_MS = 20;

/** Milliseconds from `nowMs` (monotonic) to the last beat that is at most `withinMs` away; `withinMs` is a multiple of `beatMs`. */
export const untilBeat = (withinMs: number, beatMs: number, nowMs: number): number =>
  withinMs + EARLY_MS - ((nowMs + EARLY_MS) % beatMs);
