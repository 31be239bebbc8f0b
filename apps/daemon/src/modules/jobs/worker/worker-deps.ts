/** What a worker is made of. */
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { AnyJobKind } from '../job-kind';
import type { Dependents } from '../queue/dependents';
import type { Writer } from '../queue/enqueue';
import type { PayloadVault } from '../queue/payload-vault';
import type { Buckets } from '../store/buckets';
import type { OwnHome } from '../store/records';
import type { JobsEtcd, Registration } from '../store/worker-store';
import type { Board } from './board';
import type { JobNotes } from './job-notes';

export type WorkerDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  readonly buckets: Buckets;
  readonly dependents: Dependents;
  readonly kinds: ReadonlyMap<string, AnyJobKind>;
  readonly vault: Pick<PayloadVault, 'open'>;
  readonly board: Board;
  readonly notes: JobNotes;
  readonly writer: Pick<Writer, 'present' | 'poke'>;
  /** For the option of a loop: the same while nothing is written. */
  readonly calm?: (() => bigint | null) | undefined;
  /** Where jobs go that become ready. */
  readonly home: () => OwnHome;
};

/**
 * Whether whoever wrote this, at that revision, may have been unable to reach anybody within the last so many milliseconds: the cluster was away, or this
 * worker has only just begun and cannot tell.
 */
type MayHaveMissed = (writtenAt: bigint, withinMs: number) => boolean;

export type WorkerOptions = {
  readonly id: string;
  readonly replica: string;
  readonly concurrency: number;
  readonly ttlSeconds: number;
  /** What `command.run` may run here, for people to see. */
  readonly commands?: readonly string[] | undefined;
  /** Nobody can be told of anything any more: it ends at once, and hands nothing back. */
  readonly over: AbortSignal;
};

/** One life of a worker. It ends with the signal, which `lost` aborts. */
export type Life = {
  readonly options: WorkerOptions;
  readonly worker: Registration;
  readonly signal: AbortSignal;
  readonly lost: (error: unknown) => void;
  readonly mayHaveMissed: MayHaveMissed;
};
