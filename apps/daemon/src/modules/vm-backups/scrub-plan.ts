/**
 * Decides when a repository is checked, which packs are read, and which backups count as corrupt.
 *
 * Time is divided into steps, and each step has one group of packs. A run reads the groups of all steps since the
 * previous run, so it catches up after any downtime.
 */

import type { BackupDamage } from '@quorate/core/api/vm-backups';
import { pastOrZero } from '@quorate/core/cluster-backups/snapshots/order';
import { DAY_MS } from '@quorate/core/units';
import { PACK_GROUP_COUNT } from '@quorate/core/vm-backups/repository-calls';
import type { RepositoryRecord, ScrubState } from '../resources/definitions/vm-backup';

type Reason = BackupDamage['reason'];
type Repository = Pick<RepositoryRecord, 'createdAt' | 'scrub'>;

/** A rotation takes 28 days, so every pack is read within 30 days even if its run is two days late. */
const STEP_MS = (28 * DAY_MS) / PACK_GROUP_COUNT;
const OVERDUE_MS = 2 * DAY_MS;
const MAX_SUSPECT_PACKS = 16;

const toStep = (timeMs: number): number => Math.floor(timeMs / STEP_MS);

/** Returns the stored state, or that of a repository that has never been checked. */
export const getScrubState = ({ createdAt, scrub }: Repository): ScrubState => {
  const createdAtMs = Date.parse(createdAt);
  return (
    scrub ?? { nextStep: toStep(createdAtMs), finishedAtMs: createdAtMs, requests: 0, suspectPacks: null, job: null }
  );
};

/** A time in the future comes from a wrong clock, and must not suspend the checks. */
export const isDailyRunDue = ({ finishedAtMs }: ScrubState, nowMs: number): boolean =>
  Math.abs(nowMs - finishedAtMs) >= DAY_MS;

/** Returns true if a job should be enqueued, provided that the previous job has ended. */
export const isScrubDue = (state: ScrubState, nowMs: number): boolean =>
  (state.requests > 0 || isDailyRunDue(state, nowMs)) && nowMs >= pastOrZero(state.job?.retryAtMs ?? 0, nowMs + DAY_MS);

/** Returns true if backups that are older than two days have not been checked for that long. */
export const isScrubOverdue = (state: ScrubState, oldestBackupMs: number, nowMs: number): boolean =>
  nowMs - Math.max(pastOrZero(state.finishedAtMs, nowMs + DAY_MS), pastOrZero(oldestBackupMs, nowMs + DAY_MS)) >
  OVERDUE_MS;

/** Returns the steps whose packs are due at `nowMs`. They cover each group at most once. `count` can be 0. */
export const planSteps = ({ nextStep }: ScrubState, nowMs: number) => {
  const endStep = toStep(nowMs) + 1;
  const isFromWrongClock = (nextStep - endStep) * STEP_MS > DAY_MS;
  const firstStep = Math.max(isFromWrongClock ? 0 : nextStep, endStep - PACK_GROUP_COUNT);
  return { firstStep, count: Math.max(0, endStep - firstStep) };
};

/** Requests a run, even if the previous job has just failed. */
export const withRequest = (state: ScrubState): ScrubState => ({
  ...state,
  requests: state.requests + 1,
  job: state.job && { ...state.job, retryAtMs: 0 },
});

/** Makes all packs due. A reader stops at the first corrupt pack, so it does not show the extent of the corruption. */
export const withSuspicion = (state: ScrubState, packIds: readonly string[], nowMs: number): ScrubState => ({
  ...state,
  nextStep: toStep(nowMs) + 1 - PACK_GROUP_COUNT,
  suspectPacks: [...new Set([...packIds, ...(state.suspectPacks ?? [])])].slice(0, MAX_SUSPECT_PACKS),
});

/**
 * Returns why a backup is corrupt after a survey, or null if it is intact. Only reading all of its data disproves
 * `unreadable-data`, because the index does not show that fault.
 *
 * @param survey - `loss` is the result for the backup. `wasRead` is true if the node was to read all of its data.
 */
export const decideDamage = (
  current: Reason | null,
  { loss, wasRead }: { readonly loss: Reason | null; readonly wasRead: boolean },
): Reason | null => {
  if (loss === 'unreadable-repository') return current ?? loss;
  return loss === null && current === 'unreadable-data' && !wasRead ? current : loss;
};
