/**
 * Defines the context that all parts of the snapshot service share, with helpers that read the cluster state from it.
 * Also creates the functions that decrypt and open snapshot files on this host.
 */

import { join } from 'node:path';
import type { EnqueueJob } from '@quorate/core/api/jobs';
import { isUp } from '@quorate/core/cluster/member';
import type { SuspensionRecord } from '@quorate/core/suspension/lineage';
import { createSnapshotOpener, removeLeftoverSnapshotDirs } from '@quorate/etcd/open-snapshot';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { freeBytes } from '@quorate/host/disk';
import { findEtcdutl } from '@quorate/host/executable';
import { type StoredClusterKey, splitKeys } from '@quorate/pki/cluster-key';
import { readClusterKeyring } from '@quorate/pki/cluster-keyring';
import { createSnapshotKeys, type SnapshotKeys } from '@quorate/pki/snapshot-keys';
import type { ReplicaPaths } from '../../../config/paths';
import type { ServiceContext } from '../../../platform/context';
import type { ReplicaSpace } from '../../../platform/database-space';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import type { WithClusterStores } from '../../cluster/stores';
import type { WithBackupStores } from '../stores';
import type { BackupMonitor, CorruptSnapshotCache } from './backup-monitor';
import type { OwnerDeps } from './bucket-owner';
import type { BackupReplica } from './choose-replica';
import type { EffectivePolicy } from './effective-policy';

/** The job queue of the snapshot, verification and fetch jobs. */
export const BACKUP_QUEUE = 'backup';

export type SnapshotContext = Pick<
  ServiceContext,
  | 'ca'
  | 'client'
  | 'clock'
  | 'closer'
  | 'clusterKey'
  | 'config'
  | 'etcd'
  | 'events'
  | 'gate'
  | 'generation'
  | 'generationSinceMs'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'proxySettings'
  | 'self'
  | 'signal'
  | 'snapshots'
  | 'untilServing'
> &
  WithBackupStores &
  WithClusterStores & {
    readonly streamSnapshot: StreamSnapshot;
    readonly space: Pick<ReplicaSpace, 'keepRevisionsFor'>;
    readonly validateRecord: RecordCheck;
    /** Returns whether a cluster restore is in progress on this replica. Tasks that are not urgent wait for it. */
    readonly isRestoring: () => boolean;
    /** The effective backup policy of this replica. */
    readonly backupPolicy: EffectivePolicy;
    readonly backupMonitor: BackupMonitor;
    readonly corruptSnapshots: CorruptSnapshotCache;
    /**
     * Reads the cluster's lineage, and reports another cluster that writes to the same object store folder.
     */
    readonly suspension: {
      readonly lineage: (signal: AbortSignal) => Promise<Pick<SuspensionRecord, 'lineage' | 'former' | 'contested'>>;
      readonly reportCompetingCluster: OwnerDeps['onCompetingCluster'];
    };
  };

/** Returns the cluster's replicas, as seen by this replica. */
export const getBackupReplicas = ({ observer }: Pick<ServiceContext, 'observer'>): readonly BackupReplica[] =>
  observer.feed.get().members.map(({ name, phase, role, isSelf, isLeader }) => ({
    name,
    isReachable: isSelf || isUp({ phase }),
    isLeader,
    isStandby: role === 'standby',
  }));

/** Returns the cluster's ID and current generation. */
export const getLineage = ({
  ca,
  generation,
  generationSinceMs,
}: Pick<ServiceContext, 'ca' | 'generation' | 'generationSinceMs'>) => ({
  clusterId: ca().clusterId,
  generation,
  generationSinceMs: generationSinceMs ?? 0,
});

const VERIFY_PRIORITY = 6;

/** Builds a verification job. The unique key allows only one pending job for each file. */
export const buildVerifyJob = (name: string, replica: string): EnqueueJob => ({
  kind: 'backup.verify',
  payload: { name },
  queue: BACKUP_QUEUE,
  priority: VERIFY_PRIORITY,
  after: [],
  uniqueKey: `${replica} ${name}`,
  replica,
});

type Host = Pick<ServiceContext, 'logger' | 'searchPath'> & {
  readonly paths: Pick<ReplicaPaths, 'clusterKeyFile' | 'dataDir'>;
  /** The path of the etcd binary that opens snapshots. */
  readonly binary: string;
  /** Returns the bytes that temporary copies of a snapshot may use. The default is all free space. */
  readonly readSpareBytes?: (directory: string) => Promise<number>;
};

const openedDir = ({ paths }: Pick<Host, 'paths'>): string => join(paths.dataDir, 'opened');

/**
 * Returns the keys that decrypt snapshots. The keyring is read each time a snapshot is opened. `extraKey` is a cluster
 * key that is not installed on this host yet.
 */
export const createLocalSnapshotKeys = (
  { clusterKeyFile }: Pick<ReplicaPaths, 'clusterKeyFile'>,
  extraKey: StoredClusterKey | null = null,
): SnapshotKeys =>
  createSnapshotKeys(async () => {
    const ring = await readClusterKeyring(clusterKeyFile);
    return extraKey === null ? ring : { ...ring, former: [...ring.former, ...splitKeys(extraKey)] };
  });

/**
 * Creates the functions that read and open snapshot files. Tools and keys are looked up on each use, because they may
 * be installed while the daemon runs.
 */
export const createSnapshotAccess = (
  host: Host,
  extraKey: StoredClusterKey | null = null,
): ServiceContext['snapshots'] => {
  const stored = { keys: createLocalSnapshotKeys(host.paths, extraKey), freeBytes: host.readSpareBytes ?? freeBytes };
  const opener = createSnapshotOpener({
    directory: openedDir(host),
    tools: async () => ({ etcd: host.binary, etcdutl: await findEtcdutl(host.binary, host.searchPath) }),
    path: host.searchPath,
    ...stored,
    logger: host.logger.child({ component: 'backup-browser' }),
  });
  return { ...stored, ...opener };
};

/** Removes the opened snapshots that a crashed process left behind. */
export const removeOpenedSnapshots = (host: Pick<ServiceContext, 'logger' | 'paths'>): Promise<void> =>
  removeLeftoverSnapshotDirs({ directory: openedDir(host), logger: host.logger });
