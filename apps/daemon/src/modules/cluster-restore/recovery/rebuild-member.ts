/**
 * Builds the data of a single-member etcd cluster from the data of a surviving voter, and verifies it before anything
 * is replaced.
 *
 * 1. Copy the survivor's data, so that the original is never modified.
 * 2. Mark the copy's entire Raft log as committed (`@quorate/etcd/wal` explains why).
 * 3. Run etcd alone on the copy, which applies every log entry to the database.
 * 4. Create a new member from that database with etcdutl. A new cluster ID locks out the old members. The revision is
 *    increased far beyond any that a lost member may have issued, so that no client sees a revision twice.
 * 5. Run etcd on the new member, and compare its revision and key count with those from step 3.
 */
import { constants } from 'node:fs';
import { cp, mkdir, open, readdir, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { revisionBump } from '@quorate/core/cluster-restore/restore/revision-bump';
import { AppError } from '@quorate/core/errors/app-error';
import { restoreSnapshot } from '@quorate/etcd/etcdutl';
import { reapOrphan } from '@quorate/etcd/orphan';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { commitWalTail } from '@quorate/etcd/wal';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { Failpoint } from '@quorate/kit/failpoint';
import { silentLogger } from '@quorate/kit/logger';
import { findPauseWarning } from '../../../platform/spare-space';
import type { DataSummary } from './recovery-state';

/** The space that etcd preallocates for a new member's write-ahead log. */
const NEW_WAL_BYTES = 160 * 1024 * 1024;

export type RebuildDeps = {
  readonly etcd: string;
  readonly etcdutl: string;
  readonly searchPath: string;
  readonly failpoint: Failpoint;
  readonly report: (line: string) => void;
  readonly signal: AbortSignal;
};

export type RebuildInput = {
  readonly etcdDir: string;
  /** A scratch directory, which is emptied first. */
  readonly workDir: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly clusterToken: string;
  /** The highest revision that this host is known to have served from other data, such as a restore that was undone. */
  readonly reached: bigint;
};

/** Returns where `rebuildMember` writes the directory that becomes `<etcd data dir>/member`. */
export const rebuiltMemberDir = (workDir: string): string => join(workDir, 'rebuilt', 'member');

/** Returns a warning if the space for the rebuild can pause this host's running guests, and otherwise null. */
export const findRebuildPauseWarning = async (paths: {
  readonly dataDir: string;
  readonly etcdDataDir: string;
}): Promise<string | null> => {
  // A running etcd can delete a file during the measurement. Missing data is reported by the host's report.
  const dataBytes = await directorySize(join(paths.etcdDataDir, 'member')).catch(() => 0);
  return findPauseWarning(paths, { bytes: getRebuildBytes(dataBytes), action: 'the recovery' });
};

/**
 * Builds and verifies the new member in `workDir`.
 *
 * @returns The revision and key count of the replayed data (`summary`), and the new member's first revision.
 * @throws AppError `NO_SPACE`, `DATA_DIR_CORRUPT`, `ETCD_START_FAILED`, or `RECOVERY_REFUSED` if the new member does
 *   not match the replayed data.
 */
export const rebuildMember = async (
  deps: RebuildDeps,
  input: RebuildInput,
): Promise<{ summary: DataSummary; firstRevision: string }> => {
  const copy = join(input.workDir, 'copy');
  const rebuilt = join(input.workDir, 'rebuilt');
  // A killed run may have left an etcd process behind. Stop it before deleting its files.
  for (const directory of [copy, rebuilt]) await reapOrphan(directory);
  await rm(input.workDir, { recursive: true, force: true });
  await mkdir(input.workDir, { recursive: true, mode: 0o700 });
  const bytes = await directorySize(join(input.etcdDir, 'member'));
  await assertFreeSpace(input.workDir, bytes);
  await mkdir(copy, { mode: 0o700 });
  await cp(join(input.etcdDir, 'member'), join(copy, 'member'), {
    recursive: true,
    mode: constants.COPYFILE_FICLONE,
    preserveTimestamps: true,
  });
  deps.report(`copied ${toMiB(bytes)} MiB of etcd data`);
  deps.failpoint('recover:copied');
  const { lastIndex } = await commitWalTail(copy);
  const replayed = await runEtcdAndMeasure(deps, { ...input, dataDir: copy, forceNewCluster: true });
  deps.report(
    `replayed the write-ahead log up to index ${lastIndex}: revision ${replayed.revision}, ${replayed.keys} keys`,
  );
  deps.failpoint('recover:replayed');
  const bumpRevision = revisionBump({ reached: input.reached, snapshot: replayed.revision });
  const firstRevision = String(BigInt(replayed.revision) + bumpRevision);
  const target = {
    ...input,
    file: join(copy, 'member', 'snap', 'db'),
    dataDir: rebuilt,
    bumpRevision,
    skipHashCheck: true,
  };
  await restoreSnapshot({ binary: deps.etcdutl, path: deps.searchPath }, target, deps.signal);
  deps.failpoint('recover:restored');
  assertMatchesReplay(
    await runEtcdAndMeasure(deps, { ...input, dataDir: rebuilt, forceNewCluster: false }),
    replayed,
    firstRevision,
  );
  await syncTree(rebuilt);
  await rm(copy, { recursive: true, force: true });
  deps.report('verified that the rebuilt etcd member starts and has the same keys');
  return { summary: replayed, firstRevision };
};

/**
 * Runs a private etcd on the data and returns its revision and key count. etcd is shut down gracefully, so the database
 * file then contains everything that it applied.
 */
const runEtcdAndMeasure = async (
  deps: RebuildDeps,
  options: RebuildInput & { readonly dataDir: string; readonly forceNewCluster: boolean },
): Promise<DataSummary> => {
  const { dataDir, workDir: directory, name, forceNewCluster } = options;
  const etcd = await startPrivateEtcd(
    { binary: deps.etcd, path: deps.searchPath, dataDir, directory, name, logger: silentLogger, forceNewCluster },
    deps.signal,
  );
  try {
    const { count } = await etcd.client.range({ prefix: '', limit: 1, keysOnly: true });
    return { revision: (await etcd.client.status()).revision.toString(), keys: count.toString() };
  } finally {
    await etcd.stop({ graceful: true });
  }
};

/**
 * Checks that the key count matches and that the revision is exactly the expected one. Any additional write would mean
 * that something else had access to the copy.
 */
const assertMatchesReplay = (actual: DataSummary, replayed: DataSummary, expectedRevision: string): void => {
  if (actual.keys === replayed.keys && actual.revision === expectedRevision) return;
  throw new AppError('RECOVERY_REFUSED', {
    message: `the rebuilt etcd member has ${actual.keys} keys at revision ${actual.revision}, but ${replayed.keys} keys at revision ${expectedRevision} were expected`,
    hint: 'The data on this host is unchanged. Retry the recovery. If the error persists, restore a cluster backup instead.',
  });
};

/** The recovery needs space for the copy and for a second database. */
const getRebuildBytes = (dataBytes: number): number => 2 * dataBytes + NEW_WAL_BYTES;

const assertFreeSpace = async (directory: string, bytes: number): Promise<void> => {
  const { bavail, bsize } = await statfs(directory);
  const needed = getRebuildBytes(bytes);
  if (bavail * bsize >= needed) return;
  throw new AppError('NO_SPACE', {
    message: `recovery requires ${toMiB(needed)} MiB of free disk space, but ${directory} has only ${toMiB(bavail * bsize)} MiB`,
    hint: 'Free up space on this volume, then retry. Nothing was changed.',
  });
};

const directorySize = async (directory: string): Promise<number> => {
  let bytes = 0;
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const file = await open(join(entry.parentPath, entry.name), 'r');
    bytes += (await file.stat().finally(() => file.close())).size;
  }
  return bytes;
};

/**
 * Syncs all files and directories in the tree. etcd syncs its own writes, but etcdutl's files and the directories must
 * also be durable before the recovery state says so.
 */
const syncTree = async (directory: string): Promise<void> => {
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true }))
    await syncDirectory(join(entry.parentPath, entry.name));
  await syncDirectory(directory);
};

const toMiB = (bytes: number): number => Math.ceil(bytes / 1024 / 1024);
