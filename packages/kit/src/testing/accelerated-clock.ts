import { type Clock, systemClock } from '../clock';

/**
 * Creates a clock that runs `speed` times as fast as real time, for tests that wait for grace periods of several
 * seconds against a real etcd. etcd leases still expire in real time, so their TTL is not scaled by this clock.
 */
export const createAcceleratedClock = (speed: number): Clock => {
  const startMs = Date.now();
  const start = performance.now();
  const elapsedMs = (): number => (performance.now() - start) * speed;
  return {
    now: () => Math.round(startMs + elapsedMs()),
    monotonic: elapsedMs,
    sleep: (ms, signal) => systemClock.sleep(ms / speed, signal),
  };
};
