/**
 * Follows all schedules and fires each in the moment it is due: a timer to the earliest tick, set anew with every change. In memory is only when
 * each is due. Every replica with workers may fire; the one that is first in line does it at once, the others when it has not.
 */
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { dueOf, type FireDeps, fireDue } from './fire';
import type { ScheduleChange, SchedulesStore } from './store';

export type SchedulerDeps = FireDeps & {
  readonly store: Pick<SchedulesStore, 'follow' | 'find' | 'put' | 'guardOf'>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  /** Resolves when it is certain what time it is, and that this cluster acts for itself. */
  readonly mayFire: (signal: AbortSignal) => Promise<void>;
  /** True on the replica that the others leave it to. */
  readonly isFirst: () => boolean;
};

/** How long the others wait for the first. */
const HELP_AFTER_MS = 2_000;
/** Wall clocks are moved: looked at again after this long, whatever the timer says. */
const LOOK_AGAIN_MS = 30_000;
const FOLLOW_AGAIN_MS = 1_000;
/** Schedules that are fired side by side. */
const TOGETHER = 8;

type Due = { readonly modRevision: bigint; readonly dueMs: number };

/** Starts the loops; they end with the signal. */
export const startScheduler = (deps: SchedulerDeps, signal: AbortSignal): readonly Loop[] => {
  const { store, clock, logger, isFirst, mayFire } = deps;
  /** Those that will tick, as they were last heard of; one that was fired comes back with its change. */
  const plan = new Map<string, Due>();

  const heard = ({ name, found }: ScheduleChange): void => {
    const dueMs = found === null ? null : readDue(found.stored?.value ?? null, { name, nowMs: clock.now() }, logger);
    if (found === null || dueMs === null) plan.delete(name);
    else plan.set(name, { modRevision: found.modRevision, dueMs });
    firing.wake();
  };

  const whenOf = ({ dueMs }: Due): number => (isFirst() ? dueMs : dueMs + HELP_AFTER_MS);

  const fireOne = async (name: string, due: Due): Promise<void> => {
    const made = await fireDue(deps, name, signal);
    if (made > 0) logger.info({ schedule: name, jobs: made }, 'a schedule enqueued jobs');
    // Ours or another's: its change has been heard, or is on its way.
    if (plan.get(name) === due) plan.delete(name);
  };

  const turn = async (): Promise<void> => {
    await mayFire(signal);
    const nowMs = clock.now();
    const ready = [...plan].filter(([, due]) => whenOf(due) <= nowMs);
    for (let at = 0; at < ready.length; at += TOGETHER) {
      const results = await Promise.allSettled(ready.slice(at, at + TOGETHER).map(([name, due]) => fireOne(name, due)));
      const failed = results.find((result) => result.status === 'rejected');
      if (failed !== undefined) throw failed.reason;
    }
    const nextMs = Math.min(...[...plan.values()].map(whenOf), nowMs + LOOK_AGAIN_MS);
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

  const follow = async (): Promise<void> => {
    plan.clear();
    for await (const change of store.follow(signal)) heard(change);
  };

  const common = { signal, logger, clock };
  const backoff = { baseMs: 500, maxMs: 5_000 };
  const firing: Loop = runLoop({ ...common, name: 'schedules', everyMs: LOOK_AGAIN_MS, run: turn, backoff });
  return [firing, runLoop({ ...common, name: 'schedule watch', everyMs: FOLLOW_AGAIN_MS, run: follow, backoff })];
};

const readDue = (
  row: Parameters<typeof dueOf>[0] | null,
  { name, nowMs }: { name: string; nowMs: number },
  logger: Pick<Logger, 'warn'>,
): number | null => {
  try {
    if (row !== null) return dueOf(row, nowMs);
    logger.warn({ schedule: name }, 'skipping a schedule whose record is unreadable');
  } catch (error) {
    logger.warn({ schedule: name, err: error }, 'skipping a schedule whose timing cannot be parsed on this replica');
  }
  return null;
};
