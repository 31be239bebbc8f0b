/**
 * Keeps the records of this replica in agreement with the files in its directory: files that came by hand appear, files that are gone go, and what
 * was to be deleted while this replica was away is deleted. Everything it does may be repeated; a directory that cannot be read changes nothing.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Snapshot } from '@quorate/core/api/backups';
import type { CatalogueRecord } from '@quorate/core/backup/catalogue';
import type { SnapshotEncoding } from '@quorate/core/backup/encoding';
import type { Manifest } from '@quorate/core/backup/manifest';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import type { Verification } from '@quorate/core/backup/verification';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { goneTest } from './backups';
import type { ReplicaNow } from './choose-replica';
import { listSnapshots, readSnapshot, removeSnapshot, type SnapshotOnDisk } from './snapshot-dir';
import type { BackupsStore, FoundSnapshot } from './store';

type Inspected = { readonly sizeBytes: number; readonly sha256: string; readonly encoding?: SnapshotEncoding | null };

type CatalogueDeps = {
  readonly store: Pick<BackupsStore, 'listOf' | 'change' | 'deletions' | 'forget'>;
  /** Of backups, on this replica. */
  readonly dir: string;
  /** Reads a file once: its size and SHA-256, and what it holds when that is known. */
  readonly inspect: (file: string, signal: AbortSignal) => Promise<Inspected>;
  readonly replica: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  /** Files that were found to agree with their records, the longest ago first; whoever hears of a change takes the name out. Absent: all are read. */
  readonly agreed?: Set<string>;
};

/** A file without a manifest that changed less than this ago may still be written, or about to get its manifest. */
const SETTLED_MS = 5_000;
/** Of the files that agreed, so many are read again at each look: a change that nobody heard of is found in the end. */
const READ_AGAIN = 32;
/** Of a whole directory so many are entered side by side: etcd commits them together. */
const TOGETHER = 16;

/** Resolves to false when something was left for the next time, because it is too young. */
export const refreshCatalogue = async (deps: CatalogueDeps, signal: AbortSignal): Promise<boolean> => {
  await carryOutDeletions(deps, signal);
  // Records first: what gets its file and its record in between is not missed.
  const records = new Map((await deps.store.listOf(deps.replica, signal)).map((found) => [found.name, found]));
  const { agreed = new Set() } = deps;
  for (const name of [...agreed].slice(0, READ_AGAIN)) agreed.delete(name);
  const present = new Set(await listSnapshots(deps.dir));
  let isDone = true;
  const look = async (name: string): Promise<void> => {
    // Before it is read: a change meanwhile takes it out again.
    agreed.add(name);
    let isEntered = false;
    try {
      const file = await readSnapshot(deps.dir, name);
      if (file === null) present.delete(name);
      else isEntered = await enter(deps, { file, found: records.get(name) ?? null }, signal);
      isDone &&= isEntered || file === null;
    } finally {
      if (!isEntered) agreed.delete(name);
    }
  };
  const due = [...present].filter((name) => records.get(name)?.record == null || !agreed.has(name));
  const together = due.length > READ_AGAIN ? TOGETHER : 1;
  for (let at = 0; at < due.length; at += together) {
    const failed = (await Promise.allSettled(due.slice(at, at + together).map(look))).find(
      (one) => one.status === 'rejected',
    );
    if (failed !== undefined) throw failed.reason;
  }
  for (const { name } of records.values()) if (!present.has(name)) await dropRecord(deps, name, signal);
  return isDone;
};

const carryOutDeletions = async (
  { store, dir, replica, logger }: CatalogueDeps,
  signal: AbortSignal,
): Promise<void> => {
  const own = (await store.deletions(signal)).filter((wish) => wish.replica === replica);
  for (const { name, deletion } of own) {
    // Nothing but a snapshot of ours is ever deleted, whatever the wish says.
    if (snapshotTimeOf(name) !== null && (await readSnapshot(dir, name)) !== null) {
      await removeSnapshot(dir, name);
      logger.info({ name, by: deletion?.by ?? null }, 'deleted a backup on request');
    }
    await store.forget({ replica, name }, { signal });
  }
};

const dropRecord = async (
  { store, dir, replica, logger }: CatalogueDeps,
  name: string,
  signal: AbortSignal,
): Promise<void> => {
  if ((await readSnapshot(dir, name)) !== null) return;
  await store.change({ replica, name }, () => null, { signal });
  logger.info({ name }, 'a backup file is missing from the backup directory');
};

type Entering = { readonly file: SnapshotOnDisk; readonly found: FoundSnapshot | null };

/** False: not yet. */
const enter = async (deps: CatalogueDeps, { file, found }: Entering, signal: AbortSignal): Promise<boolean> => {
  const { store, replica, clock, logger } = deps;
  const at = { replica, name: file.name };
  const known = found?.record ?? null;
  const manifest = file.manifest ?? (known?.manifest.sizeBytes === file.sizeBytes ? known.manifest : null);
  if (manifest === null) {
    if (clock.now() - file.modifiedAtMs < SETTLED_MS) return false;
    const foreign = foreignManifest(file, await deps.inspect(join(deps.dir, file.name), signal));
    await store.change(at, (before) => agreeing(before, { file, manifest: foreign, replica }), { signal });
    logger.info({ name: file.name }, 'discovered an etcd snapshot without a manifest in the backup directory');
    return true;
  }
  const agreed = agreeing(known, { file, manifest, replica });
  if (agreed !== undefined)
    await store.change(at, (before) => agreeing(before, { file, manifest, replica }), { signal });
  return true;
};

type Agreement = { readonly file: SnapshotOnDisk; readonly manifest: Manifest; readonly replica: string };

/** The record as it should be; undefined: it is. What another part of this replica wrote meanwhile stays. */
export const agreeing = (
  before: CatalogueRecord | null,
  { file, manifest, replica }: Agreement,
): CatalogueRecord | undefined => {
  const isSameFile = before?.manifest.sha256 === manifest.sha256;
  const verification = newer(file.verification, isSameFile ? (before?.verification ?? null) : null);
  const taker = manifest.cluster?.replica ?? null;
  const after: CatalogueRecord = {
    v: 1,
    manifest,
    verification,
    // Whose copy it was pulled from is known only to a record that was kept; who took it stands in the manifest.
    copiedFrom:
      isSameFile && before !== null
        ? before.copiedFrom
        : taker === null || taker === replica || manifest.origin === 'imported'
          ? null
          : taker,
    currentAtMs: Math.max(manifest.takenAtMs, isSameFile && before !== null ? before.currentAtMs : 0),
    ...(isSameFile && before?.keptUntilMs !== undefined ? { keptUntilMs: before.keptUntilMs } : {}),
    ...(isSameFile && before?.isOfCopy === true ? { isOfCopy: true } : {}),
  };
  return isDeepStrictEqual(before, after) ? undefined : after;
};

const newer = (one: Verification | null, other: Verification | null): Verification | null =>
  one === null || (other !== null && other.atMs > one.atMs) ? other : one;

type Forgetting = {
  readonly store: Pick<BackupsStore, 'list' | 'states' | 'forget' | 'forgetReplica'>;
  readonly replicas: () => readonly ReplicaNow[];
};

/**
 * Forgets what hosts told that are members no more: how backups went there at once, what lies on their disks as soon as the cluster has something newer that
 * is verified. One that comes back enters its files anew.
 */
export const forgetGone = async (
  { store, replicas }: Forgetting,
  snapshots: readonly Snapshot[],
  signal: AbortSignal,
): Promise<void> => {
  const isReplicaRemoved = goneTest(replicas());
  for (const { replica } of await store.states(signal))
    if (isReplicaRemoved(replica)) await store.forgetReplica(replica, { signal });
  const newest = snapshots.find(({ isOfThisCluster, state }) => isOfThisCluster && state === 'verified')?.name;
  if (newest === undefined) return;
  for (const { replica, name } of await store.list(signal))
    if (isReplicaRemoved(replica) && name < newest) await store.forget({ replica, name }, { signal });
};

/** All that can be told of a file that came without a manifest. */
export const foreignManifest = (
  file: Pick<SnapshotOnDisk, 'name'>,
  { sizeBytes, sha256, encoding }: Inspected,
): Manifest => ({
  v: 1,
  name: file.name,
  takenAtMs: snapshotTimeOf(file.name) ?? 0,
  origin: 'imported',
  sizeBytes,
  sha256,
  ...(encoding == null ? {} : { encoding }),
  revision: null,
  keys: null,
  cluster: null,
  versions: { quorate: 'unknown', etcd: 'unknown' },
  durationMs: 0,
  signature: null,
});
