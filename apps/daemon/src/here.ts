/**
 * What a room of `services` may know of the replica that it runs in. Each room picks what it needs (`Pick<Here, 'etcd' | 'clock'>`), so that its first lines
 * say what it leans on; `main` makes the whole, once for each run. Types only.
 */

import type { Duplex } from 'node:stream';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { ListEventsOutput } from '@quorate/core/api/events';
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import type { Duties } from '@quorate/core/cluster/duties';
import type { NodeAsk, NodeCall, NodeStream, Progress } from '@quorate/core/compute/link';
import type { Config } from '@quorate/core/config/schema';
import type { RunEnding } from '@quorate/core/endings/endings';
import type { QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { ReplicaStatus } from '@quorate/core/join/wire';
import type { z } from 'zod';
import type { ReplicaPaths } from './config/paths';
import type { Compare, EtcdClient, EtcdStatus, Op } from './etcd/api';
import type { SnapshotOpener } from './etcd/open-snapshot';
import type { PlainDeps } from './etcd/stored-snapshot';
import type { ReplicaClient } from './host/replica-client';
import type { Closer } from './kit/closer';
import type { ClusterClock } from './kit/cluster-clock';
import type { Failpoint } from './kit/failpoint';
import type { Feed } from './kit/feed';
import type { Logger } from './kit/logger';
import type { OutwardGate } from './kit/outward-gate';
import type { ProxySettings } from './kit/proxy-settings';
import type { ClusterCa } from './pki/api';
import type { ClusterKey } from './pki/seal';
import type { SnapshotKeys } from './pki/snapshot-keys';
import type { FenceOffset } from './store/fence-offset-store';
import type { Stores } from './store/stores';

export type Here = {
  readonly config: Config;
  readonly paths: ReplicaPaths;
  /** PATH, for etcd and its tools. */
  readonly searchPath: string;
  readonly logger: Logger;
  readonly failpoint: Failpoint;
  readonly clock: ClusterClock;
  /** Aborts while etcd still answers: ends whatever asks it again and again. */
  readonly signal: AbortSignal;
  /** Undoes what is started, newest first, while etcd still answers. */
  readonly closer: Pick<Closer, 'push'>;
  /** Done when the daemon is told to stop, while it still serves everything; half a second at most. */
  readonly beforeStop: (step: () => Promise<void>) => void;
  readonly etcd: EtcdClient;
  readonly stores: Stores;
  /** Reads and opens snapshots on this host. */
  readonly snapshots: SnapshotOpener & PlainDeps & { readonly keys: SnapshotKeys };
  readonly self: () => { readonly memberId: string; readonly name: string; readonly replicaUrl: string; readonly publicUrl: string | null };
  readonly clusterId: string;
  readonly generation: number;
  /** Null: it is the first. */
  readonly generationSinceMs: number | null;
  readonly ca: () => ClusterCa;
  /** Null on a learner, and on a voter that has not received it yet: ask each time, never keep it. */
  readonly clusterKey: () => ClusterKey | null;
  /** For other replicas. */
  readonly client: () => ReplicaClient;
  /** Replica listeners of this cluster, as known now; this one first. */
  readonly replicaUrls: () => readonly string[];
  /** Those of the others, and `extra`. */
  readonly otherReplicaUrls: (extra: readonly string[]) => readonly string[];
  /** Chooses the proxy for requests that leave the cluster. Requests to replicas, nodes and etcd never use it. */
  readonly proxySettings: ProxySettings;
  /** What is done outwards passes it. */
  readonly gate: OutwardGate;
  /** The cluster as this replica sees it, from memory. */
  readonly observer: {
    readonly feed: Pick<Feed<ClusterStatus>, 'get' | 'watch'>;
    readonly members: () => readonly KnownMember[];
    readonly duties: () => Duties;
    readonly heard: (memberId: string) => { readonly status: ReplicaStatus; readonly isFresh: boolean } | null;
    /** Whether another replica answered the last poll or is only slow. */
    readonly isResponding: (memberId: string) => boolean;
    /** Some seconds old while the etcd of this replica is slow, and null while it is down. */
    readonly etcdStatus: () => EtcdStatus | null;
    readonly redraw: () => void;
    /** For the option of a loop: the same while nothing is written and every replica answers. */
    readonly calm: () => bigint | null;
  };
  readonly events: {
    readonly record: RecordEvent;
    /** For a transaction that writes it together with something else. */
    readonly compose: (event: Parameters<RecordEvent>[0]) => QuorateEvent;
    readonly toPut: (event: Parameters<RecordEvent>[0], signal: AbortSignal) => Promise<Op>;
    readonly list: (input: { readonly limit: number; readonly subject?: string }, signal: AbortSignal) => Promise<ListEventsOutput>;
  };
  /** True once everything of the start is done, until this replica stops. */
  readonly isServing: () => boolean;
  /** Resolves when it does. Throws the signal's reason. */
  readonly untilServing: (signal: AbortSignal) => Promise<void>;
  /** Ends this run, for a reason that is on the list, and begins another (`renewed`: as a new process); after `afterMs`, so that an answer can leave before. */
  readonly restart: (why: RunEnding | 'version-changed', afterMs?: number) => void;
};

/** The offset that keeps fencing tokens rising across restores and recoveries. */
export type Fencing = {
  /** Resolves once this replica may issue tokens. Throws the signal's reason. */
  readonly ready: (signal: AbortSignal) => Promise<void>;
  /** The offset as last read, or null before `ready` resolves. */
  readonly current: () => FenceOffset | null;
  /** Makes all later tokens higher than `fence`, which a node holds. Resolves to the offset. Throws as an etcd write does. */
  readonly raiseAbove: (fence: bigint) => Promise<bigint>;
};

/** Has one job done. `identity`: whose idempotency keys it shares. */
export type EnqueueOne = (
  job: EnqueueJob,
  asking: { readonly by: string; readonly identity: string; readonly idempotencyKey: string | null; readonly signal: AbortSignal },
) => Promise<{ readonly job: Job; readonly isNew: boolean }>;

/** Of the queue, for rooms that make jobs together with records of their own. */
export type JobQueue = {
  readonly maker: {
    /** What comes back writes the job and `ops`; null: the compares do not hold, nothing was written. */
    readonly prepare: (
      job: EnqueueJob,
      by: string,
    ) => Promise<{
      readonly enqueue: (guard: { readonly compares: readonly Compare[]; readonly ops: (jobId: string) => readonly Op[] }) => Promise<string | null>;
    }>;
    readonly enqueue: (job: EnqueueJob, asking: { by: string; idempotencyKey: string; signal: AbortSignal }) => Promise<{ readonly job: Job }>;
    /** True when it will not run any more by itself. */
    readonly isOver: (id: string, signal: AbortSignal) => Promise<boolean>;
  };
};

/** How a replica reaches the agents that have dialled it. Calls and streams throw NODE_UNREACHABLE, and what the agent threw, with its code. */
export type NodeLinks = {
  readonly call: <I extends z.ZodType, O extends z.ZodType>(
    to: { readonly node: string; readonly call: NodeCall<I, O> },
    input: z.input<I>,
    how: Calling,
  ) => Promise<z.output<O>>;
  /** Resolves when the agent has taken it. Ends with the signal. */
  readonly open: <I extends z.ZodType>(
    to: { readonly node: string; readonly stream: NodeStream<I> },
    input: z.input<I>,
    signal: AbortSignal,
  ) => Promise<Duplex>;
  /** What this replica answers when an agent asks; `node` is what its certificate says. */
  readonly answer: <I extends z.ZodType, O extends z.ZodType>(
    ask: NodeAsk<I, O>,
    answer: (input: z.output<I>, by: { readonly node: string; readonly signal: AbortSignal }) => Promise<z.input<O>>,
  ) => void;
  /** Nodes whose agent is linked with this replica now. */
  readonly linked: () => readonly string[];
  /** Milliseconds to wait for a node's status: long enough for a slow host while the node is alive, and short otherwise. */
  readonly statusTimeoutMs: (node: string) => number;
  /** Told each time that an agent has dialled this replica. */
  readonly onLinked: (listener: (node: string) => void) => void;
};

type Calling = {
  /** Ends the work on the node as well. */
  readonly signal: AbortSignal;
  readonly onProgress?: (progress: Progress) => void;
  /**
   * Names long work, as `<job id>/<step>`: when the link breaks it goes on for a minute without a caller, and a call of the same name, from any replica,
   * waits for it instead of beginning again.
   */
  readonly operation?: string;
};
