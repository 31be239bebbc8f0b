import { type Clock, systemClock } from '../clock';

/**
 * A clock on which time passes `speed` times as fast as it does: for what waits for a grace of seconds beside a real etcd. Leases of etcd go on in real time,
 * so whoever keeps one by this clock needs one that is longer.
 */
export const createQuickClock = (speed: number): Clock => {
  const startMs = Date.now();
  const start = performance.now();
  const passedMs = (): number => (performance.now() - start) * speed;
  return {
    now: () => Math.round(startMs + passedMs()),
    monotonic: passedMs,
    sleep: (ms, signal) => systemClock.sleep(ms / speed, signal),
  };
};
