// The health checks about cluster restores, and about clones of the cluster.

import type { RestorePhase } from '../../cluster-restore/restore/operation';
import type { RestoreReview } from '../../cluster-restore/restore/review';
import {
  describeChangeCounts,
  describeReviewState,
  HOLD_EFFECTS,
  listReviewWarnings,
} from '../../cluster-restore/restore/review-text';
import { advice, step } from '../../steps/advice';
import { defineCheck } from '../declaration';
import { formatTimeAgo } from '../format-time';
import type { SuspensionReason } from '../health-view';
import { RESTORE_OVERDUE_MS } from '../thresholds';

const NODE_RECONNECT_MS = 30_000;
const REASON_MESSAGES = {
  restored: 'This cluster was restored from a backup, and the original cluster may still be running',
  cloned: 'An older cluster with the same identity is running',
  moved: 'The cluster data was moved or copied to a different host, and the original host may still be running',
} as const satisfies Record<SuspensionReason, string>;

export const restoreChecks = {
  /** `name` is the name of the backup, or null if an earlier restore is being undone. */
  RESTORE_RUNNING: defineCheck<{
    readonly id: string;
    readonly name: string | null;
    readonly phase: RestorePhase;
    readonly coordinator: string;
    readonly agoMs: number;
  }>({
    guide: 'guides/restore-a-cluster',
    example: {
      id: '00112233445566aa',
      name: 'quorate-20260606T031500Z.db',
      phase: 'prepared',
      coordinator: 'quorate-1',
      agoMs: 1,
    },
    find: ({ restore, nowMs }) => (restore ? [{ ...restore, agoMs: Math.max(0, nowMs - restore.startedAtMs) }] : []),
    describe: ({ id, name, phase, coordinator, agoMs }) => {
      const isOverdue = agoMs >= RESTORE_OVERDUE_MS;
      const operation = name === null ? 'The rollback of a cluster restore' : 'A cluster restore';
      const isCommitted = phase !== 'preparing' && phase !== 'prepared';
      return {
        severity: isOverdue ? 'warning' : 'info',
        title: isOverdue ? `${operation} is taking longer than expected.` : `${operation} is in progress.`,
        impact: isCommitted
          ? 'The operation is committed, and every control plane host applies it, including hosts that come online later. Writes to a host that has not switched yet are kept only in its archived data.'
          : 'No data has been replaced yet. When the operation is committed, the current data will be archived, including any writes made in the meantime. No other restore can start until this one finishes.',
        evidence: `${name ?? 'undo'} (ID ${id}), requested on ${coordinator} ${formatTimeAgo(agoMs)}; phase on this host: ${phase}`,
        remedy: isCommitted
          ? advice`Check ${step('show-cluster-restore')}, and start any hosts that are down.`
          : advice`Check ${step('show-cluster-restore')}. The operation continues automatically when a majority of voters is up. To abort it, run ${step('abort-cluster-restore', id)}.`,
      };
    },
  }),
  CLUSTER_ON_HOLD: defineCheck<RestoreReview & { readonly agoMs: number }>({
    guide: 'guides/restore-a-cluster#the-hold-and-the-review',
    action: 'review-cluster-restore',
    example: {
      id: '00112233445566aa',
      newerState: 'known',
      counts: { total: 5, decisions: 2, revoked: 1 },
      state: 'pending',
      createdAt: '2026-06-06T03:15:00.000Z',
      acceptedBy: null,
      acceptedAt: null,
      isOnHold: true,
      awaitedNodes: [],
      agoMs: 1,
      hasAdministrator: true,
    },
    find: ({ reviewOnHold: review, nowMs }) =>
      review ? [{ ...review, agoMs: Math.abs(nowMs - Date.parse(review.createdAt)) }] : [],
    describe: (review) => ({
      // Nodes need a moment to reconnect, and the hold then ends without a command.
      severity: review.state === 'pending' || review.agoMs >= NODE_RECONNECT_MS ? 'critical' : 'warning',
      title: 'The cluster is on hold after a restore or a recovery.',
      impact: [HOLD_EFFECTS, ...listReviewWarnings(review)].join(' '),
      evidence: `Review ${review.id}. ${describeChangeCounts(review)}`,
      remedy: describeReviewState(review),
    }),
  }),
  CLONE_SUSPENDED: defineCheck<{
    readonly reason: SuspensionReason;
    readonly message: string;
    readonly agoMs: number;
    readonly schedules: number;
    readonly jobs: number;
  }>({
    guide: 'guides/disaster-recovery#take-over-from-the-original-cluster',
    example: { reason: 'restored', message: 'restored from s.db', agoMs: 1, schedules: 1, jobs: 2 },
    find: ({ suspension: { hold, waiting }, nowMs }) =>
      hold ? [{ ...hold, ...waiting, agoMs: Math.max(0, nowMs - hold.sinceMs) }] : [],
    describe: ({ reason, message, agoMs, schedules, jobs }) => ({
      severity: 'warning',
      title: 'This cluster may be a clone, so jobs, schedules, alerts and S3 uploads are suspended.',
      impact: `${REASON_MESSAGES[reason]}. If both were active, they would run the same jobs, send the same requests and delete each other's backups.`,
      evidence: `${message}, ${formatTimeAgo(agoMs)}; suspended: ${formatCount(jobs, 'job')}, ${formatCount(schedules, 'schedule')}, monitoring pings and object store uploads`,
      remedy: advice`If this cluster replaces the original, make sure that the original is permanently shut down. Then run ${step('take-over')}, or use the banner in the dashboard. If this cluster is only a test copy, no action is needed.`,
    }),
  }),
  BACKUP_LOCATION_CONFLICT: defineCheck<{ readonly message: string; readonly agoMs: number }>({
    guide: 'guides/disaster-recovery#take-over-from-the-original-cluster',
    example: { message: 'host n0 of another cluster writes to the same backup location', agoMs: 1 },
    find: ({ suspension: { contested }, nowMs }) =>
      contested ? [{ ...contested, agoMs: Math.max(0, nowMs - contested.sinceMs) }] : [],
    describe: ({ message, agoMs }) => ({
      severity: 'critical',
      title: 'A clone of this cluster is running.',
      impact:
        'Both clusters run the same jobs and use the same backup location. This cluster has stopped uploading and deleting backups in that location.',
      evidence: `${message}; detected ${formatTimeAgo(agoMs)}`,
      remedy: advice`Shut down the clone, or join its hosts to this cluster. Then run ${step('take-over')} on this cluster. Uploads resume in a new folder, and the backups in the old folder are kept.`,
    }),
  }),
};

const formatCount = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;
