/**
 * Opens the room: storage pools, and the images that are brought into them. See DESIGN.md.
 *
 * Owns: which pools and images there are. Never: records what lies in a pool as if it were known; its nodes are asked.
 */
import { ImageFormatSchema, ImageNameSchema } from '@quorate/core/api/images';
import { ComputeNameSchema } from '@quorate/core/compute/vm';
import { z } from 'zod';
import { createVmBackupsStore } from '../backups/store';
import { machinesKind } from '../vm-job';
import { createVmsStore } from '../vms/store';
import { carryVolume, readVolume, writeVolume } from './carry';
import { knownPools, type Neighbours, type PoolsHere } from './deps';
import { deleteImage, importImage } from './image-jobs';
import { createImages } from './images';
import { createPools } from './pools';
import { createProviding } from './provide';
import { scanPool } from './scan';
import { createPoolsStore } from './store';

const DAY_MS = 24 * 3_600_000;

export const openPoolsRoom = (here: PoolsHere, neighbours: Neighbours) => {
  const deps = {
    ...here,
    ...neighbours,
    store: createPoolsStore(here.etcd),
    vms: createVmsStore(here.etcd),
    backups: createVmBackupsStore(here.etcd),
  };
  const { links } = deps;
  const { usable, ...pools } = createPools(deps);
  return {
    ...createProviding(deps),
    usable,
    pools,
    images: createImages(deps),
    poolsOf: async (signal: AbortSignal) => {
      const pools = await knownPools(deps, signal);
      return (node: string): string[] =>
        pools.flatMap(({ place, nodes }) => (nodes.includes(node) ? [place.name] : []));
    },
    readVolume: readVolume.bind(null, links),
    writeVolume: writeVolume.bind(null, links),
    carryVolume: carryVolume.bind(null, links),
    kinds: [
      machinesKind({
        kind: 'storage-pool.scan',
        schema: z.strictObject({ pool: ComputeNameSchema }),
        run: ({ pool }, run) => scanPool(deps, pool, run),
      }),
      machinesKind({
        kind: 'image.import',
        schema: z.object({ name: ImageNameSchema, url: z.string().nullable(), format: ImageFormatSchema.nullable() }),
        retry: { attempts: 6, first: 1_000, factor: 2, cap: 30_000 },
        timeoutMs: DAY_MS,
        run: (payload, run) => importImage(deps, payload, run),
      }),
      machinesKind({
        kind: 'image.delete',
        schema: z.object({ name: ImageNameSchema }),
        run: ({ name }, run) => deleteImage(deps, name, run),
      }),
    ],
  };
};
export type PoolsRoom = ReturnType<typeof openPoolsRoom>;
