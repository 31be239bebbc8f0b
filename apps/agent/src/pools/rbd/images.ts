/** Lists, creates and deletes the RBD images of one pool. An image has a temporary name until it is complete. */

import { AppError } from '@quorate/core/errors/app-error';
import type { FoundVolume } from '@quorate/core/storage/pool-calls';
import { formatBytes } from '@quorate/core/text/format';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { randomHex } from '@quorate/kit/ids';
import { toRestoreMapName, toRestoringName } from '@quorate/qemu/restore-map';
import * as z from 'zod';
import type { NewDisk } from '../driver';
import { readSpace, requireNotFull } from './ceph-status';
import { type CephTools, toImageName, toVolumeName, unusableError } from './ceph-tools';

export type ImageContext = { readonly pool: PoolLocation; readonly ceph: CephTools; readonly nowMs: () => number };

/** The size of the RADOS objects that make up an image. A write within one object is atomic. */
export const OBJECT_BYTES = 4 * 2 ** 20;
/** How long a client whose process has exited stays blocklisted. Only requests that are in transit can still arrive. */
export const EXITED_CLIENT_SECONDS = 3_600;
const INCOMPLETE_PREFIX = '.quorate-part-';
/** The snapshot of a base image from which disks are cloned. */
const BASE_SNAPSHOT = 'base';
const LONG_TIMEOUT_MS = 24 * 3_600_000;
const ABANDONED_MS = 25 * 3_600_000;
/** Ceph blocks writes to a full pool instead of failing them, so no volume is created when less is free. */
const RESERVE_BYTES = 16 * 2 ** 20;
const SECTOR_BYTES = 512;

const InfoSchema = z.object({ size: z.number(), parent: z.object({ image: z.string() }).optional() });
const ListSchema = z.array(InfoSchema.extend({ image: z.string(), snapshot: z.string().optional() }));
const UsageSchema = z.object({ images: z.array(z.object({ name: z.string(), used_size: z.number() })) });

/** Returns the sorted names of all volumes. */
export const listNames = async ({ ceph }: ImageContext): Promise<string[]> =>
  (await ceph.listImages()).map(toVolumeName).sort();

/** Returns true if an image can be opened by this name. Ceph's list can still have its old name after a crash. */
export const hasImage = async ({ ceph }: ImageContext, name: string): Promise<boolean> =>
  (await ceph.readObject(`rbd_id.${toImageName(name)}`)).version !== '0';

/** Returns the name that a volume has now, which is another one until its instant restore is complete. */
export const findCurrentName = async (context: ImageContext, name: string): Promise<string> =>
  (await hasImage(context, toRestoringName(name))) ? toRestoringName(name) : name;

/** Returns a volume's size in bytes and its parent, or null if the volume does not exist. */
export const readInfo = async ({ ceph }: ImageContext, name: string) => {
  const output = await ceph.rbd(['info', '--format=json', ceph.toSpec(name)], { allowsMissing: true });
  return output === '' ? null : InfoSchema.parse(JSON.parse(output));
};

/**
 * Returns for each image the bytes that were written before each snapshot and after the last one. `scope` selects one
 * image or the pool.
 */
const readUsage = async ({ ceph }: ImageContext, scope: readonly string[]): Promise<Map<string, number[]>> => {
  // The command fails if an image is deleted while it runs.
  const output = await ceph.rbd(['du', '--format=json', ...scope], { allowsMissing: true });
  const usage = new Map<string, number[]>();
  for (const { name, used_size } of output === '' ? [] : UsageSchema.parse(JSON.parse(output)).images)
    usage.set(toVolumeName(name), [...(usage.get(toVolumeName(name)) ?? []), used_size]);
  return usage;
};

const toFoundVolume = (name: string, info: z.infer<typeof InfoSchema>, usage: Map<string, number[]>): FoundVolume => {
  const layers = usage.get(name) ?? [info.size];
  const sizeBytes = layers.reduce((sum, bytes) => sum + bytes, 0);
  return {
    name,
    format: 'raw',
    sizeBytes,
    virtualBytes: info.size,
    // Ceph does not report which data was overwritten. Unless the guest has discarded data, the current content is at
    // least as large as the largest layer, so the rest is an upper limit.
    ...(layers.length > 1 && { snapshotBytes: sizeBytes - Math.max(...layers) }),
    base: info.parent === undefined ? null : toVolumeName(info.parent.image),
  };
};

/** Implements `PoolDriver.describe`. */
export const describeImage = async (context: ImageContext, name: string): Promise<FoundVolume | null> => {
  const current = await findCurrentName(context, name);
  const info = await readInfo(context, current);
  return info && toFoundVolume(name, info, await readUsage(context, [context.ceph.toSpec(current)]));
};

/** Implements `PoolDriver.describeAll` with two commands for the whole pool. */
export const describeImages = async (context: ImageContext, names: readonly string[]): Promise<FoundVolume[]> => {
  const [pool = '', namespace = ''] = `${context.pool.path}`.split('/');
  const scope = ['--pool', pool, '--namespace', namespace];
  const [output, usage] = await Promise.all([
    context.ceph.rbd(['ls', '--long', '--format=json', ...scope]),
    readUsage(context, scope),
  ]);
  const heads = ListSchema.parse(JSON.parse(output)).filter(({ snapshot }) => snapshot === undefined);
  const images = new Map(heads.map((info) => [toVolumeName(info.image), info]));
  return names.flatMap((name) => {
    const info = images.get(name);
    return info === undefined ? [] : [toFoundVolume(name, info, usage)];
  });
};

/** Also works in a full pool. */
const deleteImage = async (context: ImageContext, name: string): Promise<void> => {
  const { ceph, pool } = context;
  const options = { allowsMissing: true, timeoutMs: LONG_TIMEOUT_MS };
  await ceph.rbd(['snap', 'purge', '--no-progress', ceph.toSpec(name)], options);
  // `rbd rm` lists the image in this object first, and cannot create the object in a full pool.
  await ceph.writeObject('rbd_trash', '0', '');
  await ceph.rbd(['rm', '--no-progress', ceph.toSpec(name)], options);
  // `rbd rm` also reports a missing image if one of its own steps has failed.
  if (await hasImage(context, name)) {
    await requireNotFull(ceph);
    throw unusableError(pool, `Ceph did not delete the image ${toImageName(name)}`, 'Check "ceph health detail".');
  }
};

/** Deletes an image, and starts no process if the image does not exist. */
export const removeIfPresent = async (context: ImageContext, name: string): Promise<void> => {
  if (await hasImage(context, name)) await deleteImage(context, name);
};

/** Deletes a volume with its snapshots. Throws `IN_USE` for a base image that has clones. */
export const removeImage = async (context: ImageContext, name: string): Promise<void> => {
  const { ceph } = context;
  if ((await ceph.rbd(['children', ceph.toSpec(name)], { allowsMissing: true })).trim() !== '')
    throw new AppError('IN_USE', { message: `volume ${name} has clones in Ceph` });
  // The map goes first, because a removal is repeated only while the volume exists.
  for (const part of [toRestoreMapName(name), toRestoringName(name)]) await removeIfPresent(context, part);
  await deleteImage(context, name);
};

/** The name has the time of the image's creation, and after the last dot the name that it will get. */
const toIncompleteName = (name: string, nowMs: number): string =>
  `${INCOMPLETE_PREFIX}${Math.floor(nowMs)}-${randomHex(8)}.${Buffer.from(name).toString('base64url')}`;

/** A rename adds the new name before it removes the old one. After a crash in between, both refer to a volume in use. */
const isPublished = async ({ ceph }: ImageContext, incompleteName: string): Promise<boolean> => {
  const [, , encoded] = incompleteName.split('.');
  if (encoded === undefined) return false;
  const readId = async (name: string) => (await ceph.readObject(`rbd_id.${toImageName(name)}`)).text;
  const id = await readId(Buffer.from(encoded, 'base64url').toString());
  return id !== '' && id === (await readId(incompleteName));
};

/** Deletes an incomplete image. A tool that was killed still counts as a client, which would prevent the deletion. */
const discardImage = async (context: ImageContext, name: string): Promise<void> => {
  if (await isPublished(context, name)) return;
  for (const address of await context.ceph.listWatchers(name))
    await context.ceph.blocklist(address, EXITED_CLIENT_SECONDS);
  await deleteImage(context, name);
};

/**
 * Deletes the incomplete images that a dead agent left behind. Their names contain the time of their creation. An image
 * that a client has open is kept, because the upload of an imported VM can take days.
 */
export const sweepImages = async (context: ImageContext): Promise<void> => {
  for (const name of await listNames(context)) {
    const ageMs = context.nowMs() - Number.parseInt(name.slice(INCOMPLETE_PREFIX.length), 10);
    const isOld = name.startsWith(INCOMPLETE_PREFIX) && ageMs > ABANDONED_MS;
    if (!isOld || (await context.ceph.listWatchers(name)).length > 0) continue;
    if (!(await isPublished(context, name))) await deleteImage(context, name);
  }
};

/** Implements `PoolDriver.requireSpace`. */
export const requireSpace = async ({ ceph, pool }: ImageContext, needsBytes: number): Promise<void> => {
  const { freeBytes } = await readSpace(ceph);
  if (freeBytes < needsBytes + RESERVE_BYTES)
    throw new AppError('POOL_FULL', {
      message: `storage pool ${pool.name} has ${formatBytes(freeBytes)} free, but this operation requires ${formatBytes(needsBytes + RESERVE_BYTES)}`,
    });
};

/** Has `build` create an image under a temporary name, and then renames it. Ceph never renames over another image. */
const publishImage = async (
  context: ImageContext,
  { name, needsBytes = 0 }: Pick<NewDisk, 'name' | 'needsBytes'>,
  build: (temporaryName: string) => Promise<void>,
): Promise<void> => {
  const { ceph } = context;
  if ((await readInfo(context, name)) !== null) return;
  await requireSpace(context, needsBytes);
  const temporaryName = toIncompleteName(name, context.nowMs());
  const temporary = ceph.toSpec(temporaryName);
  try {
    await build(temporaryName);
    if (/^image-.+@/.test(name)) await ceph.rbd(['snap', 'create', `${temporary}@${BASE_SNAPSHOT}`]);
    // A rename that is killed halfway leaves both names.
    await ceph.rbd(['rename', temporary, ceph.toSpec(name)], { timeoutMs: LONG_TIMEOUT_MS });
  } catch (error) {
    // An image that cannot be deleted now is deleted by a later sweep.
    await discardImage(context, temporaryName).catch(() => undefined);
    // Another node may have created the same volume concurrently.
    if ((await readInfo(context, name).catch(() => null)) === null) throw error;
  }
};

const toSizeOption = (bytes: number): string => `--size=${Math.ceil(bytes / SECTOR_BYTES) * SECTOR_BYTES}B`;

/** Enlarges a volume that is smaller than `sizeBytes`. */
export const growImage = async (context: ImageContext, name: string, sizeBytes: number): Promise<void> => {
  if (((await readInfo(context, name))?.size ?? 0) < sizeBytes)
    await context.ceph.rbd(['resize', '--no-progress', toSizeOption(sizeBytes), context.ceph.toSpec(name)]);
};

/** Implements `PoolDriver.createDisk`. */
export const createDiskImages = async (context: ImageContext, disk: NewDisk, signal: AbortSignal): Promise<void> => {
  const { name, restoreMap } = disk;
  if (restoreMap === undefined) return createImage(context, disk, signal);
  if (await hasImage(context, name)) return;
  await createImage(context, { ...disk, name: toRestoringName(name) }, signal);
  await createImage(context, { ...restoreMap, name: toRestoreMapName(name), format: 'raw' }, signal);
};

/** Creates one image atomically, unless it exists. */
export const createImage = (context: ImageContext, disk: NewDisk, signal: AbortSignal): Promise<void> =>
  publishImage(context, disk, async (name) => {
    const { rbd, toSpec, getPath } = context.ceph;
    if (disk.base) {
      // Clone format 2 does not require a protected snapshot.
      await rbd(['clone', '--rbd-default-clone-format=2', `${toSpec(disk.base.name)}@${BASE_SNAPSHOT}`, toSpec(name)]);
      await growImage(context, name, disk.sizeBytes);
    } else await rbd(['create', toSizeOption(disk.sizeBytes), `--object-size=${OBJECT_BYTES}B`, toSpec(name)]);
    await disk.fill?.({ path: getPath(name), format: 'raw' });
    signal.throwIfAborted();
  });

/** Copies a volume within its pool, without its snapshots. The copy is a clone of the same base image. */
export const copyImage = async (
  context: ImageContext,
  { from, to }: { readonly from: string; readonly to: string },
  signal: AbortSignal,
): Promise<void> =>
  publishImage(context, { name: to, needsBytes: (await describeImage(context, from))?.sizeBytes }, async (name) => {
    const { rbd, toSpec } = context.ceph;
    const options = { signal, timeoutMs: LONG_TIMEOUT_MS };
    await rbd(['deep', 'cp', '--no-progress', '--rbd-default-clone-format=2', toSpec(from), toSpec(name)], options);
    await rbd(['snap', 'purge', '--no-progress', toSpec(name)], options);
  });
