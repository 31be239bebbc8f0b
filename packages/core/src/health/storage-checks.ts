// The health checks for the etcd database and the disks of the replicas. `evaluate.ts` runs them.

import { evaluateDisk } from '../cluster/disk';
import type { HealthCheck } from './health-check';
import { type HealthView, memberLabel } from './health-view';
import { buildHealthCheck } from './message-catalog';

/** A database that uses this fraction of its quota causes a warning. */
export const DATABASE_WARN_RATIO = 0.8;
/** A database that is forecast to be full within this time causes a warning even below `DATABASE_WARN_RATIO`. */
export const DATABASE_WARN_FULL_MS = 3 * 86_400_000;
/** Below this fraction of the quota, the forecast is ignored, because early growth says little about the trend. */
const DATABASE_FORECAST_RATIO = 0.3;

/** Reports etcd alarms, databases that are nearly full, and unreadable records. */
export const evaluateStorage = ({
  members,
  etcdErrors,
  quotaBytes,
  fullInMs,
  isNearUserLimit = false,
  unreadableKeys,
}: HealthView): HealthCheck[] => {
  const checks: HealthCheck[] = [];
  // etcd formats an alarm as "memberID:<decimal id> alarm:NOSPACE".
  const alarms = {
    NOSPACE: etcdErrors.find((text) => text.includes('alarm:NOSPACE')),
    CORRUPT: etcdErrors.find((text) => text.includes('alarm:CORRUPT')),
  };
  if (alarms.CORRUPT !== undefined) checks.push(buildHealthCheck('ALARM_CORRUPT', { message: alarms.CORRUPT.trim() }));
  if (alarms.NOSPACE !== undefined) checks.push(buildHealthCheck('ALARM_NOSPACE', { message: alarms.NOSPACE.trim() }));
  for (const member of members) {
    const { dbSizeBytes: sizeBytes } = member;
    if (sizeBytes === null) continue;
    // Only the local growth rate is known. Replicated data grows at the same rate on all members.
    const localFullInMs = member.isSelf ? fullInMs : null;
    const willBeFullSoon =
      localFullInMs !== null &&
      localFullInMs <= DATABASE_WARN_FULL_MS &&
      sizeBytes >= DATABASE_FORECAST_RATIO * quotaBytes;
    if (sizeBytes >= DATABASE_WARN_RATIO * quotaBytes || willBeFullSoon || (member.isSelf && isNearUserLimit))
      checks.push(
        buildHealthCheck('DATABASE_NEARLY_FULL', {
          name: memberLabel(member),
          sizeBytes,
          quotaBytes,
          fullInMs: localFullInMs,
        }),
      );
  }
  if (unreadableKeys.length > 0) checks.push(buildHealthCheck('RECORD_UNREADABLE', { keys: unreadableKeys }));
  return checks;
};

/** Reports disks that are read-only or nearly full. */
export const evaluateDisks = ({ disks }: HealthView): HealthCheck[] =>
  disks.flatMap(({ name, disk }) => {
    const verdict = evaluateDisk(disk);
    if (verdict === 'fine') return [];
    return [buildHealthCheck(verdict === 'read-only' ? 'DISK_READ_ONLY' : 'DISK_NEARLY_FULL', { name, disk })];
  });
