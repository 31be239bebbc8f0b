/** Where the files of backups lie: in a pool of a node, or in the object store. Only there are they sealed, for only that is outside of the cluster. */
import { text } from 'node:stream/consumers';
import { poolCalls, volumeCalls } from '@quorate/core/compute/pool-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { CHUNK_BYTES, openChunks, sealChunks, TAG_BYTES } from '@quorate/etcd/sealed-chunks';
import type { ObjectStore } from '@quorate/host/object-store';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import { createRateLimit } from '@quorate/kit/rate-limit';
import { createFileKey } from '@quorate/pki/snapshot-keys';
import type { VolumeBytes } from '../pools/carry';
import type { BackupsDeps, Run } from './deps';
import { requireClusterKey } from './manifest';
import { diskFileOf, type VmBackupRow } from './store';

export type Place = VmBackupRow['place'];
type Disk = VmBackupRow['disks'][number];

type Shelf = {
  readonly put: (name: string, bytes: VolumeBytes, run: Run) => Promise<void>;
  /** Throws NOT_FOUND. */
  readonly get: (name: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
  /** Null: it is too long to be one. */
  readonly getText: (name: string, signal: AbortSignal) => Promise<string | null>;
  /** In this order. What is not there is gone already. */
  readonly remove: (names: readonly string[], signal: AbortSignal) => Promise<void>;
  readonly list: (signal: AbortSignal) => Promise<{ readonly names: readonly string[]; readonly isComplete: boolean }>;
};

const TEXT_MAX_BYTES = 64 * 1024;

export const inWords = (place: Place): string =>
  place.kind === 'node' ? `storage pool ${place.pool.name} on node ${place.node}` : 'the object store';

export const volumeIn = ({ pool }: Extract<Place, { kind: 'node' }>, name: string): Volume => ({
  pool,
  name,
  format: name.endsWith('.qcow2') ? 'qcow2' : 'raw',
});

/** Who reaches it now: of a shared pool any node. Null: none of the cluster does any more. */
export const nodeFor = async (
  { links, pools }: BackupsDeps,
  place: Extract<Place, { kind: 'node' }>,
  signal: AbortSignal,
): Promise<string | null> => {
  const pool = (await pools.usable(signal)).find((one) => one.place.name === place.pool.name);
  const having = (pool?.nodes ?? []).flatMap(({ node }) => (pool?.isShared || node === place.node ? [node] : []));
  const linked = having.filter((node) => links.linked().includes(node));
  return linked.find((node) => node === place.node) ?? linked[0] ?? having[0] ?? null;
};

export const shelfAt = (deps: BackupsDeps, place: Place): Shelf =>
  place.kind === 'node' ? inPool(deps, place) : inBucket(deps, place.bucket);

const inPool = (deps: BackupsDeps, place: Extract<Place, { kind: 'node' }>): Shelf => {
  const { links, pools } = deps;
  const requireNode = async (signal: AbortSignal): Promise<string> =>
    (await nodeFor(deps, place, signal)) ??
    Promise.reject(
      new AppError('NODE_UNSCHEDULABLE', { message: `${inWords(place)} is no longer part of this cluster` }),
    );
  const read = async (name: string, signal: AbortSignal) =>
    pools.readVolume({ node: await requireNode(signal), volume: volumeIn(place, name) }, signal);
  return {
    put: async (name, bytes, run) =>
      pools.writeVolume(
        { node: await requireNode(run.signal), volume: volumeIn(place, name), as: 'disk', ...bytes },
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
      const node = await nodeFor(deps, place, signal);
      if (node !== null)
        for (const name of names)
          await links.call({ node, call: volumeCalls.remove }, { volume: volumeIn(place, name) }, { signal });
    },
    list: async (signal) => {
      const { volumes, isComplete } = await links.call(
        { node: await requireNode(signal), call: poolCalls.list },
        { pool: place.pool },
        { signal },
      );
      return { names: volumes.map(({ name }) => name), isComplete };
    },
  };
};

const inBucket = ({ clock, gate, policy }: BackupsDeps, place: string): Shelf => {
  const find = async (signal: AbortSignal) => {
    const bucket = await policy.bucket(signal);
    const folder = bucket && [bucket.own, ...bucket.former].find((one) => one.place === place)?.folder;
    return bucket === null || folder === undefined || folder === null ? null : { ...bucket, folder };
  };
  const connect = async (signal: AbortSignal) => {
    const bucket = await find(signal);
    if (bucket === null)
      throw new AppError('CONFLICT', {
        message: `the backup location ${place} is not the object store configured on this replica`,
        hint: 'Check the object store settings with "quorate backup policy show".',
      });
    return { ...bucket, objects: await bucket.open() };
  };
  const using = async <T>(
    signal: AbortSignal,
    use: (bucket: Awaited<ReturnType<typeof connect>>) => Promise<T>,
  ): Promise<T> => {
    const bucket = await connect(signal);
    return use(bucket).finally(bucket.objects.close);
  };
  const changing = (
    signal: AbortSignal,
    change: (objects: ObjectStore, folder: string, pass: OutwardPass) => Promise<void>,
  ) =>
    using(signal, ({ objects, folder, claim }) =>
      claim(objects, gate.pass(signal)).then(() => change(objects, folder, gate.pass(signal))),
    );
  return {
    put: (name, bytes, { progress, signal }) =>
      changing(signal, async (objects, folder, pass) => {
        const limit = createRateLimit((await policy.rules(signal)).bytesPerSecond, clock);
        let sent = 0;
        const pace = (more: number): Promise<void> => {
          sent += more;
          progress({
            percent: Math.floor((100 * sent) / bytes.sizeBytes),
            words: 'uploading the backup to the object store',
          });
          return limit(more, signal);
        };
        await objects.putStream(folder + name, bytes, { pace, signal: pass });
      }),
    get: async function* (name, signal) {
      const { objects, folder } = await connect(signal);
      try {
        yield* objects.get(folder + name, signal);
      } finally {
        objects.close();
      }
    },
    getText: (name, signal) => using(signal, ({ objects, folder }) => objects.getText(folder + name, signal)),
    remove: async (names, signal) => {
      // What lies in a store that was given up is its owner's to remove.
      if ((await find(signal)) === null) return;
      await changing(signal, async (objects, folder, pass) => {
        for (const name of names) {
          await objects.abandon(folder + name, { beforeMs: Number.POSITIVE_INFINITY, signal: pass });
          await objects.remove(folder + name, pass);
        }
      });
    },
    list: (signal) =>
      using(signal, async ({ objects, folder }) => ({
        names: (await objects.list(`${folder}backup-`, signal)).map(({ key }) => key.slice(folder.length)),
        isComplete: true,
      })),
  };
};

/** Resolves to what it is sealed with. Throws CLUSTER_KEY_MISSING. */
export const putDisk = async (
  deps: BackupsDeps,
  { row, index, bytes }: { row: VmBackupRow; index: number; bytes: VolumeBytes },
  run: Run,
): Promise<Disk['key']> => {
  const put = (what: VolumeBytes) => shelfAt(deps, row.place).put(diskFileOf(row, index), what, run);
  if (row.place.kind === 'node') return put(bytes).then(() => null);
  const { fileKey, ...key } = createFileKey(requireClusterKey(deps));
  const sizeBytes = bytes.sizeBytes + TAG_BYTES * Math.max(1, Math.ceil(bytes.sizeBytes / CHUNK_BYTES));
  await put({ ...bytes, sizeBytes, content: sealChunks(fileKey, bytes.content) });
  return key;
};

/** Brings the disks of a backup to a node, one volume for each. Throws FILE_CORRUPT, SNAPSHOT_CORRUPT or NOT_FOUND for what is not as it was, and POOL_FULL. */
export const bringDisks = async (
  deps: BackupsDeps,
  to: { readonly row: VmBackupRow; readonly node: string; readonly volumes: readonly Volume[] },
  run: Run,
) => {
  const { row, node, volumes } = to;
  for (const [index, { sizeBytes, sha256, key }] of row.disks.entries()) {
    const volume = volumes[index];
    if (volume === undefined)
      throw new AppError('INTERNAL', {
        message: `no target volume was specified for disk ${index} of VM backup ${row.id}`,
      });
    const stored = shelfAt(deps, row.place).get(diskFileOf(row, index), run.signal);
    const content = key === null ? stored : openChunks(await deps.snapshots.keys.open(key), stored);
    await deps.pools.writeVolume({ node, volume, as: 'standalone', sizeBytes, content, sha256: () => sha256 }, run);
  }
};
