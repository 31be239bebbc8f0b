/** What the parts of this room share: what they know of the replica, words for the cluster around it, and what opens snapshots on this host. */

import { join } from 'node:path';
import type { EnqueueJob } from '@quorate/core/api/jobs';
import { isUp } from '@quorate/core/cluster/member';
import type { OutwardRow } from '@quorate/core/outward/lineage';
import { createSnapshotOpener, removeLeftOpen } from '@quorate/etcd/open-snapshot';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { freeBytes } from '@quorate/host/disk';
import { findEtcdutl } from '@quorate/host/executable';
import { type StoredClusterKey, separateKeys } from '@quorate/pki/cluster-key';
import { readClusterKeyring } from '@quorate/pki/cluster-keyring';
import { createSnapshotKeys, type SnapshotKeys } from '@quorate/pki/snapshot-keys';
import type { ReplicaPaths } from '../../../config/paths';
import type { Here } from '../../../platform/context';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import type { WithClusterStores } from '../../cluster/stores';
import type { WithBackupStores } from '../stores';
import type { BackupsNow, BrokenSnapshots } from './backups-now';
import type { OwnerDeps } from './bucket-owner';
import type { ReplicaNow } from './choose-replica';
import type { PolicyHere } from './policy-here';

/** The queue that the jobs of this room are in. */
export const BACKUP_QUEUE = 'backup';

export type BackupHere = Pick<
  Here,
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
    readonly formProblemOf: RecordCheck;
    /** A restore of the whole cluster is under way here: what can wait does. */
    readonly isRestoring: () => boolean;
    /** What holds for backups here. */
    readonly backupPolicy: PolicyHere;
    readonly backupsNow: BackupsNow;
    readonly brokenSnapshots: BrokenSnapshots;
    /** Which line of descent this cluster is, and whom it met where its copies lie. */
    readonly outward: {
      readonly lineage: (signal: AbortSignal) => Promise<Pick<OutwardRow, 'lineage' | 'former' | 'contested'>>;
      readonly meet: OwnerDeps['onRival'];
    };
  };

/** Of this cluster, as seen from here. */
export const replicasNow = ({ observer }: Pick<Here, 'observer'>): readonly ReplicaNow[] =>
  observer.feed
    .get()
    .members.map(({ name, phase, role, isSelf, isLeader }) => ({
      name,
      isReachable: isSelf || isUp({ phase }),
      isLeader,
      isStandby: role === 'standby',
    }));

/** The life of the cluster that goes on now. */
export const lineageNow = ({
  ca,
  generation,
  generationSinceMs,
}: Pick<Here, 'ca' | 'generation' | 'generationSinceMs'>) => ({
  clusterId: ca().clusterId,
  generation,
  generationSinceMs: generationSinceMs ?? 0,
});

const VERIFY_PRIORITY = 6;

/** At most one at a time for each file. */
export const verifyJob = (name: string, replica: string): EnqueueJob => ({
  kind: 'backup.verify',
  payload: { name },
  queue: BACKUP_QUEUE,
  priority: VERIFY_PRIORITY,
  after: [],
  uniqueKey: `${replica} ${name}`,
  replica,
});

type Host = Pick<Here, 'logger' | 'searchPath'> & {
  readonly paths: Pick<ReplicaPaths, 'clusterKeyFile' | 'dataDir'>;
  /** The etcd that opens them. */
  readonly binary: string;
};

const openedDir = ({ paths }: Pick<Host, 'paths'>): string => join(paths.dataDir, 'opened');

/** What opens encrypted snapshots: the keys as they lie here when one is opened. `brought`: a key that is not on this host yet. */
export const snapshotKeysHere = (
  { clusterKeyFile }: Pick<ReplicaPaths, 'clusterKeyFile'>,
  brought: StoredClusterKey | null = null,
): SnapshotKeys =>
  createSnapshotKeys(async () => {
    const ring = await readClusterKeyring(clusterKeyFile);
    return brought === null ? ring : { ...ring, former: [...ring.former, ...separateKeys(brought)] };
  });

/** What reads stored snapshots on this host, and opens them. Tools and keys are looked for each time: they may come while this runs. */
export const snapshotsHere = (host: Host, brought: StoredClusterKey | null = null): Here['snapshots'] => {
  const stored = { keys: snapshotKeysHere(host.paths, brought), freeBytes };
  const opener = createSnapshotOpener({
    directory: openedDir(host),
    tools: async () => ({ etcd: host.binary, etcdutl: await findEtcdutl(host.binary, host.searchPath) }),
    path: host.searchPath,
    ...stored,
    logger: host.logger.child({ component: 'backup-browser' }),
  });
  return { ...stored, ...opener };
};

/** Removes what a killed run had open. */
export const removeOpened = (host: Pick<Here, 'logger' | 'paths'>): Promise<void> =>
  removeLeftOpen({ directory: openedDir(host), logger: host.logger });
