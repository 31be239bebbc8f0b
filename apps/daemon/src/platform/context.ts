/**
 * Types for the dependencies that a replica provides to its services. `main` builds one `ServiceContext` each time the
 * replica starts. Each service declares only the fields that it uses, such as `Pick<ServiceContext, 'etcd' | 'clock'>`.
 */

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { ListEventsOutput } from '@quorate/core/api/events';
import type { Duties } from '@quorate/core/cluster/duties';
import type { Config } from '@quorate/core/config/schema';
import type { QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import type { RestartReason } from '@quorate/core/exit-reasons/exit-reasons';
import type { Downtime } from '@quorate/core/incidents/downtime';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { ReplicaStatus } from '@quorate/core/join/wire';
import type { EtcdClient, EtcdStatus, Op } from '@quorate/etcd/api';
import type { SnapshotOpener } from '@quorate/etcd/open-snapshot';
import type { SnapshotDecodeDeps } from '@quorate/etcd/stored-snapshot';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { Closer } from '@quorate/kit/closer';
import type { ClusterClock } from '@quorate/kit/cluster-clock';
import type { ExternalGate } from '@quorate/kit/external-gate';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Feed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import type { Changes } from '@quorate/kit/loop';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import type { SnapshotKeys } from '@quorate/pki/snapshot-keys';
import type { ClusterCa } from '@quorate/pki/types';
import type { ReplicaPaths } from '../config/paths';
import type { DatabaseSpace } from './database-space';
import type { Operations } from './operations/service';
import type { Resources } from './resources/resource-store';
import type { RestoreHold } from './restore-hold';
import type { PlatformStores } from './stores';

/** The configuration, clients and cluster state that all services of a running replica share. */
export type ServiceContext = {
  /**
   * The host's configuration with the cluster settings applied. A cluster setting can change at any time, so read it
   * from this object at each use, and do not keep its value or its section.
   */
  readonly config: Config;
  readonly clusterSettings: {
    /** Registers a listener that is called after a cluster setting has changed `config`. */
    readonly subscribe: (listener: () => void) => void;
    /**
     * `longestMs` is the longest HA lease that a node may hold. It exceeds `config.node.lease` after that was lowered,
     * and if another replica has a longer one. Until `isConfirmed`, it comes from the previous run.
     */
    readonly getLease: () => { readonly longestMs: number; readonly isConfirmed: boolean };
  };
  readonly paths: ReplicaPaths;
  /** The value of PATH that is used to find etcd and its tools. */
  readonly searchPath: string;
  readonly logger: Logger;
  readonly failpoint: Failpoint;
  readonly clock: ClusterClock;
  /** Aborts at shutdown, before etcd is stopped, so that loops that poll etcd exit first. */
  readonly signal: AbortSignal;
  /** Collects cleanup steps. They run in reverse order at shutdown, before etcd is stopped. */
  readonly closer: Pick<Closer, 'push'>;
  /** Registers a step that runs when shutdown is requested, while the replica still serves. It gets at most 500 ms. */
  readonly beforeStop: (step: () => Promise<void>) => void;
  readonly etcd: EtcdClient;
  /** The budgets of the etcd database, and the check that keeps users' data out of its reserve. */
  readonly space: DatabaseSpace;
  readonly stores: PlatformStores;
  /** The stores and watch caches of VMs, nodes, pools, images and networks. */
  readonly resources: Resources;
  /** The engine for long operations. */
  readonly operations: Operations;
  /** Decrypts and opens etcd snapshots on this host. */
  readonly snapshots: SnapshotOpener & SnapshotDecodeDeps & { readonly keys: SnapshotKeys };
  readonly self: () => {
    readonly memberId: string;
    readonly name: string;
    readonly replicaUrl: string;
    readonly publicUrl: string | null;
  };
  readonly clusterId: string;
  readonly generation: number;
  /** When the current generation started, in Unix milliseconds, or null in the first generation. */
  readonly generationSinceMs: number | null;
  readonly ca: () => ClusterCa;
  /** Returns null on a learner, and on a voter that has not received the key yet. Do not cache the result. */
  readonly clusterKey: () => ClusterKey | null;
  /** Returns the client for requests to other replicas. */
  readonly client: () => ReplicaClient;
  /** Returns the currently known replica URLs of the cluster, starting with this replica's URL. */
  readonly replicaUrls: () => readonly string[];
  /** Returns the URLs of the other replicas, combined with `extra`. */
  readonly otherReplicaUrls: (extra: readonly string[]) => readonly string[];
  /** Chooses the proxy for requests that leave the cluster. Requests to replicas, nodes and etcd never use it. */
  readonly proxySettings: ProxySettings;
  /** Actions with effects outside the cluster must pass this gate, which blocks them in a suspended cluster. */
  readonly gate: ExternalGate;
  /** The hold after a restore or a recovery. */
  readonly restoreHold: RestoreHold;
  /** Like `untilServing`, but after a restore it resolves before the review, because HA leases cannot wait. */
  readonly untilAdmittingNodes: (signal: AbortSignal) => Promise<void>;
  /** This replica's in-memory view of the cluster. */
  readonly observer: {
    readonly feed: Pick<Feed<ClusterStatus>, 'get' | 'watch'>;
    readonly members: () => readonly KnownMember[];
    readonly duties: () => Duties;
    /** Returns the status that a replica last reported and whether it is recent, or null if there is none. */
    readonly getPeerReport: (memberId: string) => { readonly status: ReplicaStatus; readonly isFresh: boolean } | null;
    /** Returns true if another replica responded to the last poll or is merely slow. */
    readonly isResponding: (memberId: string) => boolean;
    /** The local etcd member's status. It can be seconds old while etcd is slow, and is null while etcd is down. */
    readonly etcdStatus: () => EtcdStatus | null;
    /** Returns the latest time in which no voter had a leader, null if there is none, or undefined until that is known. */
    readonly findDowntime: () => Downtime | null | undefined;
    /** Recomputes the cluster status immediately and publishes it to `feed`. */
    readonly rebuildStatus: () => void;
    /**
     * Changes within two seconds of any write to etcd or change of the cluster status, and keeps changing while a
     * replica does not respond. A loop that reads only these can pause until it changes.
     */
    readonly changes: Changes;
  };
  readonly events: {
    readonly record: RecordEvent;
    /** Builds an event without storing it, for a caller that writes the event in its own transaction. */
    readonly compose: (event: Parameters<RecordEvent>[0]) => QuorateEvent;
    readonly toPut: (event: Parameters<RecordEvent>[0], signal: AbortSignal) => Promise<Op>;
    readonly list: (
      input: { readonly limit: number; readonly subject?: string },
      signal: AbortSignal,
    ) => Promise<ListEventsOutput>;
  };
  /** Returns true from the end of startup until the replica stops. */
  readonly isServing: () => boolean;
  /** Returns false while this replica is a node whose agent has not connected. A suspended cluster accepts no agent. */
  readonly isAgentReady: () => Promise<boolean>;
  /**
   * Resolves when `isServing` becomes true. After a cluster restore, it resolves earlier, while the restored data is
   * still being reviewed. Rejects with the signal's reason if the signal aborts first.
   */
  readonly untilServing: (signal: AbortSignal) => Promise<void>;
  /**
   * Stops the replica and starts it again. The exit reason determines whether it restarts in a new process. `afterMs`
   * delays the restart, so that a pending response can be sent first.
   */
  readonly restart: (reason: RestartReason | 'version-changed', afterMs?: number) => void;
};

/**
 * The context type that satisfies every function in the union `F`. Each function takes the context as its first
 * parameter. Example: `ContextOf<typeof a | typeof b>`.
 */
export type ContextOf<F> = [F] extends [(context: infer Context, ...rest: never[]) => unknown] ? Context : never;
