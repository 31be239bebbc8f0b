/** The types that the parts of a built-in worker share. */
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Changes } from '@quorate/kit/loop';
import type { EventLog } from '../../../platform/events/event-log';
import type { SharedLease } from '../../../platform/store/records';
import type { AnyJobKind } from '../job-kind';
import type { Dependents } from '../lifecycle/dependents';
import type { Writer } from '../lifecycle/enqueue';
import type { JobSpace } from '../lifecycle/evictor';
import type { JobMetricsSink } from '../lifecycle/job-metrics';
import type { QueueCache } from '../lifecycle/queue-cache';
import type { PayloadVault } from '../store/payload-vault';
import type { JobsEtcd, Registration } from '../store/worker-store';
import type { WorkerCapacity } from './capacity';

export type WorkerDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  /** The lease on which the records in `failures/` expire. */
  readonly failureLease: SharedLease;
  readonly dependents: Dependents;
  readonly kinds: ReadonlyMap<string, AnyJobKind>;
  readonly vault: Pick<PayloadVault, 'decrypt'>;
  readonly queueCache: QueueCache;
  readonly metrics: JobMetricsSink;
  readonly writer: Pick<Writer, 'setWorker' | 'wake'>;
  /** The capacity trackers of this replica's current sessions, which share the per-replica limits of queues. */
  readonly capacities: Set<WorkerCapacity>;
  /** The generation of the cluster's data. Without it, jobs get no generation and never become obsolete. */
  readonly generation?: number | undefined;
  readonly space?: JobSpace | undefined;
  /** Returns whether log lines of users' jobs fit in the database, and never rejects. By default, all lines fit. */
  readonly admitOutput?: ((bytes: number, signal: AbortSignal) => Promise<boolean>) | undefined;
  /** Receives the events about failed jobs. Without it, no events are recorded. */
  readonly events?: Pick<EventLog, 'toPut'> | undefined;
  /** Changes after each write to etcd. Without it, the maintenance loops never pause. */
  readonly changes?: Changes | undefined;
};

/**
 * Returns true if the writer of the revision `writtenAt` may have been unable to reach the cluster within the last
 * `withinMs`. That is the case after an outage, and for earlier writes when this worker has just started.
 */
type OutageCheck = (writtenAt: bigint, withinMs: number) => boolean;

export type WorkerOptions = {
  readonly id: string;
  readonly replica: string;
  readonly concurrency: number;
  readonly ttlSeconds: number;
  /** True for the session that runs only long jobs. It does no maintenance and makes no immediate claims. */
  readonly isLong: boolean;
  /** The commands that `command.run` may run on this replica. They are published in the worker's registration. */
  readonly commands?: readonly string[] | undefined;
  /** Stops the worker immediately, without releasing its jobs. */
  readonly shutdownSignal: AbortSignal;
};

/** Returns the name of one of a session's channels. The two sessions of a replica must not share a channel. */
export const getChannelName = ({ replica, isLong }: WorkerOptions, name: string): string =>
  `${replica}-${name}${isLong ? 'l' : ''}`;

/**
 * One worker session, which lasts for one registration and lease. Calling `lost` aborts `signal` and ends the session.
 */
export type WorkerSession = {
  readonly options: WorkerOptions;
  readonly worker: Registration;
  readonly signal: AbortSignal;
  readonly lost: (error: unknown) => void;
  readonly mayHaveMissed: OutageCheck;
};
