/** What is asked of a node about its pools and the volumes in them. Each call may be repeated. All throw POOL_UNUSABLE for a pool that is not there. */

import { z } from 'zod';
import { currentErrorCode } from '../versions/legacy-names';
import { nodeCall, nodeStream } from './link';
import { PoolPlaceSchema, VolumeSchema } from './vm';

/** Volumes that a node tells of one pool, at most. */
export const VOLUMES_MAX = 4_000;

const Nothing = z.object({});
const OfPool = z.object({ pool: PoolPlaceSchema });
const OfVolume = z.object({ volume: VolumeSchema });
const OfTrial = OfPool.extend({ trial: z.string().regex(/^[0-9a-f]{16}$/) });
const Bytes = z.number().int().nonnegative();

/** `sizeBytes`: what it takes of the pool. `base`: the file that it names to read from. `format` null: it cannot be read. */
const FoundVolumeSchema = z.object({
  name: z.string().max(255),
  format: z.enum(['qcow2', 'raw']).nullable(),
  sizeBytes: z.number(),
  virtualBytes: z.number().nullable(),
  base: z.string().max(1_024).nullable(),
});
export type FoundVolume = z.infer<typeof FoundVolumeSchema>;

export const poolCalls = {
  /** Makes a directory that is there this pool's. Throws CONFLICT when it is another's. `wasMarked`: it had been this pool's before. */
  mark: nodeCall('pool.mark', OfPool, z.object({ wasMarked: z.boolean() })),
  /** Its volumes stay. */
  unmark: nodeCall('pool.unmark', OfPool, Nothing),
  space: nodeCall(
    'pool.space',
    OfPool,
    z.object({ freeBytes: z.number(), totalBytes: z.number(), volumes: z.number() }),
  ),
  list: nodeCall(
    'pool.list',
    OfPool,
    z.object({ volumes: z.array(FoundVolumeSchema).max(VOLUMES_MAX), isComplete: z.boolean() }),
  ),
  /** The files of a trial that this node sees, and whether QEMU is refused there. */
  witness: nodeCall(
    'pool.witness',
    OfTrial,
    z.object({ seen: z.array(z.object({ part: z.number().int(), isLocked: z.boolean() })) }),
  ),
};

export const poolStreams = {
  /** While it is open the pool holds a file of this trial, which QEMU has locked as for a machine. No bytes pass. */
  trial: nodeStream('pool.trial', OfTrial.extend({ part: z.number().int().min(0) })),
};

export const volumeCalls = {
  /**
   * Creates an empty volume, and succeeds without a change if the volume exists. `base` is a volume in the same pool.
   * A 0.3.2 replica makes this call before it has copied the base. Throws POOL_FULL.
   */
  create: nodeCall(
    'volume.create',
    OfVolume.extend({ sizeBytes: Bytes.positive(), base: VolumeSchema.nullable() }),
    Nothing,
  ),
  /** `sizeBytes`: its length; null: it is not there. */
  look: nodeCall('volume.look', OfVolume, z.object({ sizeBytes: Bytes.nullable(), freeBytes: z.number() })),
  /** Throws IN_USE while a process has it. */
  remove: nodeCall('volume.remove', OfVolume, Nothing),
  /** The volumes of its pool that read from it. */
  clones: nodeCall('volume.clones', OfVolume, z.object({ names: z.array(z.string()) })),
  /** What a guest sees of it, without snapshots. It keeps its base, which must be in the pool of `to`. Throws IN_USE while a process has it, POOL_FULL. */
  copy: nodeCall('volume.copy', z.object({ from: VolumeSchema, to: VolumeSchema }), Nothing),
};

/** Both carry `sizeBytes` bytes as they lie in the pool, snapshots included, and then the 32 bytes of their SHA-256. */
export const volumeStreams = {
  /** Throws IN_USE while a process has it. */
  read: nodeStream('volume.read', OfVolume.extend({ sizeBytes: Bytes })),
  /**
   * Answered by one line, `WrittenSchema`. The volume is there whole or not at all, and one that is there stays. `as`: a `disk` may name the base beside it; all others are checked and must
   * name no other file; an `image` can only be read afterwards, a `sample` is dropped.
   */
  write: nodeStream(
    'volume.write',
    OfVolume.extend({ sizeBytes: Bytes, as: z.enum(['disk', 'standalone', 'image', 'sample']) }),
  ),
};
export const WrittenSchema = z.object({
  error: z.object({ code: z.string().overwrite(currentErrorCode), message: z.string() }).nullable(),
});
