export type BackoffOptions = {
  readonly baseMs: number;
  readonly maxMs: number;
  /** The factor by which the delay grows with each attempt. Default: 2. */
  readonly factor?: number;
  /** The fraction (0 to 1) by which a delay varies randomly in either direction. Default: 0.2. */
  readonly jitter?: number;
  /** Returns a uniformly distributed number in [0, 1). Default: `Math.random`. */
  readonly random?: () => number;
};
export type Backoff = {
  /** Returns the next delay in milliseconds. The delay grows with each call, up to `maxMs`. */
  readonly next: () => number;
  readonly reset: () => void;
};

/** Creates an exponential backoff with jitter. The jitter prevents many callers from retrying at the same time. */
export const createBackoff = (options: BackoffOptions): Backoff => {
  const { baseMs, maxMs, factor = 2, jitter = 0.2, random = Math.random } = options;
  let attempt = 0;
  return Object.freeze({
    next: () => {
      const delayMs = Math.min(maxMs, baseMs * factor ** attempt);
      // Stop counting at the maximum, so that the power cannot overflow in a loop that fails for months.
      if (delayMs < maxMs) attempt += 1;
      return Math.min(maxMs, Math.round(delayMs * (1 + jitter * (2 * random() - 1))));
    },
    reset: () => {
      attempt = 0;
    },
  });
};
