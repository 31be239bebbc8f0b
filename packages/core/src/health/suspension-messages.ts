/**
 * The messages of the health checks about clones: a cluster that is suspended because it may be a copy, and two
 * clusters that share a backup location. Part of `message-catalog.ts`.
 */

import { formatTimeAgo } from './format-time';
import type { HealthCheck } from './health-check';

type SuspensionReason = 'restored' | 'cloned' | 'moved';

/** What one replica knows about the suspension of its cluster. */
export type SuspensionHealth = {
  /** The reason, description and start of the suspension, or null if the cluster is not suspended. */
  readonly hold: { readonly reason: SuspensionReason; readonly message: string; readonly sinceMs: number } | null;
  /** Set if another cluster writes to the same backup location. */
  readonly contested: { readonly message: string; readonly sinceMs: number } | null;
  /** The numbers of schedules and jobs that are waiting to run. */
  readonly waiting: { readonly schedules: number; readonly jobs: number };
};
/** The state of a cluster that is neither suspended nor in conflict with a clone. */
export const NOT_SUSPENDED: SuspensionHealth = { hold: null, contested: null, waiting: { schedules: 0, jobs: 0 } };

export type SuspensionFacts = {
  CLONE_SUSPENDED: {
    readonly reason: SuspensionReason;
    readonly message: string;
    readonly agoMs: number;
    readonly schedules: number;
    readonly jobs: number;
  };
  BACKUP_LOCATION_CONFLICT: { readonly message: string; readonly agoMs: number };
};

type Entry<Code extends keyof SuspensionFacts> = (facts: SuspensionFacts[Code]) => Omit<HealthCheck, 'code'>;

const REASON_MESSAGES = {
  restored: 'This cluster was restored from a backup, and the original cluster may still be running',
  cloned: 'An older cluster with the same identity is running',
  moved: 'The cluster data was moved or copied to a different host, and the original host may still be running',
} as const satisfies Record<SuspensionReason, string>;

export const suspensionMessages: { readonly [Code in keyof SuspensionFacts]: Entry<Code> } = {
  CLONE_SUSPENDED: ({ reason, message, agoMs, schedules, jobs }) => ({
    severity: 'warning',
    title: 'This cluster may be a clone, so jobs, schedules, alerts and S3 uploads are suspended.',
    impact: `${REASON_MESSAGES[reason]}. If both were active, they would run the same jobs, send the same requests and delete each other's backups.`,
    evidence: `${message}, ${formatTimeAgo(agoMs)}; suspended: ${formatCount(jobs, 'job')}, ${formatCount(schedules, 'schedule')}, monitoring pings and object store uploads`,
    remedy:
      'If this cluster replaces the original, make sure that the original is permanently shut down. Then run "quorate cluster take-over", or use the banner in the dashboard. If this cluster is only a test copy, no action is needed.',
    subject: null,
  }),
  BACKUP_LOCATION_CONFLICT: ({ message, agoMs }) => ({
    severity: 'critical',
    title: 'A clone of this cluster is running.',
    impact:
      'Both clusters run the same jobs and use the same backup location. This cluster has stopped uploading and deleting backups in that location.',
    evidence: `${message}; detected ${formatTimeAgo(agoMs)}`,
    remedy:
      'Shut down the clone, or join its hosts to this cluster. Then run "quorate cluster take-over" on this cluster. Uploads resume in a new folder, and the backups in the old folder are kept.',
    subject: null,
  }),
};

const formatCount = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;
