/** Mutations whose replica died between doing and recording: told as "unknown", so that no change is missing from the audit log. */
import type { Clock } from '@quorate/kit/clock';
import type { OnceDeps } from './mutation';
import type { OnceStore } from './store';

/** A try that is not recorded after this long is taken to be dead. Timed by whoever watches, so that no clock of another host matters. */
const ABANDONED_MS = 60_000;

type SweepDeps = {
  readonly store: OnceStore;
  readonly appendAudit: OnceDeps['appendAudit'];
  readonly clock: Pick<Clock, 'monotonic'>;
  /** True for what this replica itself is still at. */
  readonly isAtWork: (id: string) => boolean;
};

/**
 * One turn of the sweep, for `runLoop` on every voter: of several that see the same row, one writes. `seen` is kept between the turns.
 * Resolves to how many were recorded.
 */
export const createSweep = (deps: SweepDeps): ((signal: AbortSignal) => Promise<number>) => {
  let seen = new Map<string, number>();
  return async (signal) => {
    const nowMs = deps.clock.monotonic();
    const rows = (await deps.store.unsettled({ signal })).filter(
      ({ id, row }) => row.value.phase === 'running' && !deps.isAtWork(id),
    );
    // By try: one that was taken over is a new one.
    seen = new Map(
      rows.map(({ id, row }) => [`${id} ${row.value.tryId}`, seen.get(`${id} ${row.value.tryId}`) ?? nowMs]),
    );
    let recorded = 0;
    for (const { id, row } of rows) {
      if (nowMs - (seen.get(`${id} ${row.value.tryId}`) ?? nowMs) < ABANDONED_MS) continue;
      const entry = { ...row.value.entry, before: null, after: null, result: 'unknown' as const, code: null };
      const settlement = row.value.digest === null ? ({ kind: 'forgotten' } as const) : ({ kind: 'retry' } as const);
      if ((await deps.appendAudit(entry, deps.store.settle(id, row, settlement), { signal })).ok) recorded += 1;
    }
    return recorded;
  };
};
