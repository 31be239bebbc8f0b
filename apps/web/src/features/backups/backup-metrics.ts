/** Computes the four summary metrics that the Backups page and the overview page display. */
import type { BackupStatus } from '@quorate/core/cluster-backups/snapshots/reports';
import { formatList, formatRelative, formatSpan } from '../../lib/format';
import type { Tone } from '../../ui/tone';
import { formatElapsed } from './format-elapsed';

/** A formatted metric with an explanatory note. */
export type BackupMetric = {
  readonly value: string;
  readonly note: string;
  /** The color of the value. It is undefined unless the value needs attention. */
  readonly tone: Tone | undefined;
};

/** Returns the age of the latest verified backup, which is how much data would be lost now. */
export const getNewestVerifiedMetric = ({ newestVerifiedAgeMs, targetAgeMs }: BackupStatus): BackupMetric => {
  const target = targetAgeMs === null ? 'scheduled backups are disabled' : `target: under ${formatSpan(targetAgeMs)}`;
  // Backups from before a restore or a recovery do not count, even if they are verified.
  if (newestVerifiedAgeMs === null) return { value: 'None', note: `of the current data (${target})`, tone: 'warning' };
  const isLate = targetAgeMs !== null && newestVerifiedAgeMs > targetAgeMs;
  return {
    value: `${formatSpan(newestVerifiedAgeMs)} old`,
    note: isLate ? `overdue (${target})` : target,
    tone: isLate ? 'critical' : undefined,
  };
};

/**
 * Returns the age of the latest off-host copy, which is how much data would be lost if the host with the latest backup
 * were also lost.
 */
export const getOffHostMetric = (
  { newestOffHostAgeMs, targetAgeMs, replicas }: BackupStatus,
  { replicaCount }: { readonly replicaCount: number },
): BackupMetric => {
  if (newestOffHostAgeMs === null)
    return replicaCount < 2
      ? { value: 'None', note: 'the cluster has only one host', tone: undefined }
      : { value: 'None', note: 'no backup of the current data is verified on two hosts', tone: 'warning' };
  const isLate = targetAgeMs !== null && newestOffHostAgeMs > targetAgeMs;
  return {
    value: `${formatSpan(newestOffHostAgeMs)} old`,
    note: replicas.some(({ offSite }) => offSite)
      ? 'on two hosts or in the object store'
      : 'verified on at least two hosts',
    tone: isLate ? 'warning' : undefined,
  };
};

/** Returns the duration of a restore, as measured during backup verification. */
export const getRestoreTimeMetric = ({ restoreMs }: BackupStatus): BackupMetric =>
  restoreMs === null
    ? { value: 'Unknown', note: 'measured when a backup is verified', tone: undefined }
    : { value: formatElapsed(restoreMs), note: 'measured by a test restore', tone: undefined };

/** Returns when the next backup is due and which replicas will create it. */
export const getNextRunMetric = ({ replicas }: BackupStatus, nowMs: number): BackupMetric => {
  const planned = replicas
    .flatMap(({ replica, nextAt }) => (nextAt === null ? [] : [{ replica, atMs: Date.parse(nextAt) }]))
    .toSorted((a, b) => a.atMs - b.atMs);
  const [first] = planned;
  if (first === undefined) {
    return replicas.some(({ enabled }) => enabled)
      ? { value: 'Not scheduled', note: 'no host has reported its next backup', tone: 'warning' }
      : { value: 'Never', note: 'scheduled backups are disabled', tone: 'warning' };
  }
  const nextReplicas = planned.filter(({ atMs }) => atMs === first.atMs).map(({ replica }) => replica);
  return {
    value: first.atMs <= nowMs ? 'Due now' : formatRelative(first.atMs, nowMs),
    note: `on ${formatList(nextReplicas)}`,
    tone: undefined,
  };
};
