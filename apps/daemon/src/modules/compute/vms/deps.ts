/** What the parts of this room are given. */

import type { NodeLinks } from '@quorate/agent/client/links';
import type { Here } from '../../../platform/context';
import type { Fencing } from '../../jobs/fencing/service';
import type { JobQueue } from '../../jobs/queue/service';
import type { VmBackupsRoom } from '../backups/service';
import type { NetworksRoom } from '../networks/service';
import type { NodesRoom } from '../nodes/service';
import type { PoolsRoom } from '../pools/service';
import type { Claims } from './claims';
import type { VmsStore } from './store';

export type VmsHere = Pick<
  Here,
  | 'clock'
  | 'config'
  | 'etcd'
  | 'events'
  | 'failpoint'
  | 'gate'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'signal'
  | 'untilServing'
>;

export type UsablePool = Awaited<ReturnType<PoolsRoom['usable']>>[number];
export type UsableImage = Awaited<ReturnType<PoolsRoom['image']>>;

/** The services that this feature uses. */
export type Neighbours = {
  readonly links: NodeLinks;
  readonly nodes: NodesRoom['all'];
  readonly fencing: Pick<Fencing, 'raiseAbove'>;
  readonly pools: Pick<PoolsRoom, 'carryVolume' | 'image' | 'provideImage' | 'usable'>;
  readonly networks: Pick<NetworksRoom, 'lacks' | 'places' | 'planNics' | 'seedUserOf'>;
  readonly backups: VmBackupsRoom['forMachines'];
  readonly queue: Pick<JobQueue, 'jobs' | 'maker'>;
};

export type VmsDeps = VmsHere & Neighbours & { readonly store: VmsStore; readonly claims: Claims };
