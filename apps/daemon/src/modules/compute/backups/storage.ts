/**
 * Reads and writes the files of VM backups, which are stored in a pool of a node or in the object store. Disks are
 * encrypted only in the object store, because only that is outside the cluster.
 */
import { text } from 'node:stream/consumers';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { CHUNK_BYTES, decryptChunks, encryptChunks, TAG_BYTES } from '@quorate/etcd/chunk-encryption';
import type { ObjectStore } from '@quorate/host/object-store';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { createRateLimit } from '@quorate/kit/rate-limit';
import { createFileKey } from '@quorate/pki/snapshot-keys';
import { listVolumesOnNode } from '../pools/list-volumes';
import type { VolumeBytes } from '../pools/volume-transfer';
import type { BackupsDeps, TransferRun } from './deps';
import { requireClusterKey } from './manifest';
import { diskFileName, type VmBackupRecord } from './store';

/** Where a backup is stored. Records call this `place`. */
export type BackupLocation = VmBackupRecord['place'];
type Disk = VmBackupRecord['disks'][number];

type BackupStorage = {
  readonly put: (name: string, bytes: VolumeBytes, run: TransferRun) => Promise<void>;
  /** Reads a file. Throws `NOT_FOUND`. */
  readonly get: (name: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
  /** Reads a small text file, such as a manifest. Returns null if the file is too large. */
  readonly getText: (name: string, signal: AbortSignal) => Promise<string | null>;
  /** Deletes the files in the given order, and ignores missing ones. */
  readonly remove: (names: readonly string[], signal: AbortSignal) => Promise<void>;
  readonly list: (signal: AbortSignal) => Promise<{ readonly names: readonly string[]; readonly isComplete: boolean }>;
};

const TEXT_MAX_BYTES = 64 * 1024;

/** Describes a backup location for messages. */
export const describeLocation = (location: BackupLocation): string =>
  location.kind === 'node' ? `storage pool ${location.pool.name} on node ${location.node}` : 'the object store';

/** Returns the volume for a backup file in a pool. */
export const toBackupVolume = ({ pool }: Extract<BackupLocation, { kind: 'node' }>, name: string): Volume => ({
  pool,
  name,
  format: name.endsWith('.qcow2') ? 'qcow2' : 'raw',
});

/**
 * Chooses a node through which a pool can be accessed, preferring connected nodes. Any node of a shared pool qualifies.
 * Returns null if no node of the cluster has the pool anymore.
 */
export const findNodeForPool = async (
  { links, pools }: BackupsDeps,
  location: Extract<BackupLocation, { kind: 'node' }>,
  signal: AbortSignal,
): Promise<string | null> => {
  const pool = (await pools.usable(signal)).find((entry) => entry.place.name === location.pool.name);
  const candidates = (pool?.nodes ?? []).flatMap(({ node }) =>
    pool?.isShared || node === location.node ? [node] : [],
  );
  const linked = candidates.filter((node) => links.connectedNodes().includes(node));
  return linked.find((node) => node === location.node) ?? linked[0] ?? candidates[0] ?? null;
};

/** Returns the file operations for a backup location. */
export const getBackupStorage = (deps: BackupsDeps, location: BackupLocation): BackupStorage =>
  location.kind === 'node' ? createPoolStorage(deps, location) : createBucketStorage(deps, location.bucket);

const createPoolStorage = (deps: BackupsDeps, location: Extract<BackupLocation, { kind: 'node' }>): BackupStorage => {
  const { links, pools } = deps;
  const requireNode = async (signal: AbortSignal): Promise<string> =>
    (await findNodeForPool(deps, location, signal)) ??
    Promise.reject(
      new AppError('NODE_UNSCHEDULABLE', {
        message: `${describeLocation(location)} is no longer part of this cluster`,
      }),
    );
  const read = async (name: string, signal: AbortSignal) =>
    pools.readVolume({ node: await requireNode(signal), volume: toBackupVolume(location, name) }, signal);
  return {
    put: async (name, bytes, run) =>
      pools.writeVolume(
        { node: await requireNode(run.signal), volume: toBackupVolume(location, name), as: 'disk', ...bytes },
        run,
      ),
    get: async function* (name, signal) {
      yield* (await read(name, signal)).content;
    },
    getText: async (name, signal) => {
      const { sizeBytes, content } = await read(name, signal);
      return sizeBytes > TEXT_MAX_BYTES ? null : text(content);
    },
    remove: async (names, signal) => {
      const node = await findNodeForPool(deps, location, signal);
      if (node !== null)
        for (const name of names)
          await links.call({ node, call: volumeCalls.remove }, { volume: toBackupVolume(location, name) }, { signal });
    },
    list: async (signal) => {
      const node = await requireNode(signal);
      const { volumes, isComplete } = await listVolumesOnNode(links, { node, pool: location.pool }, signal);
      return { names: volumes.map(({ name }) => name), isComplete };
    },
  };
};

const createBucketStorage = ({ clock, gate, policy }: BackupsDeps, locationName: string): BackupStorage => {
  const find = async (signal: AbortSignal) => {
    const bucket = await policy.bucket(signal);
    const folder = bucket && [bucket.current, ...bucket.former].find((entry) => entry.place === locationName)?.folder;
    return bucket === null || folder === undefined || folder === null ? null : { ...bucket, folder };
  };
  const connect = async (signal: AbortSignal) => {
    const bucket = await find(signal);
    if (bucket === null)
      throw new AppError('CONFLICT', {
        message: `the backup location ${locationName} is not the object store configured on this replica`,
        hint: 'Check the object store settings with "quorate backup policy show".',
      });
    return { ...bucket, objects: await bucket.open() };
  };
  const withBucket = async <T>(
    signal: AbortSignal,
    use: (bucket: Awaited<ReturnType<typeof connect>>) => Promise<T>,
  ): Promise<T> => {
    const bucket = await connect(signal);
    return use(bucket).finally(bucket.objects.close);
  };
  const withWritableBucket = (
    signal: AbortSignal,
    change: (objects: ObjectStore, folder: string, externalPass: ExternalPass) => Promise<void>,
  ) =>
    withBucket(signal, ({ objects, folder, claim }) =>
      claim(objects, gate.pass(signal)).then(() => change(objects, folder, gate.pass(signal))),
    );
  return {
    put: (name, bytes, { progress, signal }) =>
      withWritableBucket(signal, async (objects, folder, externalPass) => {
        const limit = createRateLimit((await policy.rules(signal)).bytesPerSecond, clock);
        let sent = 0;
        const pace = (byteCount: number): Promise<void> => {
          sent += byteCount;
          progress({
            percent: Math.floor((100 * sent) / bytes.sizeBytes),
            words: 'uploading the backup to the object store',
          });
          return limit(byteCount, signal);
        };
        await objects.putStream(folder + name, bytes, { pace, signal: externalPass });
      }),
    get: async function* (name, signal) {
      const { objects, folder } = await connect(signal);
      try {
        yield* objects.get(folder + name, signal);
      } finally {
        objects.close();
      }
    },
    getText: (name, signal) => withBucket(signal, ({ objects, folder }) => objects.getText(folder + name, signal)),
    remove: async (names, signal) => {
      // Files in an object store that is no longer configured are left for its owner to delete.
      if ((await find(signal)) === null) return;
      await withWritableBucket(signal, async (objects, folder, externalPass) => {
        for (const name of names) {
          await objects.abortIncompleteUploads(folder + name, {
            beforeMs: Number.POSITIVE_INFINITY,
            signal: externalPass,
          });
          await objects.remove(folder + name, externalPass);
        }
      });
    },
    list: (signal) =>
      withBucket(signal, async ({ objects, folder }) => ({
        names: (await objects.list(`${folder}backup-`, signal)).map(({ key }) => key.slice(folder.length)),
        isComplete: true,
      })),
  };
};

/**
 * Stores one disk of a backup, encrypted if it goes to the object store.
 *
 * @returns The wrapped encryption key, or null if the disk is not encrypted.
 * @throws AppError `CLUSTER_KEY_MISSING`.
 */
export const putDisk = async (
  deps: BackupsDeps,
  { record, index, bytes }: { record: VmBackupRecord; index: number; bytes: VolumeBytes },
  run: TransferRun,
): Promise<Disk['key']> => {
  const put = (content: VolumeBytes) =>
    getBackupStorage(deps, record.place).put(diskFileName(record, index), content, run);
  if (record.place.kind === 'node') return put(bytes).then(() => null);
  const { fileKey, ...key } = createFileKey(requireClusterKey(deps));
  const sizeBytes = bytes.sizeBytes + TAG_BYTES * Math.max(1, Math.ceil(bytes.sizeBytes / CHUNK_BYTES));
  await put({ ...bytes, sizeBytes, content: encryptChunks(fileKey, bytes.content) });
  return key;
};

/**
 * Copies the disks of a backup to a node, into one volume each.
 *
 * @throws AppError `FILE_CORRUPT`, `SNAPSHOT_CORRUPT` or `NOT_FOUND` for a corrupt or incomplete backup, or
 *   `POOL_FULL`.
 */
export const copyDisksToNode = async (
  deps: BackupsDeps,
  target: { readonly record: VmBackupRecord; readonly node: string; readonly volumes: readonly Volume[] },
  run: TransferRun,
) => {
  const { record, node, volumes } = target;
  for (const [index, { sizeBytes, sha256, key }] of record.disks.entries()) {
    const volume = volumes[index];
    // An in-place restore keeps the VM's current seed.
    if (volume === undefined && record.vm.includesSeed && index === record.disks.length - 1) return;
    if (volume === undefined)
      throw new AppError('INTERNAL', {
        message: `no target volume was specified for disk ${index} of VM backup ${record.id}`,
      });
    const stored = getBackupStorage(deps, record.place).get(diskFileName(record, index), run.signal);
    const content = key === null ? stored : decryptChunks(await deps.snapshots.keys.open(key), stored);
    await deps.pools.writeVolume({ node, volume, as: 'standalone', sizeBytes, content, sha256: () => sha256 }, run);
  }
};
