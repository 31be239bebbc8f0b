/**
 * What a room of `services` may know of the replica that it runs in. Each room picks what it needs (`Pick<Here, 'etcd' | 'clock'>`), so that its first lines
 * say what it leans on; `main` makes the whole, once for each run. Types only.
 */

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { ListEventsOutput } from '@quorate/core/api/events';
import type { Duties } from '@quorate/core/cluster/duties';
import type { Config } from '@quorate/core/config/schema';
import type { RunEnding } from '@quorate/core/endings/endings';
import type { QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { ReplicaStatus } from '@quorate/core/join/wire';
import type { EtcdClient, EtcdStatus, Op } from '@quorate/etcd/api';
import type { SnapshotOpener } from '@quorate/etcd/open-snapshot';
import type { PlainDeps } from '@quorate/etcd/stored-snapshot';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { Closer } from '@quorate/kit/closer';
import type { ClusterClock } from '@quorate/kit/cluster-clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Feed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import type { OutwardGate } from '@quorate/kit/outward-gate';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import type { ClusterCa } from '@quorate/pki/api';
import type { ClusterKey } from '@quorate/pki/seal';
import type { SnapshotKeys } from '@quorate/pki/snapshot-keys';
import type { ReplicaPaths } from '../config/paths';
import type { PlatformStores } from './stores';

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
  readonly stores: PlatformStores;
  /** Reads and opens snapshots on this host. */
  readonly snapshots: SnapshotOpener & PlainDeps & { readonly keys: SnapshotKeys };
  readonly self: () => {
    readonly memberId: string;
    readonly name: string;
    readonly replicaUrl: string;
    readonly publicUrl: string | null;
  };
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
    readonly list: (
      input: { readonly limit: number; readonly subject?: string },
      signal: AbortSignal,
    ) => Promise<ListEventsOutput>;
  };
  /** True once everything of the start is done, until this replica stops. */
  readonly isServing: () => boolean;
  /** Resolves when it does. Throws the signal's reason. */
  readonly untilServing: (signal: AbortSignal) => Promise<void>;
  /** Ends this run, for a reason that is on the list, and begins another (`renewed`: as a new process); after `afterMs`, so that an answer can leave before. */
  readonly restart: (why: RunEnding | 'version-changed', afterMs?: number) => void;
};

/** The context that satisfies each of the functions `F`, which take it as their first parameter: `ContextOf<typeof a | typeof b>`. */
export type ContextOf<F> = [F] extends [(context: infer Context, ...rest: never[]) => unknown] ? Context : never;
