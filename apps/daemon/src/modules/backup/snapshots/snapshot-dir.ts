/**
 * The directory of backups of one replica: what in it is ours (nothing else is ever touched), what is said about each snapshot beside it, whether there is
 * room, and what is wrong with it.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join, relative, resolve, sep } from 'node:path';
import { type Manifest, ManifestSchema, signedText } from '@quorate/core/backup/manifest';
import { manifestNameOf, snapshotTimeOf, verificationNameOf } from '@quorate/core/backup/snapshot-name';
import { isVerified, type Verification, VerificationSchema, withoutKinds } from '@quorate/core/backup/verification';
import { AppError } from '@quorate/core/errors/app-error';
import { lowBytesOf } from '@quorate/core/health/disk';
import { formatBytes } from '@quorate/core/text/format';
import { freeBytes, lookAtDisk, nearestDirectory } from '@quorate/host/disk';
import { readFileIfExists, syncDirectory } from '@quorate/kit/atomic-file';
import type { ClusterKey } from '@quorate/pki/seal';
import type { z } from 'zod';

const TEMPORARY = '.tmp';
/** An unfinished manifest (kit/atomic-file) whose writer nobody knows. */
const STALE_MS = 10 * 60_000;

/** Where a replica writes a snapshot that is not whole yet. Told apart by replica: several may share a directory. */
export const temporaryNameOf = (name: string, replica: string): string => `${name}.${replica}${TEMPORARY}`;

/** Makes the directory (mode 0700) if need be and writes in it once. Throws BACKUP_DIR_UNUSABLE, DISK_FULL. */
export const prepareSnapshotDir = async (dir: string): Promise<void> => {
  try {
    await makeMissing(dir);
    const probe = join(dir, `.quorate-probe-${process.pid}-${randomBytes(6).toString('hex')}${TEMPORARY}`);
    try {
      await writeFile(probe, 'x', { mode: 0o600, flag: 'wx' });
    } finally {
      await rm(probe, { force: true });
    }
  } catch (error) {
    throw toDirFailure(error, dir);
  }
};

/** One part after the other: where a file system takes no directories (/proc), Node's own way of making them all never ends. */
const makeMissing = async (dir: string): Promise<void> => {
  const present = await nearestDirectory(dir);
  const missing = relative(present, resolve(dir)).split(sep);
  for (let count = 1; count <= missing.length; count += 1) {
    const part = join(present, ...missing.slice(0, count));
    await mkdir(part, { mode: 0o700 }).catch((error: unknown) => {
      if (!(error instanceof Error && 'code' in error && error.code === 'EEXIST')) throw error;
    });
  }
};

/** Names of the snapshots in it, oldest first. Throws BACKUP_DIR_UNUSABLE. */
export const listSnapshots = async (dir: string): Promise<string[]> =>
  (await entriesOf(dir)).filter((name) => name.endsWith('.db') && snapshotTimeOf(name) !== null).sort();

/** Removes what this replica left unfinished when it was killed. Only when nothing of it is at work there. Resolves to the names. */
export const removeLeftovers = async (
  dir: string,
  { replica, nowMs }: { readonly replica: string; readonly nowMs: number },
): Promise<string[]> => {
  const suffix = `.${replica}${TEMPORARY}`;
  const removed: string[] = [];
  for (const entry of await entriesOf(dir)) {
    const isOwn = entry.endsWith(suffix) && snapshotTimeOf(entry.slice(0, -suffix.length)) !== null;
    if (!isOwn && !(isUnfinishedManifest(entry) && (await ageOf(join(dir, entry), nowMs)) > STALE_MS)) continue;
    await rm(join(dir, entry), { force: true });
    removed.push(entry);
  }
  return removed;
};

/** What is told of it first: a snapshot without one is found again and removed the next time, words without their snapshot are not. */
export const removeSnapshot = async (dir: string, name: string): Promise<void> => {
  try {
    for (const file of [verificationNameOf(name), manifestNameOf(name), name])
      await rm(join(dir, file), { force: true });
    await syncDirectory(dir);
  } catch (error) {
    throw toDirFailure(error, dir);
  }
};

/** Free bytes on the disk of the directory; null when it cannot be asked. */
export const freeBytesIn = (dir: string): Promise<number | null> => freeBytes(dir).catch(() => null);

const entriesOf = async (dir: string): Promise<string[]> => {
  try {
    return await readdir(dir);
  } catch (error) {
    throw toDirFailure(error, dir);
  }
};

const isUnfinishedManifest = (entry: string): boolean => {
  const [, name = ''] = /^\.(.+\.db)\.json\.\d+\.[0-9a-f]{12}\.tmp$/.exec(entry) ?? [];
  return snapshotTimeOf(name) !== null;
};

const ageOf = async (path: string, nowMs: number): Promise<number> => {
  const found = await stat(path).catch(() => null);
  return found === null ? 0 : nowMs - found.mtimeMs;
};

export type SnapshotOnDisk = {
  readonly name: string;
  readonly sizeBytes: number;
  readonly modifiedAtMs: number;
  /** Null: there is none, or none that can be read. */
  readonly manifest: Manifest | null;
  readonly verification: Verification | null;
};

/** So many of the newest, oldest first. Throws BACKUP_DIR_UNUSABLE. */
export const readSnapshots = async (dir: string, newest: number): Promise<SnapshotOnDisk[]> => {
  const found: SnapshotOnDisk[] = [];
  for (const name of (await listSnapshots(dir)).slice(-newest)) {
    const one = await readSnapshot(dir, name);
    if (one !== null) found.push(one);
  }
  return found;
};

/** Null: there is no such file. */
export const readSnapshot = async (dir: string, name: string): Promise<SnapshotOnDisk | null> => {
  const found = await stat(join(dir, name)).catch(nullIfMissing);
  if (found === null || !found.isFile()) return null;
  const manifest = await readSidecar(join(dir, manifestNameOf(name)), ManifestSchema);
  const verification = await readSidecar(join(dir, verificationNameOf(name)), VerificationSchema);
  return {
    name,
    sizeBytes: found.size,
    modifiedAtMs: found.mtimeMs,
    // One that speaks of another file says nothing about this one.
    manifest: manifest?.name === name ? manifest : null,
    verification: verification && withoutKinds(verification),
  };
};

/** What lies in a snapshot by kind, as it was counted when this very file was verified; null: it was not, or its verification failed. */
export const countedKinds = async (
  file: string,
): Promise<{ readonly revision: string; readonly kinds: Readonly<Record<string, number>> } | null> => {
  const verification = await readSidecar(verificationNameOf(file), VerificationSchema);
  const { revision, kinds } = verification?.found ?? {};
  return verification && isVerified(verification) && revision !== undefined && kinds !== undefined
    ? { revision, kinds }
    : null;
};

const readSidecar = async <S extends z.ZodType>(path: string, schema: S): Promise<z.output<S> | null> => {
  const text = await readFile(path, 'utf8').catch(nullIfMissing);
  if (text === null) return null;
  try {
    return schema.safeParse(JSON.parse(text)).data ?? null;
  } catch {
    return null;
  }
};

/** What may not be read is told where the file itself is read. */
const nullIfMissing = (error: unknown): null => {
  if (
    error instanceof Error &&
    'code' in error &&
    ['ENOENT', 'ENOTDIR', 'EACCES', 'EISDIR'].includes(String(error.code))
  )
    return null;
  throw error;
};

type ManifestBeside =
  | { readonly kind: 'none' }
  | { readonly kind: 'unreadable' }
  | { readonly kind: 'found'; readonly manifest: Manifest };

/** What is said about a snapshot in the file beside it. */
export const readManifestBeside = async (file: string): Promise<ManifestBeside> => {
  const text = await readFileIfExists(manifestNameOf(file));
  if (text === null) return { kind: 'none' };
  const parsed = ManifestSchema.safeParse(parseJson(text));
  return parsed.success ? { kind: 'found', manifest: parsed.data } : { kind: 'unreadable' };
};

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};

const LABEL = 'backup manifest v1';

const signatureOf = (manifest: Manifest, key: Pick<ClusterKey, 'deriveKey'>): Buffer =>
  createHmac('sha256', key.deriveKey(LABEL)).update(signedText(manifest)).digest();

/** The manifest with the signature of this cluster; without one where the key is not at hand. */
export const signManifest = (manifest: Manifest, key: Pick<ClusterKey, 'deriveKey'> | null): Manifest => ({
  ...manifest,
  signature: key === null ? null : signatureOf(manifest, key).toString('hex'),
});

/** Whether this cluster has signed exactly this manifest, with the key of now or one of before. */
export const isSignedBy = (manifest: Manifest, key: Pick<ClusterKey, 'deriveKey' | 'former'>): boolean => {
  const given = Buffer.from(manifest.signature ?? '', 'hex');
  return [key, ...(key.former ?? [])].some((one) => {
    const right = signatureOf(manifest, one);
    return given.length === right.length && timingSafeEqual(given, right);
  });
};

/** Left free beside a file that comes: etcd's log may lie on the same disk. */
const RESERVE_BYTES = 64 * 1024 * 1024;
const GROWTH = 1.1;

/** How many bytes may come. Throws DISK_FULL when those that were announced (null: nobody knows) do not fit, BACKUP_DIR_UNUSABLE. */
export const roomIn = async (dir: string, sizeBytes: number | null): Promise<number> => {
  const free = await freeBytes(dir).catch((error: unknown) => {
    throw toDirFailure(error, dir);
  });
  const room = free - RESERVE_BYTES;
  if (room >= (sizeBytes ?? 1)) return room;
  const message = `not enough disk space in ${dir}: ${formatBytes(Math.max(0, room))} available (excluding reserved space)${sizeBytes == null ? '' : `, ${formatBytes(sizeBytes)} required`}`;
  throw new AppError('DISK_FULL', { message, data: { dir, freeBytes: free } });
};

type Place = {
  readonly dir: string /** On the disk of the data so much is left that nobody has to look after it. */;
  readonly isBesideData?: boolean;
};

/** Throws DISK_FULL when a snapshot of a database of this size does not fit, BACKUP_DIR_UNUSABLE. */
export const requireRoom = async ({ dir, isBesideData = false }: Place, databaseBytes: number): Promise<void> => {
  const { freeBytes: free, totalBytes } = await lookAtDisk(dir).catch((error: unknown) => {
    throw toDirFailure(error, dir);
  });
  // A snapshot is as large as the whole database, free pages included.
  const needed = Math.ceil(databaseBytes * GROWTH) + (isBesideData ? lowBytesOf(totalBytes) : RESERVE_BYTES);
  if (free >= needed) return;
  throw new AppError('DISK_FULL', {
    message: `not enough disk space for a backup in ${dir}: ${mebibytes(needed)} required, ${mebibytes(free)} free`,
    data: { dir, freeBytes: free, neededBytes: needed },
  });
};

const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 1_048_576)} MiB`;

/** What the file system refuses, in words; anything else is a defect of ours, or etcd's. */
const UNUSABLE: Readonly<Record<string, string>> = {
  ENOENT: 'the directory does not exist',
  ENOTDIR: 'a component of the path is not a directory',
  EACCES: 'permission denied',
  EPERM: 'operation not permitted',
  EROFS: 'the file system is read-only',
  EIO: 'the disk reported an I/O error',
  ESTALE: 'the file system is no longer available (stale file handle)',
  ENAMETOOLONG: 'the path is too long',
};
const FULL = new Set(['ENOSPC', 'EDQUOT', 'EFBIG']);

/** DISK_FULL or BACKUP_DIR_UNUSABLE with the reason of the system, for what went wrong in the directory of backups; other errors as they are. */
export const toDirFailure = (error: unknown, dir: string): unknown => {
  const code = error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : '';
  if (FULL.has(code))
    return new AppError('DISK_FULL', { message: `the disk that contains ${dir} is full`, cause: error, data: { dir } });
  const reason = UNUSABLE[code];
  if (reason === undefined || error instanceof AppError) return error;
  return new AppError('BACKUP_DIR_UNUSABLE', {
    message: `cannot write backups to ${dir}: ${reason}`,
    cause: error,
    data: { dir },
  });
};
