/**
 * Finds mutations whose replica died before recording them, and audits them with the result "unknown". This ensures
 * that no change is missing from the audit log.
 */
import type { Clock } from '@quorate/kit/clock';
import type { IdempotencyDeps } from './mutation';
import type { IdempotencyStore } from './store';

/**
 * An attempt that is still unrecorded after this long is assumed to be dead. The observing replica measures the time,
 * so the clocks of other hosts do not matter.
 */
const ABANDONED_MS = 60_000;

type SweepDeps = {
  readonly store: IdempotencyStore;
  readonly appendAudit: IdempotencyDeps['appendAudit'];
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Returns true if this replica is still running the mutation. */
  readonly isRunning: (id: string) => boolean;
};

/**
 * Returns a function that runs one sweep and resolves to the number of mutations recorded. Every voter calls it
 * periodically. If several voters see the same record, only one write succeeds.
 */
export const createSweep = (deps: SweepDeps): ((signal: AbortSignal) => Promise<number>) => {
  let firstSeenAtMs = new Map<string, number>();
  return async (signal) => {
    const nowMs = deps.clock.monotonic();
    const running = (await deps.store.unsettled({ signal })).filter(
      ({ id, record }) => record.value.phase === 'running' && !deps.isRunning(id),
    );
    // Track each attempt separately, so that a takeover restarts the timer.
    firstSeenAtMs = new Map(
      running.map(({ id, record }) => [
        `${id} ${record.value.tryId}`,
        firstSeenAtMs.get(`${id} ${record.value.tryId}`) ?? nowMs,
      ]),
    );
    let recorded = 0;
    for (const { id, record } of running) {
      if (nowMs - (firstSeenAtMs.get(`${id} ${record.value.tryId}`) ?? nowMs) < ABANDONED_MS) continue;
      const entry = { ...record.value.entry, before: null, after: null, result: 'unknown' as const, code: null };
      const settlement = record.value.digest === null ? ({ kind: 'deleted' } as const) : ({ kind: 'retry' } as const);
      if ((await deps.appendAudit(entry, deps.store.settle(id, record, settlement), { signal })).ok) recorded += 1;
    }
    return recorded;
  };
};
