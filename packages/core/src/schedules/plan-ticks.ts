/**
 * Plans how to handle the due ticks (scheduled times) of a schedule. The function is pure, and the scheduler applies
 * the steps in order, each in its own transaction.
 */
import type { Ticks } from './ticks';

/**
 * The policy for missed ticks: `skip` drops them, `once` runs one job for all, and `all` runs each of the latest 100.
 */
export type MissedTicks = 'skip' | 'once' | 'all';

/** The maximum number of missed ticks that the policy `all` runs. */
export const CATCH_UP_MAX = 100;
/**
 * The latest due tick is not considered missed within this time, which allows the scheduler to fail over to another
 * replica.
 */
export const ON_TIME_MS = 60_000;
/** The maximum number of missed ticks that are counted, which bounds the work after a long outage. */
export const COUNT_MAX = 250;

/**
 * Marks all ticks up to `toMs` as handled, `missed` of them without a job. If `isRun` is true, a job is created for the
 * tick at `toMs`.
 */
export type TickStep = { readonly toMs: number; readonly isRun: boolean; readonly missed: number };

/** `doneMs` is the time up to which all ticks have been handled. */
export type DueTicks = { readonly doneMs: number; readonly nowMs: number; readonly missed: MissedTicks };

/** Returns the steps for the ticks between `doneMs` and `nowMs`, oldest first. The list is empty if no tick is due. */
export const planTicks = (ticks: Ticks, { doneMs, nowMs, missed }: DueTicks): readonly TickStep[] => {
  const due = ticks.newest({ afterMs: doneMs, upToMs: nowMs }, COUNT_MAX);
  const newest = due.at(-1);
  if (newest === undefined) return [];
  if (missed === 'all') {
    const toRun = due.slice(-CATCH_UP_MAX);
    return toRun.map((toMs, index) => ({ toMs, isRun: true, missed: index === 0 ? due.length - toRun.length : 0 }));
  }
  const isRun = missed === 'once' || nowMs - newest < ON_TIME_MS;
  return [{ toMs: newest, isRun, missed: isRun ? due.length - 1 : due.length }];
};
