/** The interfaces that the replica listener and the admin socket serve in addition to `ApiServices`. */

import type { CertificatesReplicaApi } from '../modules/certificates/module';
import type { AddressesService } from '../modules/cluster/addresses/service';
import type { ClusterReplicaApi } from '../modules/cluster/module';
import type { BackupReplicaApi } from '../modules/cluster-backups/module';
import type { RecoveryService } from '../modules/cluster-restore/recovery/recovery-service';
import type { ClusterRestore } from '../modules/cluster-restore/restore/service';
import type { DataReplicaApi } from '../modules/data/module';
import type { HostsReplicaApi } from '../modules/hosts/module';
import type { MonitoringReplicaApi } from '../modules/monitoring/module';
import type { NodesService } from '../modules/nodes/service';

/** The operations that joining hosts and other replicas call on the replica listener. */
export type ReplicaPort = CertificatesReplicaApi &
  ClusterReplicaApi &
  DataReplicaApi &
  BackupReplicaApi &
  MonitoringReplicaApi &
  HostsReplicaApi;
/** The operations that nodes call on the replica listener. */
export type NodesPort = NodesService['endpoints'];
/** The operations that replicas call on each other during a cluster restore. */
export type RestoreReplicaPort = Pick<
  ClusterRestore,
  'applyForwarded' | 'getSnapshotToServe' | 'handleOrder' | 'planLocally' | 'previewLocally' | 'progress' | 'readiness'
>;
/** The operations that surviving replicas call on each other during a quorum recovery. */
export type RecoveryReplicaPort = Pick<RecoveryService, 'handleOrder' | 'view'>;

/** The operations that are available only on the admin socket. */
export type LocalPort = {
  /** Stops the replica and starts it again with the current configuration. `quorated join` uses this. */
  readonly restart: () => void;
  /** Rejects with the reason if this replica would fail to start again after a restart. */
  readonly checkCanRestart?: () => Promise<void>;
  readonly state: () => LocalState;
  /**
   * Returns the service that reconnects replicas that have lost each other's addresses, or null until the listeners are
   * open.
   */
  readonly addresses?: () => Pick<AddressesService, 'find'> | null;
};

/** The state that the daemon reports to `quorated` commands on this host, even while it joins or waits for etcd. */
export type LocalState = {
  readonly pid: number;
  readonly stage: 'starting' | 'joining' | 'serving' | 'stopping' | 'failed' | 'waiting';
  readonly memberName: string;
  readonly dataDir: string;
  /** One line for each step of the current stage, oldest first. */
  readonly log: readonly string[];
  readonly error: { readonly code: string; readonly message: string; readonly hint: string } | null;
};
