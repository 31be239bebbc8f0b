/**
 * Makes the data of a cluster of one out of those of a survivor, beside them, and proves it before anything is put in place.
 *
 * 1. A copy: from here on the survivor's own data are only read.
 * 2. The copy's log is marked as committed to its end (`etcd/wal.ts` tells why).
 * 3. etcd replays it alone: every entry of the log is in the database afterwards.
 * 4. etcdutl makes a new member of that database: with another cluster id, so that members of the old cluster are strangers, and with revisions far
 *    beyond any that a lost member may have given out, so that no client ever sees one twice.
 * 5. etcd serves it once more, and revision and keys are compared with what was replayed.
 */
import { constants } from 'node:fs';
import { cp, mkdir, open, readdir, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { revisionBump } from '@quorate/core/restore/revision-bump';
import { restoreSnapshot } from '@quorate/etcd/etcdutl';
import { reapOrphan } from '@quorate/etcd/orphan';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { commitWalTail } from '@quorate/etcd/wal';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { Failpoint } from '@quorate/kit/failpoint';
import { silentLogger } from '@quorate/kit/logger';
import type { Proof } from './recovery-state';

/** A new member's log files are preallocated. */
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
  /** Emptied first. */
  readonly workDir: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly clusterToken: string;
  /** The highest revision that this host is known to have served from other data than these. */
  readonly reached: bigint;
};

/** Where `rebuildMember` leaves what becomes `<etcd data dir>/member`. */
export const rebuiltMemberDir = (workDir: string): string => join(workDir, 'rebuilt', 'member');

/** Throws NO_SPACE, DATA_DIR_CORRUPT, ETCD_START_FAILED, RECOVERY_REFUSED (what was made is not what was replayed). */
export const rebuildMember = async (
  deps: RebuildDeps,
  input: RebuildInput,
): Promise<{ proof: Proof; firstRevision: string }> => {
  const copy = join(input.workDir, 'copy');
  const rebuilt = join(input.workDir, 'rebuilt');
  // What a killed run left: its etcd goes before its files do.
  for (const directory of [copy, rebuilt]) await reapOrphan(directory);
  await rm(input.workDir, { recursive: true, force: true });
  await mkdir(input.workDir, { recursive: true, mode: 0o700 });
  const bytes = await bytesBelow(join(input.etcdDir, 'member'));
  await refuseWithoutRoom(input.workDir, bytes);
  await mkdir(copy, { mode: 0o700 });
  await cp(join(input.etcdDir, 'member'), join(copy, 'member'), {
    recursive: true,
    mode: constants.COPYFILE_FICLONE,
    preserveTimestamps: true,
  });
  deps.report(`copied ${mebibytes(bytes)} MiB of etcd data`);
  deps.failpoint('recover:copied');
  const { lastIndex } = await commitWalTail(copy);
  const replayed = await serve(deps, { ...input, dataDir: copy, forceNewCluster: true });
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
  compare(await serve(deps, { ...input, dataDir: rebuilt, forceNewCluster: false }), replayed, firstRevision);
  await syncTree(rebuilt);
  await rm(copy, { recursive: true, force: true });
  deps.report('verified that the rebuilt etcd member starts and has the same keys');
  return { proof: replayed, firstRevision };
};

/** What etcd serves of these data, alone. It ends in good order: everything it applied is in the database file then. */
const serve = async (
  deps: RebuildDeps,
  on: RebuildInput & { readonly dataDir: string; readonly forceNewCluster: boolean },
): Promise<Proof> => {
  const { dataDir, workDir: directory, name, forceNewCluster } = on;
  const etcd = await startPrivateEtcd(
    { binary: deps.etcd, path: deps.searchPath, dataDir, directory, name, logger: silentLogger, forceNewCluster },
    deps.signal,
  );
  try {
    const { count } = await etcd.client.range({ prefix: '', limit: 1, keysOnly: true });
    return { revision: (await etcd.client.status()).revision.toString(), keys: count.toString() };
  } finally {
    await etcd.stop({ isKept: true });
  }
};

/** Every key has to be there, and the revision has to be the bumped one, exactly: a write in between would mean that the copy was not alone. */
const compare = (found: Proof, replayed: Proof, expected: string): void => {
  if (found.keys === replayed.keys && found.revision === expected) return;
  throw new AppError('RECOVERY_REFUSED', {
    message: `the rebuilt etcd member has ${found.keys} keys at revision ${found.revision}, but ${replayed.keys} keys at revision ${expected} were expected`,
    hint: 'The data on this host is unchanged. Retry the recovery. If the error persists, restore a cluster backup instead.',
  });
};

const refuseWithoutRoom = async (directory: string, bytes: number): Promise<void> => {
  const { bavail, bsize } = await statfs(directory);
  // The copy, and the database once more.
  const needed = 2 * bytes + NEW_WAL_BYTES;
  if (bavail * bsize >= needed) return;
  throw new AppError('NO_SPACE', {
    message: `recovery requires ${mebibytes(needed)} MiB of free disk space, but ${directory} has only ${mebibytes(bavail * bsize)} MiB`,
    hint: 'Free up space on this volume, then retry. Nothing was changed.',
  });
};

const bytesBelow = async (directory: string): Promise<number> => {
  let bytes = 0;
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const file = await open(join(entry.parentPath, entry.name), 'r');
    bytes += (await file.stat().finally(() => file.close())).size;
  }
  return bytes;
};

/** etcd syncs what it writes; what etcdutl wrote, and the directories, are made durable here before the state says that they are. */
const syncTree = async (directory: string): Promise<void> => {
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true }))
    await syncDirectory(join(entry.parentPath, entry.name));
  await syncDirectory(directory);
};

const mebibytes = (bytes: number): number => Math.ceil(bytes / 1024 / 1024);
