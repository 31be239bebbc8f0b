/**
 * Reads and deletes the backups of 0.3.2. Such a backup consists of one qcow2 file for each disk and a manifest, in a
 * pool or in the object store. Its data passes through the replica, which has the keys of the encrypted disks.
 */
import { text } from 'node:stream/consumers';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { decryptChunks } from '@quorate/kit/chunk-encryption';
import type { JobRun } from '../../jobs/job-kind';
import { listVolumesOnNode } from '../pools/list-volumes';
import type { BackupsDeps } from './deps';
import { claimLocation, getBucket, listNodesOfPool, noAccessError } from './locations';
import {
  type BackupLocation,
  type LegacyBackupRecord,
  LegacyManifestSchema,
  legacyFileName,
  listLegacyFiles,
  type PoolBackupLocation,
  type VmBackupRecord,
} from './store';

type LegacyStorage = {
  /** Reads a file. Throws `NOT_FOUND`. */
  readonly get: (name: string) => AsyncIterable<Uint8Array>;
  /** Reads a small text file. Returns null if the file is too large. */
  readonly getText: (name: string) => Promise<string | null>;
  /** Ignores a missing file. */
  readonly remove: (name: string) => Promise<unknown>;
  readonly list: () => Promise<{ readonly names: readonly string[]; readonly isComplete: boolean }>;
  readonly close: () => void;
};

const TEXT_MAX_BYTES = 64 * 1024;

const openPool = async (deps: BackupsDeps, place: PoolBackupLocation, signal: AbortSignal): Promise<LegacyStorage> => {
  const [node] = await listNodesOfPool(deps, place, signal);
  if (node === undefined) throw noAccessError(place);
  const { pool } = place;
  const toVolume = (name: string): Volume => ({ pool, name, format: name.endsWith('.qcow2') ? 'qcow2' : 'raw' });
  const read = (name: string) => deps.pools.readVolume({ node, volume: toVolume(name) }, signal);
  return {
    get: async function* (name) {
      yield* (await read(name)).content;
    },
    getText: async (name) => {
      const { sizeBytes, content } = await read(name);
      return sizeBytes > TEXT_MAX_BYTES ? null : text(content);
    },
    remove: (name) => deps.links.call({ node, call: volumeCalls.remove }, { volume: toVolume(name) }, { signal }),
    list: async () => {
      const { volumes, isComplete } = await listVolumesOnNode(deps.links, { node, pool }, signal);
      return { names: volumes.map(({ name }) => name), isComplete };
    },
    close: () => undefined,
  };
};

const openBucket = async (deps: BackupsDeps, place: string, signal: AbortSignal): Promise<LegacyStorage> => {
  const { folder, open } = await getBucket(deps, place, signal);
  const objects = await open();
  return {
    get: (name) => objects.get(folder + name, signal),
    getText: (name) => objects.getText(folder + name, signal),
    remove: async (name) => {
      const pass = deps.gate.pass(signal);
      await objects.abortIncompleteUploads(folder + name, { beforeMs: Number.POSITIVE_INFINITY, signal: pass });
      await objects.remove(folder + name, pass);
    },
    list: async () => ({
      names: (await objects.list(`${folder}backup-`, signal)).map(({ key }) => key.slice(folder.length)),
      isComplete: true,
    }),
    close: objects.close,
  };
};

const withStorage = async <T>(
  deps: BackupsDeps,
  { place, signal }: { readonly place: BackupLocation; readonly signal: AbortSignal },
  use: (storage: LegacyStorage) => Promise<T>,
): Promise<T> => {
  const storage = await (place.kind === 'node'
    ? openPool(deps, place, signal)
    : openBucket(deps, place.bucket, signal));
  return use(storage).finally(storage.close);
};

/** Deletes the temporary volumes of the job that a record names. */
export const removeLegacyScratch = async (
  { links, nodes }: BackupsDeps,
  { work }: VmBackupRecord,
  signal: AbortSignal,
): Promise<void> => {
  const { node, volumes = [] } = work?.scratch ?? {};
  if (node === undefined || !(await nodes(signal)).some(({ name }) => name === node)) return;
  for (const volume of volumes) await links.call({ node, call: volumeCalls.remove }, { volume }, { signal });
};

/**
 * Deletes the files of a backup. After a cluster restore, the record of a complete backup can be in the phase `taking`.
 * The files of such a backup are kept, so that a scan finds them.
 */
export const removeLegacyFiles = (deps: BackupsDeps, record: LegacyBackupRecord, signal: AbortSignal): Promise<void> =>
  withStorage(deps, { place: record.place, signal }, async ({ list, remove }) => {
    if (record.phase === 'taking') {
      const { names, isComplete } = await list();
      if (!isComplete || names.includes(legacyFileName(record, 'manifest'))) return;
    }
    await claimLocation(deps, record.place, signal);
    for (const name of listLegacyFiles(record)) await remove(name);
  });

/**
 * Copies each disk of a backup to the volume at the same index.
 *
 * @throws AppError `FILE_CORRUPT`, `SNAPSHOT_CORRUPT`, `NOT_FOUND` or `POOL_FULL`.
 */
export const restoreLegacyDisks = (
  deps: BackupsDeps,
  {
    record,
    node,
    volumes,
  }: { readonly record: LegacyBackupRecord; readonly node: string; readonly volumes: readonly Volume[] },
  run: JobRun,
): Promise<void> =>
  withStorage(deps, { place: record.place, signal: run.signal }, async ({ get }) => {
    for (const [index, volume] of volumes.entries()) {
      const disk = record.disks[index];
      // The remaining volume is the seed, which the caller reconstructs.
      if (disk === undefined) return;
      const { sizeBytes, sha256, key } = disk;
      const stored = get(legacyFileName(record, index));
      const content = key === null ? stored : decryptChunks(await deps.snapshots.keys.open(key), stored);
      await deps.pools.writeVolume({ node, volume, as: 'standalone', sizeBytes, content, sha256: () => sha256 }, run);
    }
  });

const parseManifest = (content: string | null) => {
  try {
    return LegacyManifestSchema.parse(JSON.parse(content ?? ''));
  } catch {
    return null;
  }
};

/** Compares the files at a location with its `known` records. Returns new records, and the records without files. */
export const findLegacyChanges = (
  deps: BackupsDeps,
  { place, known }: { readonly place: BackupLocation; readonly known: readonly VmBackupRecord[] },
  signal: AbortSignal,
) =>
  withStorage(deps, { place, signal }, async ({ list, getText }) => {
    const { names, isComplete } = await list();
    const knownNames = new Set(known.flatMap(listLegacyFiles));
    const added: LegacyBackupRecord[] = [];
    for (const name of names) {
      if (knownNames.has(name) || !/^backup-[0-9a-z]{8,48}-\d{1,20}-manifest\.json$/.test(name)) continue;
      const manifest = parseManifest(await getText(name));
      if (manifest !== null && legacyFileName(manifest, 'manifest') === name)
        added.push({ ...manifest, phase: 'kept', place, proof: null, work: null, isUnauthenticated: true });
    }
    const existing = new Set(names);
    const missing = known.filter((record) => isComplete && !listLegacyFiles(record).some((name) => existing.has(name)));
    return { added, missing };
  });
