/**
 * The storage pool service, which manages pools and the images that are copied into them. It does not keep a list of
 * each pool's volumes, but asks the nodes. See DESIGN.md.
 */

import { DAY_MS } from '@quorate/core/units';
import { ImageNameSchema, SourceFormatSchema } from '@quorate/core/vms/image';
import { ComputeNameSchema } from '@quorate/core/vms/vm';
import * as z from 'zod';
import { createPoolsStore } from '../../resources/definitions/pool';
import { createVmsStore } from '../../resources/definitions/vm';
import { createVmBackupsStore } from '../../resources/definitions/vm-backup';
import { defineVmJobKind, failOnFinalError } from '../../resources/vm-job';
import { requireNoNewExposure, warnAboutExposedBackups } from './backup-exposure';
import { createImageProvider } from './base-images';
import { POOL_CONTROLLERS } from './controllers';
import { findPool, listPools, type PoolsContext, type PoolsServiceDeps } from './deps';
import { createUnavailableImageFinder, findImagesOnlyIn, lookUpCopies } from './image-copies';
import { deleteImage, discardImports, importImage, restoreImage } from './image-jobs';
import { startRedundancyGuard } from './image-redundancy';
import { createImages } from './images';
import { createPools } from './pools';
import type { ReadyImage } from './ready-image';
import { reattachNode, reconnectPool } from './reconnect';
import { scanPool } from './scan';
import { transferVolume } from './volume-transfer';

export const createPoolsService = (context: PoolsContext, services: PoolsServiceDeps) => {
  const deps = {
    ...context,
    ...services,
    store: createPoolsStore(context.resources),
    vms: createVmsStore(context.resources),
    backups: createVmBackupsStore(context.etcd),
  };
  const { links } = deps;
  for (const controller of Object.values(POOL_CONTROLLERS)) controller.start?.(deps);
  const { usable, getFreeBytes, findHaProblem, ...pools } = createPools(deps);
  const { ensureImage, ...images } = createImages(deps, startRedundancyGuard(deps));
  const provider = createImageProvider(deps);
  return {
    ...provider,
    /** Returns the names of the images whose last copy may be on a node. */
    imagesOnlyOn: (node: string, signal: AbortSignal) =>
      findImagesOnlyIn(deps, ({ via }) => via.every((name) => name === node), signal),
    findUnavailableImages: createUnavailableImageFinder(deps),
    lookUpImageCopies: (image: ReadyImage, signal: AbortSignal) =>
      lookUpCopies(deps, { image, isSelected: () => true }, signal),
    /** Connects a pool to new nodes after the loss of the site. See `reconnectPool`. */
    reconnect: reconnectPool.bind(null, deps),
    reattach: reattachNode.bind(null, deps),
    /** Warns about the backups that nodes can delete without being trusted. See `warnAboutExposedBackups`. */
    warnAboutExposedBackups: warnAboutExposedBackups.bind(null, deps),
    requireNoNewExposure: requireNoNewExposure.bind(null, deps),
    ensureImage,
    /** Undoes the unfinished imports of a job. See `discardImports`. */
    discardImports: discardImports.bind(null, deps),
    usable,
    getFreeBytes,
    findHaProblem,
    /** Lists the pools and their nodes without calling a node. */
    known: (signal: AbortSignal) => listPools(deps, signal),
    pools,
    images,
    getPoolsByNode: async (signal: AbortSignal) => {
      const pools = (await listPools(deps, signal)).map(({ place, nodes }) => ({ place, nodes: new Set(nodes) }));
      return (node: string): string[] => pools.flatMap(({ place, nodes }) => (nodes.has(node) ? [place.name] : []));
    },
    transferVolume: transferVolume.bind(null, links),
    kinds: [
      defineVmJobKind({
        kind: 'storage-pool.scan',
        schema: z.strictObject({ pool: ComputeNameSchema }),
        concurrency: 1,
        timeoutMs: 6 * 3_600_000,
        run: ({ pool }, run) => scanPool(deps, pool, run),
      }),
      defineVmJobKind({
        kind: 'image.import',
        schema: z.object({ name: ImageNameSchema, url: z.string().nullable(), format: SourceFormatSchema.nullable() }),
        retry: { attempts: 6, first: 1_000, factor: 2, cap: 30_000 },
        timeoutMs: DAY_MS,
        run: (payload, run) => failOnFinalError(run, importImage(deps, { ...payload, beforeReady: run.commit }, run)),
        undo: (_, run) => discardImports(deps, run),
      }),
      defineVmJobKind({
        kind: 'image.copy',
        schema: z.object({ name: ImageNameSchema, node: z.string(), pool: ComputeNameSchema }),
        timeoutMs: DAY_MS,
        run: async ({ name, node, pool }, run) => {
          await provider.provideImage({ image: name, node, pool: (await findPool(deps, pool, run.signal)).place }, run);
          return { name, node, pool };
        },
      }),
      defineVmJobKind({
        kind: 'image.delete',
        schema: z.object({ name: ImageNameSchema }),
        run: ({ name }, run) => deleteImage(deps, name, run),
        undo: (payload, run) => restoreImage(deps, String(payload['name']), run),
      }),
    ],
  };
};
export type PoolsService = ReturnType<typeof createPoolsService>;
