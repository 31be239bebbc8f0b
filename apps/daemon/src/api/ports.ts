/** What the replica listener and the admin socket serve in addition to `ApiServices`. */
import type { BackupReplicaApi } from '../modules/backup/module';
import type { RecoveryRoom } from '../modules/backup/recovery/recovery-room';
import type { RestoreRoom } from '../modules/backup/restore/restore-room';
import type { AddressesRoom } from '../modules/cluster/addresses/service';
import type { ClusterReplicaApi } from '../modules/cluster/module';
import type { NodesRoom } from '../modules/compute/nodes/service';
import type { DataReplicaApi } from '../modules/data/module';

/** What joiners and other replicas ask on the replica listener. */
export type ReplicaPort = ClusterReplicaApi & DataReplicaApi & BackupReplicaApi;
/** What hosts that run machines ask there. */
export type NodesPort = NodesRoom['door'];
/** What replicas ask of each other about a restore of the whole cluster. */
export type RestoreReplicaPort = Pick<
  RestoreRoom,
  'applyHere' | 'fileFor' | 'obey' | 'planHere' | 'progress' | 'readiness'
>;
/** What survivors ask of each other about a lost quorum. */
export type RecoveryReplicaPort = Pick<RecoveryRoom, 'obey' | 'view'>;

/** Only on the admin socket. */
export type LocalPort = {
  /** Ends this run of the replica and starts it again with the configuration as it is now (used by `quorated join`). */
  readonly restart: () => void;
  /** Throws why this replica would not come back from a restart. */
  readonly mayRestart?: () => Promise<void>;
  readonly state: () => LocalState;
  /** For replicas that do not find each other. Null until the listeners are open. */
  readonly addresses?: () => Pick<AddressesRoom, 'find'> | null;
};

/** What `quorated` commands on this host learn from the running daemon, also while it joins or waits for etcd. */
export type LocalState = {
  readonly pid: number;
  readonly stage: 'starting' | 'joining' | 'serving' | 'stopping' | 'failed' | 'waiting';
  readonly memberName: string;
  readonly dataDir: string;
  /** One line per step of the present stage, oldest first. */
  readonly log: readonly string[];
  readonly error: { readonly code: string; readonly message: string; readonly hint: string } | null;
};
