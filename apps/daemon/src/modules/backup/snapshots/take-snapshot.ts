/**
 * A backup from beginning to end: taken (room first, then the file, then what is known of it beside it), entered in the catalogue, told, handed to be
 * verified, the old ones pruned. One at a time on this replica.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { BackupState, CatalogueRecord } from '@quorate/core/backup/catalogue';
import type { EncodingWish } from '@quorate/core/backup/encoding';
import { adviseOnFullDisk } from '@quorate/core/backup/full-disk-advice';
import { heldOn, type Lineage } from '@quorate/core/backup/held';
import type { Manifest } from '@quorate/core/backup/manifest';
import { planPrune, type Retention } from '@quorate/core/backup/retention';
import { manifestNameOf, snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import { formatBytes, formatElapsed } from '@quorate/core/text/format';
import { QUORATE_VERSION } from '@quorate/core/version';
import type { EtcdClient, EtcdStatus } from '@quorate/etcd/api';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import type { ClusterKey } from '@quorate/pki/seal';
import { countFamilies, type FamilyCounts } from '../../../platform/store/key-families';
import type { BackupsNow } from './backups-now';
import type { BackupHere } from './here';
import type { OwnState } from './own-state';
import type { MountGuard } from './policy-here';
import {
  listSnapshots,
  readSnapshots,
  removeSnapshot,
  requireRoom,
  signManifest,
  temporaryNameOf,
  toDirFailure,
} from './snapshot-dir';
import type { BackupsStore } from './store';
import { fileKeyFor, publishSnapshot, type StoredFile, writeStored } from './write-snapshot';

type TakerDeps = {
  readonly taking: TakeDeps;
  /** Of this cluster, now. */
  readonly cluster: () => Lineage;
  readonly store: Pick<BackupsStore, 'listOf' | 'change' | 'forget'>;
  readonly state: OwnState;
  readonly logger: Logger;
  readonly recordEvent: RecordEvent;
  /** Has this replica's copy verified; the same name twice is one job. */
  readonly verify: (name: string, signal: AbortSignal) => Promise<unknown>;
  /** As it holds when one is taken. */
  readonly writing: () => Pick<TakeDeps, 'encoding'> & Pick<TakeOptions, 'bytesPerSecond'>;
  /** Whether nobody has said how many are to be kept. Absent: somebody has. */
  readonly mayKeepFewer?: () => boolean;
  /** While this cluster is held as a copy others may keep theirs in the very same directory: of what lies there only those go that were taken since. */
  readonly isHeldAsCopy: () => boolean;
  /** Counts for metrics. */
  readonly notes: Pick<BackupsNow, 'taken' | 'failed'>;
};
export type TakeWish = Pick<TakeOptions, 'origin' | 'onProgress' | 'signal'>;

export const createBackupTaker = (deps: TakerDeps) => {
  const { state, logger } = deps;
  const inTurn = createOneAtATime();
  const { replica } = state.now();

  const take = async (wish: TakeWish): Promise<Manifest> => {
    const { signal } = wish;
    let manifest: Manifest;
    try {
      manifest = await takeWhereRoomIs(wish);
    } catch (error) {
      if (!signal.aborted) await noteFailure(deps, error, signal);
      throw error;
    }
    // From here on there is a backup, whatever else fails.
    state.succeeded();
    deps.notes.taken(manifest);
    const { name, sizeBytes: bytes, durationMs: ms } = manifest;
    logger.info({ name, bytes, ms, origin: wish.origin }, 'backup created');
    deps.recordEvent({
      type: 'backup.created',
      subject: name,
      detail: `Created on ${replica} in ${formatElapsed(ms)} (${formatBytes(bytes)})`,
    });
    const isOfCopy = deps.isHeldAsCopy() ? { isOfCopy: true } : {};
    const enter = (before: CatalogueRecord | null) => ({ ...(before ?? recordOf(manifest)), ...isOfCopy });
    await later('add the backup to the catalog', () => deps.store.change({ replica, name }, enter, { signal }));
    await later('schedule verification of the backup', () => deps.verify(name, signal));
    await prune(signal, name);
    await state.tell(signal);
    return manifest;
  };

  /** Where nobody has said how many are kept, old ones make room for a new one. */
  const takeWhereRoomIs = async (wish: TakeWish): Promise<Manifest> => {
    const { bytesPerSecond, ...stored } = deps.writing();
    const { policy, isOnDataDisk } = state.now();
    const options = { ...wish, dir: policy.dir, bytesPerSecond, isBesideData: isOnDataDisk === true };
    for (;;) {
      try {
        return await takeSnapshot({ ...deps.taking, ...stored }, options);
      } catch (error) {
        if (!isAppError(error, 'DISK_FULL')) throw error;
        if (deps.mayKeepFewer?.() !== true || !(await removeOldest(wish.signal)))
          throw await withRetentionAdvice(error, state.now());
      }
    }
  };

  /** False: each that there is has to stay. */
  const removeOldest = async (signal: AbortSignal): Promise<boolean> => {
    const { dir } = state.now().policy;
    const held = await heldNow(signal);
    const oldest = (await listOwn(dir, signal)).slice(0, -1).find((name) => !held.has(name));
    if (oldest === undefined) return false;
    await removeSnapshot(dir, oldest);
    await deps.store.forget({ replica, name: oldest }, { signal });
    logger.warn({ name: oldest, dir }, 'deleted an old backup to free disk space for a new backup');
    return true;
  };

  const listOwn = async (dir: string, signal: AbortSignal): Promise<readonly string[]> => {
    const names = await listSnapshots(dir);
    if (!deps.isHeldAsCopy()) return names;
    const { generation } = deps.cluster();
    // Its data may be those of a cluster that once was a copy itself: what that one took is no more its own.
    const isOwn = (record: CatalogueRecord | null): boolean =>
      record?.isOfCopy === true && record.manifest.cluster?.generation === generation;
    const taken = (await deps.store.listOf(replica, signal)).filter(({ record }) => isOwn(record));
    return names.filter((name) => taken.some((one) => one.name === name));
  };

  const heldNow = async (signal: AbortSignal): Promise<ReadonlySet<string>> =>
    heldOn(await deps.store.listOf(replica, signal), { ...deps.cluster(), nowMs: deps.taking.clock.now() });

  /** `taken` a moment ago: it stays, also where its name sorts before another one of the same second. */
  const prune = async (signal: AbortSignal, taken?: string): Promise<void> => {
    try {
      const nowMs = deps.taking.clock.now();
      const held = new Set([...(await heldNow(signal)), ...(taken === undefined ? [] : [taken])]);
      const { dir, retention } = state.now().policy;
      await deps.taking.requireMounted(dir);
      const removed = await pruneSnapshots({ dir, names: await listOwn(dir, signal), retention, held, nowMs }, (name) =>
        deps.store.forget({ replica, name }, { signal }),
      );
      if (removed.length > 0) logger.info({ removed }, 'deleted old backups');
    } catch (error) {
      if (signal.aborted) return;
      if (state.troubled(toAppError(error))) logger.warn({ chain: errorChain(error) }, 'failed to delete old backups');
    }
  };

  const later = async (what: string, run: () => Promise<unknown>): Promise<void> => {
    try {
      await run();
    } catch (error) {
      logger.warn({ step: what, chain: errorChain(error) }, 'the backup was created, but a follow-up step failed');
    }
  };

  return {
    /** Throws as `takeSnapshot` does; what fails after the file is whole is logged and shown. */
    take: (wish: TakeWish): Promise<Manifest> => inTurn(() => take(wish), wish.signal),
    /** Removes what the policy does not keep. Never throws. */
    prune: (signal: AbortSignal): Promise<void> => inTurn(() => prune(signal), signal),
  };
};
export type BackupTaker = ReturnType<typeof createBackupTaker>;

/** Replaces the general hint of a DISK_FULL error with the setting and the value that would make backups fit. */
const withRetentionAdvice = async (error: AppError, { policy, said = {} }: BackupState): Promise<AppError> => {
  const stored = await readSnapshots(policy.dir, Number.MAX_SAFE_INTEGER).catch(() => []);
  const { neededBytes, freeBytes } = error.data;
  const missingBytes = typeof neededBytes === 'number' && typeof freeBytes === 'number' ? neededBytes - freeBytes : 1;
  const hint = adviseOnFullDisk({
    sizesBytes: stored.map(({ sizeBytes }) => sizeBytes),
    missingBytes,
    retention: policy.retention,
    setIn: said,
  });
  return new AppError('DISK_FULL', { message: error.message, hint, cause: error.cause, data: error.data });
};

const noteFailure = async (
  { state, logger, recordEvent, notes }: TakerDeps,
  error: unknown,
  signal: AbortSignal,
): Promise<void> => {
  const failure = toAppError(error);
  state.failed(failure);
  notes.failed();
  const { replica, failuresInRow } = state.now();
  logger.error({ code: failure.code, chain: errorChain(error), failuresInRow }, 'backup failed');
  // One that fails again is no news.
  if (failuresInRow === 1)
    recordEvent({
      type: 'backup.failed',
      subject: replica,
      detail: `The backup failed with ${failure.code}: ${failure.message}`,
    });
  await state.tell(signal);
};

const recordOf = (manifest: Manifest): CatalogueRecord => ({
  v: 1,
  manifest,
  verification: null,
  copiedFrom: null,
  currentAtMs: manifest.takenAtMs,
});

/** Removes the snapshots that the policy no longer keeps. Never the last one, never one that is held, never a foreign file. */
type PruneOptions = {
  readonly dir: string;
  /** Those that may go at all. */
  readonly names: readonly string[];
  readonly retention: Retention;
  /** Stay whatever their age: the newest that is verified. */
  readonly held: ReadonlySet<string>;
  readonly nowMs: number;
};

/** Oldest first; resolves to the names that are gone, `onRemoved` hears of each at once. Throws BACKUP_DIR_UNUSABLE. */
const pruneSnapshots = async (
  { dir, names, retention, held, nowMs }: PruneOptions,
  onRemoved: (name: string) => Promise<void>,
): Promise<readonly string[]> => {
  const removable = planPrune(names, retention, { nowMs, held });
  for (const name of removable) {
    await removeSnapshot(dir, name);
    await onRemoved(name);
  }
  return removable;
};

export type TakeDeps = MountGuard & {
  readonly stream: StreamSnapshot;
  readonly clusterKey: () => ClusterKey | null;
  /** How it is stored; absent: as etcd writes it. */
  readonly encoding?: EncodingWish;
  readonly etcd: Pick<EtcdClient, 'status' | 'range'>;
  readonly clock: Clock;
  /** Whose snapshot it is. */
  readonly of: () => Omit<NonNullable<Manifest['cluster']>, 'memberId'>;
  readonly quorateVersion: string;
};

export type Taking = Pick<
  BackupHere,
  'backupPolicy' | 'ca' | 'clock' | 'clusterKey' | 'etcd' | 'generation' | 'observer' | 'self' | 'streamSnapshot'
>;

/** What taking one needs to know, however it is stored. */
export const takingHere = (here: Taking): Omit<TakeDeps, 'encoding'> => ({
  requireMounted: here.backupPolicy.requireMounted,
  etcd: here.etcd,
  stream: here.streamSnapshot,
  clock: here.clock,
  clusterKey: here.clusterKey,
  of: () => {
    const { clusterId, fingerprint: caFingerprint } = here.ca();
    return { clusterId, generation: here.generation, caFingerprint, replica: here.self().name };
  },
  quorateVersion: QUORATE_VERSION,
});

type TakeOptions = {
  readonly dir: string;
  readonly origin: Manifest['origin'];
  /** 0: as fast as it goes. */
  readonly bytesPerSecond: number;
  /** Somebody waits for it: whoever writes meanwhile is not spared. */
  readonly isUrgent?: boolean;
  /** The directory lies on the disk of the data: so much is left there that nobody has to look after it. */
  readonly isBesideData?: boolean;
  /** Of what etcd says its database has; it may grow meanwhile. */
  readonly onProgress?: (at: { readonly bytes: number; readonly ofBytes: number }) => void;
  readonly signal: AbortSignal;
};

/**
 * Resolves to the manifest of a whole file under its name, which is durable then. Needs no quorum. Throws DISK_FULL, BACKUP_DIR_UNUSABLE, SNAPSHOT_CORRUPT,
 * CLUSTER_KEY_MISSING (what shall be encrypted is never written otherwise), ETCD_UNAVAILABLE, and the signal's reason; then nothing stays but perhaps,
 * when the manifest cannot be written, the whole snapshot without it.
 */
export const takeSnapshot = async (deps: TakeDeps, options: TakeOptions): Promise<Manifest> => {
  const { dir, signal } = options;
  const startedAt = deps.clock.monotonic();
  const takenAtMs = deps.clock.now();
  const status = await deps.etcd.status({ signal });
  const ofBytes = Number(status.dbSizeBytes);
  // Before anything is written.
  const key = fileKeyFor(deps.encoding, deps.clusterKey);
  await deps.requireMounted(dir);
  await requireRoom(options, ofBytes);
  // At a revision that is surely in the snapshot, and while that is written: dozens of small reads.
  const counting = countFamilies(deps.etcd, { revision: status.revision, signal });
  counting.catch(() => undefined);
  const temporary = join(dir, temporaryNameOf(snapshotNameAt(takenAtMs), deps.of().replica));
  try {
    const { compression = 'none' } = deps.encoding ?? {};
    const wish = {
      temporary,
      compression,
      key,
      databaseBytes: ofBytes,
      bytesPerSecond: options.bytesPerSecond,
      isUrgent: options.isUrgent,
    };
    const file = await writeStored(deps, wish, { onBytes: progressOf(options, ofBytes), signal });
    const counted = await counting;
    const name = await publishSnapshot(temporary, { dir, atMs: takenAtMs, sha256: file.sha256 });
    const durationMs = Math.round(deps.clock.monotonic() - startedAt);
    const manifest = describe(deps, { ...file, name, origin: options.origin, takenAtMs, durationMs, status, counted });
    await writeFileAtomic(join(dir, manifestNameOf(name)), `${JSON.stringify(manifest, null, 2)}\n`);
    return manifest;
  } catch (error) {
    // When the directory is gone, so is the file.
    await rm(temporary, { force: true }).catch(() => undefined);
    throw toDirFailure(error, dir);
  }
};

const progressOf = ({ onProgress }: TakeOptions, ofBytes: number): ((more: number) => void) => {
  let bytes = 0;
  return (more) => {
    bytes += more;
    onProgress?.({ bytes, ofBytes: Math.max(bytes, ofBytes) });
  };
};

type Taken = StoredFile &
  Pick<Manifest, 'name' | 'origin' | 'takenAtMs' | 'durationMs'> & {
    readonly status: EtcdStatus;
    readonly counted: FamilyCounts;
  };

const describe = (deps: TakeDeps, { status, counted, ...taken }: Taken): Manifest =>
  signManifest(
    {
      v: 1,
      ...taken,
      revision: String(counted.revision),
      keys: { ...counted.keys },
      cluster: { ...deps.of(), memberId: status.memberId.toString(16) },
      versions: { quorate: deps.quorateVersion, etcd: status.version },
      signature: null,
    },
    deps.clusterKey(),
  );
