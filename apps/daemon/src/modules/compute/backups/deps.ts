/** What the parts of this room are given. Types only. */

import type { NodeLinks } from '@quorate/agent/client/links';
import type { Here } from '../../../platform/context';
import type { SnapshotService } from '../../backup/snapshots/service';
import type { JobRun } from '../../jobs/job-kind';
import type { JobQueue } from '../../jobs/queue/service';
import type { NodesRoom } from '../nodes/service';
import type { PoolsRoom } from '../pools/service';
import type { VmsStore } from '../vms/store';
import type { VmBackupsStore } from './store';

export type BackupsHere = Pick<Here, 'clock' | 'clusterKey' | 'etcd' | 'events' | 'gate' | 'observer' | 'snapshots'>;

export type Run = Pick<JobRun, 'progress' | 'signal'>;

/** The services that this feature uses. */
export type Neighbours = {
  readonly links: NodeLinks;
  readonly nodes: NodesRoom['all'];
  readonly pools: Pick<PoolsRoom, 'readVolume' | 'usable' | 'writeVolume'>;
  /** The retention rules and the bucket of the cluster's snapshots. */
  readonly policy: SnapshotService['forMachines'];
  readonly queue: Pick<JobQueue, 'jobs' | 'maker'>;
};

export type BackupsDeps = BackupsHere & Neighbours & { readonly store: VmBackupsStore; readonly vms: VmsStore };
