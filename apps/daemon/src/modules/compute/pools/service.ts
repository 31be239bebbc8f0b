/**
 * Opens the room: storage pools, and the images that are brought into them. See DESIGN.md.
 *
 * Owns: which pools and images there are. Never: records what lies in a pool as if it were known; its nodes are asked.
 */
import { ImageFormatSchema, ImageNameSchema } from '@quorate/core/api/images';
import { ComputeNameSchema } from '@quorate/core/compute/vm';
import { z } from 'zod';
import { lazy, onceLoaded } from '@quorate/kit/lazy';
import { machinesKind } from '../vm-job';
import type { Neighbours, PoolsHere } from './deps';

const DAY_MS = 24 * 3_600_000;

export const openPoolsRoom = (here: PoolsHere, neighbours: Neighbours) => {
  const parts = lazy(async () => (await import('./parts')).createParts(here, neighbours));
  const { scanPool, importImage, deleteImage, ...forRooms } = onceLoaded(parts, [
    'image',
    'provideImage',
    'poolsOf',
    'readVolume',
    'writeVolume',
    'carryVolume',
    'scanPool',
    'importImage',
    'deleteImage',
  ]);
  const { usable, ...pools } = onceLoaded(async () => (await parts()).pools, ['usable', 'list', 'get', 'create', 'edit', 'remove', 'scan']);
  return {
    ...forRooms,
    usable,
    pools,
    images: onceLoaded(async () => (await parts()).images, ['list', 'get', 'add', 'remove']),
    kinds: [
      machinesKind({ kind: 'storage-pool.scan', schema: z.strictObject({ pool: ComputeNameSchema }), run: ({ pool }, run) => scanPool(pool, run) }),
      machinesKind({
        kind: 'image.import',
        schema: z.object({ name: ImageNameSchema, url: z.string().nullable(), format: ImageFormatSchema.nullable() }),
        retry: { attempts: 6, first: 1_000, factor: 2, cap: 30_000 },
        timeoutMs: DAY_MS,
        run: importImage,
      }),
      machinesKind({ kind: 'image.delete', schema: z.object({ name: ImageNameSchema }), run: ({ name }, run) => deleteImage(name, run) }),
    ],
  };
};
export type PoolsRoom = ReturnType<typeof openPoolsRoom>;
