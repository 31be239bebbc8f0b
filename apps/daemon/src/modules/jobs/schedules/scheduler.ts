/**
 * Watches all schedules and fires each one when it is due, using a timer for the earliest tick. Only the due times are
 * kept in memory. The primary replica fires immediately, and the other replicas with workers fire later if the tick is
 * still due.
 */
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { type FireDeps, fireDue, getNextDueMs, isAhead } from './fire';
import type { ScheduleChange, SchedulesStore } from './store';

export type SchedulerDeps = FireDeps & {
  readonly store: Pick<SchedulesStore, 'follow' | 'find' | 'put' | 'buildGuard'>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  /** Resolves when the clock is reliable and the cluster is not suspended. */
  readonly mayFire: (signal: AbortSignal) => Promise<void>;
  /** Returns true on the replica that fires first. */
  readonly isPrimary: () => boolean;
};

/** How long the other replicas wait for the primary replica. */
const FALLBACK_DELAY_MS = 2_000;
/** The maximum time between checks, because the wall clock can jump. */
const RECHECK_INTERVAL_MS = 30_000;
const WATCH_RETRY_MS = 1_000;
/** The number of schedules that are fired concurrently. */
const FIRE_CONCURRENCY = 8;

type Due = {
  readonly modRevision: bigint;
  readonly dueMs: number;
  readonly doneMs: number;
  readonly createdAtMs: number;
};

/** Starts the firing loop and the watch loop. Both stop when the signal aborts. */
export const startScheduler = (deps: SchedulerDeps, signal: AbortSignal): readonly Loop[] => {
  const { store, clock, logger, isPrimary, mayFire } = deps;
  /** The next due time of each active schedule. A fired schedule is added again when the watch reports its change. */
  const dueByName = new Map<string, Due>();

  const onChange = ({ name, found }: ScheduleChange): void => {
    const dueMs = found === null ? null : readDue(found.stored?.value ?? null, { name, nowMs: clock.now() }, logger);
    const { doneMs = 0, createdAtMs = 0 } = found?.stored?.value ?? {};
    if (found === null || dueMs === null) dueByName.delete(name);
    else dueByName.set(name, { modRevision: found.modRevision, dueMs, doneMs, createdAtMs });
    firing.wake();
  };

  const getFireTimeMs = ({ dueMs }: Due): number => (isPrimary() ? dueMs : dueMs + FALLBACK_DELAY_MS);

  const fireOne = async (name: string, due: Due): Promise<void> => {
    const created = await fireDue(deps, name, signal);
    if (created > 0) logger.info({ schedule: name, jobs: created }, 'a schedule enqueued jobs');
    // Whichever replica fired the tick, the watch has delivered the change or will deliver it soon.
    if (dueByName.get(name) === due) dueByName.delete(name);
  };

  const fireDueSchedules = async (): Promise<void> => {
    await mayFire(signal);
    const nowMs = clock.now();
    // The clock may have been set back since a due time was computed.
    const ready = [...dueByName].filter(([, due]) => getFireTimeMs(due) <= nowMs || isAhead(due, nowMs));
    for (let offset = 0; offset < ready.length; offset += FIRE_CONCURRENCY) {
      const results = await Promise.allSettled(
        ready.slice(offset, offset + FIRE_CONCURRENCY).map(([name, due]) => fireOne(name, due)),
      );
      const failed = results.find((result) => result.status === 'rejected');
      if (failed !== undefined) throw failed.reason;
    }
    const nextMs = Math.min(...[...dueByName.values()].map(getFireTimeMs), nowMs + RECHECK_INTERVAL_MS);
    setTimer(nextMs - clock.now());
  };

  let timer = new AbortController();
  const setTimer = (ms: number): void => {
    timer.abort();
    timer = new AbortController();
    void clock.sleep(ms, timer.signal).then(
      () => firing.wake(),
      () => undefined,
    );
  };

  signal.addEventListener('abort', () => timer.abort(), { once: true });

  const watchSchedules = async (): Promise<void> => {
    dueByName.clear();
    for await (const change of store.follow(signal)) onChange(change);
  };

  const common = { signal, logger, clock };
  const backoff = { baseMs: 500, maxMs: 5_000 };
  const firing: Loop = runLoop({
    ...common,
    name: 'schedules',
    everyMs: RECHECK_INTERVAL_MS,
    run: fireDueSchedules,
    backoff,
  });
  return [
    firing,
    runLoop({ ...common, name: 'schedule watch', everyMs: WATCH_RETRY_MS, run: watchSchedules, backoff }),
  ];
};

const readDue = (
  record: Parameters<typeof getNextDueMs>[0] | null,
  { name, nowMs }: { name: string; nowMs: number },
  logger: Pick<Logger, 'warn'>,
): number | null => {
  try {
    if (record !== null) return getNextDueMs(record, nowMs);
    logger.warn({ schedule: name }, 'skipping a schedule whose record is unreadable');
  } catch (error) {
    logger.warn({ schedule: name, err: error }, 'skipping a schedule whose timing cannot be parsed on this replica');
  }
  return null;
};
