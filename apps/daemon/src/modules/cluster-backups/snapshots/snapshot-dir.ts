/**
 * Accesses a replica's backup directory: lists, reads and deletes snapshots and their metadata files, signs manifests,
 * checks free space, and translates file system errors. Files that Quorate did not create are never changed.
 */

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { join, relative, resolve, sep } from 'node:path';
import { getLowSpaceThreshold } from '@quorate/core/cluster/disk';
import { type Manifest, ManifestSchema, signedText } from '@quorate/core/cluster-backups/snapshots/manifest';
import {
  manifestFileName,
  parseSnapshotTime,
  verificationFileName,
} from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import {
  isVerified,
  type Verification,
  VerificationSchema,
  withoutKinds,
} from '@quorate/core/cluster-backups/snapshots/verification';
import { AppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { formatBytes } from '@quorate/core/text/format';
import { tryParseJson } from '@quorate/core/text/json';
import { freeBytes, inspectDisk, nearestDirectory } from '@quorate/host/disk';
import { readFileIfExists, syncDirectory } from '@quorate/kit/atomic-file';
import { mkdir, readdir, readFile, rm, stat, writeFile } from '@quorate/kit/isolated-fs';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import type * as z from 'zod';

const TEMPORARY_SUFFIX = '.tmp';
/** The age after which a temporary manifest file is deleted. Its name does not identify the replica that wrote it. */
const STALE_MS = 10 * 60_000;

/** Returns the name of an incomplete snapshot. It contains the replica name, because replicas may share a directory. */
export const temporaryFileName = (name: string, replica: string): string => `${name}.${replica}${TEMPORARY_SUFFIX}`;

/**
 * Creates the directory (mode 0700) if necessary, and checks that it is writable.
 * @throws AppError `BACKUP_DIR_UNUSABLE` or `DISK_FULL`.
 */
export const prepareSnapshotDir = async (dir: string): Promise<void> => {
  try {
    await createMissingDirs(dir);
    const probe = join(dir, `.quorate-probe-${process.pid}-${randomBytes(6).toString('hex')}${TEMPORARY_SUFFIX}`);
    try {
      await writeFile(probe, 'x', { mode: 0o600, flag: 'wx' });
    } finally {
      await rm(probe, { force: true });
    }
  } catch (error) {
    throw toDirFailure(error, dir);
  }
};

/** Creates one level at a time, because Node's recursive `mkdir` never returns on file systems such as /proc. */
const createMissingDirs = async (dir: string): Promise<void> => {
  const present = await nearestDirectory(dir);
  const missing = relative(present, resolve(dir)).split(sep);
  for (let count = 1; count <= missing.length; count += 1) {
    const part = join(present, ...missing.slice(0, count));
    await mkdir(part, { mode: 0o700 }).catch((error: unknown) => {
      if (!(error instanceof Error && 'code' in error && error.code === 'EEXIST')) throw error;
    });
  }
};

/**
 * Returns the snapshot names in a directory, oldest first.
 * @throws AppError `BACKUP_DIR_UNUSABLE`.
 */
export const listSnapshots = async (dir: string): Promise<string[]> =>
  (await listEntries(dir)).filter((name) => name.endsWith('.db') && parseSnapshotTime(name) !== null).sort();

/**
 * Deletes the temporary files that a crash left behind, and returns their names. Call this only while this replica is
 * not writing to the directory.
 */
export const removeLeftovers = async (
  dir: string,
  { replica, nowMs }: { readonly replica: string; readonly nowMs: number },
): Promise<string[]> => {
  const suffix = `.${replica}${TEMPORARY_SUFFIX}`;
  const removed: string[] = [];
  for (const entry of await listEntries(dir)) {
    const isOwn = entry.endsWith(suffix) && parseSnapshotTime(entry.slice(0, -suffix.length)) !== null;
    if (!isOwn && !(isUnfinishedManifest(entry) && (await getFileAgeMs(join(dir, entry), nowMs)) > STALE_MS)) continue;
    await rm(join(dir, entry), { force: true });
    removed.push(entry);
  }
  return removed;
};

/**
 * Deletes a snapshot and its metadata files. The snapshot is deleted first, because retention never deletes a snapshot
 * that has no manifest.
 */
export const removeSnapshot = async (dir: string, name: string): Promise<void> => {
  try {
    for (const file of [name, verificationFileName(name), manifestFileName(name)])
      await rm(join(dir, file), { force: true });
    await syncDirectory(dir);
  } catch (error) {
    throw toDirFailure(error, dir);
  }
};

/** Returns the free bytes on the directory's disk, or null if they cannot be determined. */
export const tryGetFreeBytes = (dir: string): Promise<number | null> => freeBytes(dir).catch(() => null);

const listEntries = async (dir: string): Promise<string[]> => {
  try {
    return await readdir(dir);
  } catch (error) {
    throw toDirFailure(error, dir);
  }
};

const isUnfinishedManifest = (entry: string): boolean => {
  const [, name = ''] = /^\.(.+\.db)\.json\.\d+\.[0-9a-f]{12}\.tmp$/.exec(entry) ?? [];
  return parseSnapshotTime(name) !== null;
};

const getFileAgeMs = async (path: string, nowMs: number): Promise<number> => {
  const found = await stat(path).catch(() => null);
  return found === null ? 0 : nowMs - found.mtimeMs;
};

export type SnapshotOnDisk = {
  readonly name: string;
  readonly sizeBytes: number;
  readonly modifiedAtMs: number;
  /** Null if the file is missing or unreadable. The same applies to `verification`. */
  readonly manifest: Manifest | null;
  readonly verification: Verification | null;
};

/**
 * Reads the `limit` newest snapshots, oldest first.
 * @throws AppError `BACKUP_DIR_UNUSABLE`.
 */
export const readSnapshots = async (dir: string, limit: number): Promise<SnapshotOnDisk[]> => {
  const found: SnapshotOnDisk[] = [];
  for (const name of (await listSnapshots(dir)).slice(-limit)) {
    const snapshot = await readSnapshot(dir, name);
    if (snapshot !== null) found.push(snapshot);
  }
  return found;
};

/** Reads a snapshot's file information and metadata. Returns null if the file does not exist. */
export const readSnapshot = async (dir: string, name: string): Promise<SnapshotOnDisk | null> => {
  const found = await stat(join(dir, name)).catch(nullIfMissing);
  if (found === null || !found.isFile()) return null;
  const manifest = await readSidecar(join(dir, manifestFileName(name)), ManifestSchema);
  const verification = await readSidecar(join(dir, verificationFileName(name)), VerificationSchema);
  return {
    name,
    sizeBytes: found.size,
    modifiedAtMs: found.mtimeMs,
    // Ignore a manifest that describes another file.
    manifest: manifest?.name === name ? manifest : null,
    verification: verification && withoutKinds(verification),
  };
};

/** Returns the record counts by kind that the verification of this file stored, or null unless the file is verified. */
export const readVerifiedKindCounts = async (
  file: string,
): Promise<{ readonly revision: string; readonly kinds: Readonly<Record<string, number>> } | null> => {
  const verification = await readSidecar(verificationFileName(file), VerificationSchema);
  const { revision, kinds } = verification?.found ?? {};
  return verification && isVerified(verification) && revision !== undefined && kinds !== undefined
    ? { revision, kinds }
    : null;
};

const readSidecar = async <S extends z.ZodType>(path: string, schema: S): Promise<z.output<S> | null> => {
  const text = await readFile(path, 'utf8').catch(nullIfMissing);
  if (text === null) return null;
  return tryOrNull(() => schema.safeParse(JSON.parse(text)).data ?? null);
};

/** Also treats inaccessible files as missing. Code that reads the snapshot's contents reports those errors. */
const nullIfMissing = (error: unknown): null => {
  if (
    error instanceof Error &&
    'code' in error &&
    ['ENOENT', 'ENOTDIR', 'EACCES', 'EISDIR'].includes(String(error.code))
  )
    return null;
  throw error;
};

type ManifestReadResult =
  { readonly kind: 'none' } | { readonly kind: 'unreadable' } | { readonly kind: 'found'; readonly manifest: Manifest };

/** Reads the manifest next to a snapshot file, and distinguishes a missing manifest from an unreadable one. */
export const readManifestFile = async (file: string): Promise<ManifestReadResult> => {
  const text = await readFileIfExists(manifestFileName(file));
  if (text === null) return { kind: 'none' };
  const parsed = ManifestSchema.safeParse(tryParseJson(text));
  return parsed.success ? { kind: 'found', manifest: parsed.data } : { kind: 'unreadable' };
};

const SIGNING_KEY_LABEL = 'backup manifest v1';

const computeSignature = (manifest: Manifest, key: Pick<ClusterKey, 'deriveKey'>): Buffer =>
  createHmac('sha256', key.deriveKey(SIGNING_KEY_LABEL)).update(signedText(manifest)).digest();

/** Returns the manifest with this cluster's signature, or unsigned if `key` is null. */
export const signManifest = (manifest: Manifest, key: Pick<ClusterKey, 'deriveKey'> | null): Manifest => ({
  ...manifest,
  signature: key === null ? null : computeSignature(manifest, key).toString('hex'),
});

/** Returns whether the manifest has a valid signature from the current cluster key or a former one. */
export const isSignedBy = (manifest: Manifest, key: Pick<ClusterKey, 'deriveKey' | 'former'>): boolean => {
  const actual = Buffer.from(manifest.signature ?? '', 'hex');
  return [key, ...(key.former ?? [])].some((candidate) => {
    const expected = computeSignature(manifest, candidate);
    return actual.length === expected.length && timingSafeEqual(actual, expected);
  });
};

/** The space to leave free, because etcd's write-ahead log may be on the same disk. */
const RESERVE_BYTES = 64 * 1024 * 1024;
const GROWTH_FACTOR = 1.1;

/**
 * Returns the number of bytes that may be written. `sizeBytes` is the expected file size, or null if unknown.
 * `guestBytes` is the free space that the guests of this host need.
 * @throws AppError `DISK_FULL` if the file does not fit, or `BACKUP_DIR_UNUSABLE`.
 */
export const requireAvailableBytes = async (dir: string, sizeBytes: number | null, guestBytes = 0): Promise<number> => {
  const free = await freeBytes(dir).catch((error: unknown) => {
    throw toDirFailure(error, dir);
  });
  const available = free - Math.max(RESERVE_BYTES, guestBytes);
  if (available >= (sizeBytes ?? 1)) return available;
  const message = `not enough disk space in ${dir}: ${formatBytes(Math.max(0, available))} available (excluding reserved space)${sizeBytes == null ? '' : `, ${formatBytes(sizeBytes)} required`}`;
  throw new AppError('DISK_FULL', { message, data: { dir, freeBytes: free } });
};

type SnapshotTarget = {
  readonly dir: string;
  /** True if the directory is on the data disk, where enough must stay free to avoid a low disk space warning. */
  readonly isBesideData?: boolean;
};

/**
 * Checks that a snapshot of a database of the given size fits, and leaves the `guestBytes` that guests need.
 * @throws AppError `DISK_FULL` or `BACKUP_DIR_UNUSABLE`.
 */
export const requireSpaceForSnapshot = async (
  { dir, isBesideData = false }: SnapshotTarget,
  databaseBytes: number,
  guestBytes = 0,
): Promise<void> => {
  const { freeBytes: free, totalBytes } = await inspectDisk(dir).catch((error: unknown) => {
    throw toDirFailure(error, dir);
  });
  // A snapshot is as large as the entire database, including free pages.
  const reserveBytes = Math.max(guestBytes, isBesideData ? getLowSpaceThreshold(totalBytes) : RESERVE_BYTES);
  const needed = Math.ceil(databaseBytes * GROWTH_FACTOR) + reserveBytes;
  if (free >= needed) return;
  throw new AppError('DISK_FULL', {
    message: `not enough disk space for a backup in ${dir}: ${mebibytes(needed)} required, ${mebibytes(free)} free`,
    data: { dir, freeBytes: free, neededBytes: needed },
  });
};

const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 1_048_576)} MiB`;

/** Messages for the file system errors that make a directory unusable. Other errors come from etcd or from a bug. */
const UNUSABLE_REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'the directory does not exist',
  ENOTDIR: 'a component of the path is not a directory',
  EACCES: 'permission denied',
  EPERM: 'operation not permitted',
  EROFS: 'the file system is read-only',
  EIO: 'the disk reported an I/O error',
  ESTALE: 'the file system is no longer available (stale file handle)',
  ENAMETOOLONG: 'the path is too long',
};
const DISK_FULL_CODES = new Set(['ENOSPC', 'EDQUOT', 'EFBIG']);

/** Converts a file system error to `DISK_FULL` or `BACKUP_DIR_UNUSABLE`. Returns other errors unchanged. */
export const toDirFailure = (error: unknown, dir: string): unknown => {
  const code = error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : '';
  if (DISK_FULL_CODES.has(code))
    return new AppError('DISK_FULL', { message: `the disk that contains ${dir} is full`, cause: error, data: { dir } });
  const reason = UNUSABLE_REASONS[code];
  if (reason === undefined || error instanceof AppError) return error;
  return new AppError('BACKUP_DIR_UNUSABLE', {
    message: `cannot write backups to ${dir}: ${reason}`,
    cause: error,
    data: { dir },
  });
};

/** Returns true for the error of creating a temporary file that a concurrent transfer has already created. */
export const isFileExistsError = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && error.code === 'EEXIST';
