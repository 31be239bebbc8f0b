/** Words about a cluster that is held as a copy of another one, and about two that share what belongs to one. */
import type { Condition } from './condition';
import { ago } from './spans';

type Reason = 'restored' | 'cloned' | 'moved';

/** What one replica knows of it. */
export type OutwardHealth = {
  /** Null: this cluster acts. */
  readonly hold: { readonly why: Reason; readonly what: string; readonly sinceMs: number } | null;
  /** Null: nobody else writes where its copies lie. */
  readonly contested: { readonly what: string; readonly sinceMs: number } | null;
  /** What is to run at some time. */
  readonly waiting: { readonly schedules: number; readonly jobs: number };
};
export const ACTS: OutwardHealth = { hold: null, contested: null, waiting: { schedules: 0, jobs: 0 } };

export type OutwardFacts = {
  CLONE_SUSPENDED: {
    readonly why: Reason;
    readonly what: string;
    readonly agoMs: number;
    readonly schedules: number;
    readonly jobs: number;
  };
  BACKUP_LOCATION_CONFLICT: { readonly what: string; readonly agoMs: number };
};

type Entry<Code extends keyof OutwardFacts> = (facts: OutwardFacts[Code]) => Omit<Condition, 'code'>;

const WHY = {
  restored: 'This cluster was restored from a backup, and the original cluster may still be running',
  cloned: 'An older cluster with the same identity is running',
  moved: 'The cluster data was moved or copied to a different host, and the original host may still be running',
} as const satisfies Record<Reason, string>;

export const aboutOutward: { readonly [Code in keyof OutwardFacts]: Entry<Code> } = {
  CLONE_SUSPENDED: ({ why, what, agoMs, schedules, jobs }) => ({
    severity: 'warning',
    title: 'This cluster may be a clone, so jobs, schedules, alerts and S3 uploads are suspended.',
    why: `${WHY[why]}. If both were active, they would run the same jobs, send the same requests and delete each other's backups.`,
    evidence: `${what}, ${ago(agoMs)}; suspended: ${counted(jobs, 'job')}, ${counted(schedules, 'schedule')}, monitoring pings and object store uploads`,
    remedy:
      'If this cluster replaces the original, make sure that the original is permanently shut down. Then run "quorate cluster take-over", or use the banner in the dashboard. If this cluster is only a test copy, no action is needed.',
    subject: null,
  }),
  BACKUP_LOCATION_CONFLICT: ({ what, agoMs }) => ({
    severity: 'critical',
    title: 'A clone of this cluster is running.',
    why: 'Both clusters run the same jobs and use the same backup location. This cluster has stopped uploading and deleting backups in that location.',
    evidence: `${what}; detected ${ago(agoMs)}`,
    remedy:
      'Shut down the clone, or join its hosts to this cluster. Then run "quorate cluster take-over" on this cluster. Uploads resume in a new folder, and the backups in the old folder are kept.',
    subject: null,
  }),
};

const counted = (count: number, what: string): string => `${count} ${what}${count === 1 ? '' : 's'}`;
