/** The entry point of the storage module, which manages pools, images, the hosts' disks and replicated storage. */
import type { ContextOf } from '../../platform/context';
import type { Parsing } from '../../platform/parsing/service';
import type { DataModule } from '../data/module';
import type { JobQueue } from '../jobs/service';
import type { NodesModule } from '../nodes/module';
import type { PublishProblems } from '../resources/definitions/problems';
import { createCatalogsService } from './catalogs/service';
import { startHostDisks } from './disks/service';
import { createPoolsService } from './pools/service';
import type { StorageContext, StorageServices } from './replicated/deps';
import { createStorageGuards, type StorageGuards } from './replicated/guards';
import { type HostStorage, startHostStorage } from './replicated/service';

/** What the modules that start before replicated storage need to know about it. */
export type StoragePort = Pick<StorageGuards, 'findBlockers' | 'requireNoStorage'> &
  Pick<HostStorage, 'readPool' | 'readHostKey'>;

type StorageDeps = {
  readonly data: DataModule;
  readonly nodes: NodesModule;
  readonly parsing: Parsing;
  readonly queue: JobQueue;
  readonly storageGuards: Pick<StoragePort, 'readPool' | 'readHostKey'>;
};

/** Creates the services of pools, images and image catalogs. */
export const startStorageModule = (
  context: ContextOf<typeof createPoolsService | typeof createCatalogsService>,
  { data, nodes, parsing, queue, storageGuards }: StorageDeps,
) => {
  const pools = createPoolsService(context, {
    links: nodes.links,
    nodes: nodes.all,
    files: data.files.internalApi,
    queue,
    readReplicatedPool: storageGuards.readPool,
    readHostKey: storageGuards.readHostKey,
  });
  const catalogs = createCatalogsService(context, { parsing, nodes: nodes.all, pools, queue });
  return {
    pools,
    catalogs,
    readReplicatedPool: storageGuards.readPool,
    jobKinds: [...pools.kinds, ...catalogs.kinds],
    services: { imageCatalogs: catalogs.api, images: pools.images, pools: pools.pools },
  };
};
export type StorageModule = ReturnType<typeof startStorageModule>;

/** Starts replicated storage and the service of the hosts' disks. The hosts module calls this, and supplies its reports. */
export const startDiskServices = (
  context: StorageContext & ContextOf<typeof startHostDisks>,
  deps: StorageServices & Pick<StorageModule, 'pools'> & { readonly publishProblems: PublishProblems },
) => {
  const { listHosts, readRecords } = deps;
  const storage = startHostStorage(context, deps);
  const storageGuards = createStorageGuards({ listHosts, readRecords, storage });
  return { storage, storageGuards, disks: startHostDisks(context, { ...deps, storageGuards }) };
};
