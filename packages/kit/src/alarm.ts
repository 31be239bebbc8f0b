import type { Clock } from './clock';

/** An interruptible sleep. Background loops use an alarm to wait for their next tick or for a wake-up. */
export type Alarm = {
  /** Interrupts the current sleep. If no sleep is in progress, the next sleep returns immediately. */
  readonly ring: () => void;
  /** Discards a pending ring, so that the next sleep is not interrupted by it. */
  readonly clear: () => void;
  /**
   * Sleeps for up to `ms` milliseconds. Resolves to true if the alarm rang, and to false if the time elapsed or the
   * signal aborted. Never rejects. Only one caller may sleep at a time.
   */
  readonly sleep: (ms: number) => Promise<boolean>;
};

/**
 * An explicit abort reason. Without a reason, `abort()` would create an error and a stack trace that are never used.
 */
const INTERRUPT_REASON = 'cut short';

/** Creates an alarm whose sleeps all end when `signal` aborts. */
export const createAlarm = (signal: AbortSignal, clock: Clock): Alarm => {
  let isRingPending = false;
  let activeSleep: AbortController | null = null;
  /** The controller is reused until it has aborted a sleep, because creating one costs more than the sleep itself. */
  let controller: AbortController | null = null;
  const interrupt = (): void => activeSleep?.abort(INTERRUPT_REASON);

  const sleep = async (ms: number): Promise<boolean> => {
    if (signal.aborted) return false;
    if (!isRingPending) {
      if (controller === null || controller.signal.aborted) controller = new AbortController();
      activeSleep = controller;
      signal.addEventListener('abort', interrupt, { once: true });
      await clock.sleep(ms, controller.signal).catch(() => undefined);
      signal.removeEventListener('abort', interrupt);
      activeSleep = null;
    }
    const didRing = isRingPending;
    isRingPending = false;
    return didRing;
  };

  return Object.freeze({
    sleep,
    ring: () => {
      isRingPending = true;
      interrupt();
    },
    clear: () => {
      isRingPending = false;
    },
  });
};
