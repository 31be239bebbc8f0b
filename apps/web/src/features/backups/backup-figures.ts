/** The figures of the tiles, here and on the overview. Pure. */
import type { BackupStatus } from '@quorate/core/api/backups';
import { formatList, formatRelative, formatSpan } from '../../lib/format';
import type { Tone } from '../../ui/tone';
import { formatTook } from './format-took';

export type Figure = {
  readonly value: string;
  readonly note: string /** Only where it asks to be looked at. */;
  readonly tone: Tone | undefined;
};

/** How much would be lost if the data were lost now. */
export const newestVerifiedFigure = ({ newestVerifiedAgeMs, targetAgeMs }: BackupStatus): Figure => {
  const target = targetAgeMs === null ? 'scheduled backups are disabled' : `target: under ${formatSpan(targetAgeMs)}`;
  if (newestVerifiedAgeMs === null) return { value: 'None', note: target, tone: 'warning' };
  const isLate = targetAgeMs !== null && newestVerifiedAgeMs > targetAgeMs;
  return {
    value: `${formatSpan(newestVerifiedAgeMs)} old`,
    note: isLate ? `overdue (${target})` : target,
    tone: isLate ? 'critical' : undefined,
  };
};

/** The same if the host with the newest one were lost too. */
export const offHostFigure = (
  { newestOffHostAgeMs, targetAgeMs, replicas }: BackupStatus,
  { replicaCount }: { readonly replicaCount: number },
): Figure => {
  if (newestOffHostAgeMs === null)
    return replicaCount < 2
      ? { value: 'None', note: 'the cluster has only one replica', tone: undefined }
      : { value: 'None', note: 'no backup is verified on two replicas', tone: 'warning' };
  const isLate = targetAgeMs !== null && newestOffHostAgeMs > targetAgeMs;
  return {
    value: `${formatSpan(newestOffHostAgeMs)} old`,
    note: replicas.some(({ offSite }) => offSite)
      ? 'on two replicas or in the object store'
      : 'verified on at least two replicas',
    tone: isLate ? 'warning' : undefined,
  };
};

export const restoreFigure = ({ restoreMs }: BackupStatus): Figure =>
  restoreMs === null
    ? { value: 'Unknown', note: 'measured when a backup is verified', tone: undefined }
    : { value: formatTook(restoreMs), note: 'measured by a test restore', tone: undefined };

/** When the next one is due, and who takes it. */
export const nextRunFigure = ({ replicas }: BackupStatus, nowMs: number): Figure => {
  const planned = replicas
    .flatMap(({ replica, nextAt }) => (nextAt === null ? [] : [{ replica, atMs: Date.parse(nextAt) }]))
    .toSorted((one, other) => one.atMs - other.atMs);
  const [first] = planned;
  if (first === undefined) {
    return replicas.some(({ enabled }) => enabled)
      ? { value: 'Not scheduled', note: 'no replica has reported its next backup', tone: 'warning' }
      : { value: 'Never', note: 'scheduled backups are disabled', tone: 'warning' };
  }
  const same = planned.filter(({ atMs }) => atMs === first.atMs).map(({ replica }) => replica);
  return {
    value: first.atMs <= nowMs ? 'Due now' : formatRelative(first.atMs, nowMs),
    note: `on ${formatList(same)}`,
    tone: undefined,
  };
};
