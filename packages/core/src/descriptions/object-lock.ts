/** Describes the status of S3 Object Lock in the same words for the CLI, the dashboard and the health checks. */
import { MISSING_LOCK_REASONS, type ObjectLockStatus } from '../cluster-backups/snapshots/object-lock-status';
import { formatDuration } from '../text/duration';
import { formatTime, pluralize } from '../text/format';

/** Returns the mode and period, the state of the locks, and one sentence for each problem. */
export const describeObjectLock = (status: ObjectLockStatus) => {
  const { mode, periodMs, lockedUntil, objects, isBehind, error, missing, reduced } = status;
  return {
    rule: mode === null || periodMs === null ? 'off' : `${mode} mode, ${formatDuration(periodMs)}`,
    locks:
      lockedUntil === null
        ? null
        : `${pluralize(objects ?? 0, 'object')} locked until ${formatTime(lockedUntil)} or later`,
    problems: [
      ...(isBehind ? ['The locks were not extended in time.'] : []),
      ...(error === null ? [] : [`The latest extension failed: ${error}`]),
      ...missing.map(({ replica, reason }) => `On ${replica}, ${MISSING_LOCK_REASONS[reason]}.`),
      ...reduced.map(
        (from) =>
          `${from.replica} no longer locks ${from.place} for ${formatDuration(from.periodMs)} in ${from.mode} mode.`,
      ),
    ],
  };
};
