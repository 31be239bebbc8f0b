/** What a worker is made of. */
import type { Clock } from '../../kit/clock';
import type { AnyJobKind } from '../../kit/job-kind';
import type { Logger } from '../../kit/logger';
import type { Buckets } from '../../store/jobs-buckets';
import type { JobsEtcd } from '../../store/jobs-worker-store';
import type { ClaimAtOnce } from './claim-at-once';
import type { Dependents } from './dependents';
import type { JobNotes } from './job-notes';
import type { PayloadVault } from './payload-vault';
import type { WantsFeed } from './wants-feed';

export type WorkerDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  readonly buckets: Buckets;
  readonly dependents: Dependents;
  readonly kinds: ReadonlyMap<string, AnyJobKind>;
  /** Nothing is claimed for workers outside of Quorate. */
  readonly isInward: boolean;
  readonly vault: Pick<PayloadVault, 'open'>;
  readonly feed: WantsFeed;
  readonly notes: JobNotes;
  /** The worker that lives now, for whoever writes new jobs; null: none does. */
  readonly present: (worker: ClaimAtOnce | null) => void;
};

/**
 * Whether whoever wrote this, at that revision, may have been unable to reach anybody within the last so many milliseconds: the cluster was away, or this
 * worker has only just begun and cannot tell.
 */
export type MayHaveMissed = (writtenAt: bigint, withinMs: number) => boolean;

export type WorkerOptions = {
  readonly id: string;
  readonly replica: string;
  readonly concurrency: number;
  readonly ttlSeconds: number;
  /** What `command.run` may run here, for people to see. */
  readonly commands?: readonly string[] | undefined;
  readonly onRunning?: (count: number) => void;
  /** Nobody can be told of anything any more: it ends at once, and hands nothing back. */
  readonly over: AbortSignal;
};
