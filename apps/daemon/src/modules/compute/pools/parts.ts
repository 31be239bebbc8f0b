/** All that this room does, put together. Loaded when somebody first asks about a pool or an image. */
import type { JobRun } from '../../jobs/job-kind';
import { createPoolsStore } from './store';
import { createVmBackupsStore } from '../backups/store';
import { createVmsStore } from '../vms/store';
import { carryVolume, readVolume, writeVolume } from './carry';
import { knownPools, type Neighbours, type PoolsHere } from './deps';
import { deleteImage, importImage } from './image-jobs';
import { createImages } from './images';
import { createPools } from './pools';
import { createProviding } from './provide';
import { scanPool } from './scan';

export const createParts = (here: PoolsHere, neighbours: Neighbours) => {
  const deps = { ...here, ...neighbours, store: createPoolsStore(here.etcd), vms: createVmsStore(here.etcd), backups: createVmBackupsStore(here.etcd) };
  const { links } = deps;
  return {
    ...createProviding(deps),
    pools: createPools(deps),
    images: createImages(deps),
    poolsOf: async (signal: AbortSignal) => {
      const pools = await knownPools(deps, signal);
      return (node: string): string[] => pools.flatMap(({ place, nodes }) => (nodes.includes(node) ? [place.name] : []));
    },
    readVolume: readVolume.bind(null, links),
    writeVolume: writeVolume.bind(null, links),
    carryVolume: carryVolume.bind(null, links),
    scanPool: (name: string, run: JobRun) => scanPool(deps, name, run),
    importImage: importImage.bind(null, deps),
    deleteImage: deleteImage.bind(null, deps),
  };
};
