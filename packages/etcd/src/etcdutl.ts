/** Restores a snapshot into a data directory with `etcdutl`. This is the only file that parses that tool's output. */
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { withParentDeathSignal } from './child-command';

/** Long enough to restore etcd's maximum database size of 8 GB on a slow disk. */
const TIMEOUT_MS = 30 * 60_000;
const EXIT_COMMAND_NOT_FOUND = 127;

export type RestoreTarget = {
  readonly file: string;
  /** The directory to create, with the member's database and write-ahead log. It must not exist yet. */
  readonly dataDir: string;
  readonly name: string;
  readonly peerUrl: string;
  /** Must differ from the old cluster's token, so that surviving old members cannot talk to the new cluster. */
  readonly clusterToken: string;
  /** The `name=peerUrl` list of all members. The default is this member only. */
  readonly initialCluster?: string;
  /**
   * Increases the revision by this amount and marks earlier revisions as compacted. This forces watchers to list again,
   * and prevents the reuse of revisions that clients saw after the snapshot was taken.
   */
  readonly bumpRevision?: bigint;
  /** Set this for a database file copied from a data directory, which has no checksum, or for a verified snapshot. */
  readonly skipHashCheck?: boolean;
};
/** How to run etcdutl. `path` is its PATH variable, and `isBackground` lowers its CPU priority. */
export type Etcdutl = { readonly binary: string; readonly path: string; readonly isBackground?: boolean };

/**
 * Runs `etcdutl snapshot restore`.
 * @throws AppError `SNAPSHOT_CORRUPT` if etcdutl rejects the file, `NO_SPACE` if the disk is full,
 *   `FILE_PERMISSION_DENIED`, `ETCD_NOT_FOUND` if etcdutl cannot be run, `TIMEOUT`, or the signal's reason.
 */
export const restoreSnapshot = async (etcdutl: Etcdutl, target: RestoreTarget, signal: AbortSignal): Promise<void> => {
  const command = await withParentDeathSignal(
    { file: etcdutl.binary, args: restoreArguments(target) },
    { ...etcdutl, by: 'SIGKILL' },
  );
  const result = await exec(command.file, command.args, {
    signal,
    timeoutMs: TIMEOUT_MS,
    env: { PATH: etcdutl.path },
  }).catch((error: unknown) => {
    if (error instanceof AppError && error.code === 'UNSUPPORTED')
      throw new AppError('ETCD_NOT_FOUND', { message: `cannot run ${etcdutl.binary}`, cause: error });
    throw error;
  });
  if (result.code === 0) return;
  // setpriv started but could not execute etcdutl.
  if (result.code === EXIT_COMMAND_NOT_FOUND)
    throw new AppError('ETCD_NOT_FOUND', { message: `cannot run ${etcdutl.binary}` });
  throw toRestoreError(target, result.stderr);
};

const restoreArguments = (target: RestoreTarget): string[] => [
  'snapshot',
  'restore',
  target.file,
  ...(target.skipHashCheck ? ['--skip-hash-check'] : []),
  `--data-dir=${target.dataDir}`,
  `--name=${target.name}`,
  `--initial-cluster=${target.initialCluster ?? `${target.name}=${target.peerUrl}`}`,
  `--initial-advertise-peer-urls=${target.peerUrl}`,
  `--initial-cluster-token=${target.clusterToken}`,
  ...(target.bumpRevision === undefined ? [] : [`--bump-revision=${target.bumpRevision}`, '--mark-compacted']),
];

/**
 * Converts etcdutl's stderr to an AppError, ignoring log lines and stack traces. `data.message` is etcdutl's message.
 */
export const toRestoreError = (
  { file, dataDir }: Pick<RestoreTarget, 'file' | 'dataDir'>,
  stderr: string,
): AppError => {
  const reason = extractErrorMessage(stderr);
  const data = { file, message: reason };
  if (/no space left on device/.test(stderr))
    return new AppError('NO_SPACE', {
      message: `the disk containing ${dataDir} is full`,
      hint: 'Free up disk space. A restore requires the size of the etcd snapshot plus 130 MB.',
      data,
    });
  if (/permission denied|read-only file system|data-dir .* not empty|already exists/.test(stderr))
    return new AppError('FILE_PERMISSION_DENIED', { message: `etcdutl cannot write to ${dataDir}: ${reason}`, data });
  return new AppError('SNAPSHOT_CORRUPT', { message: `etcdutl failed to restore ${file}: ${reason}`, data });
};

const extractErrorMessage = (stderr: string): string => {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '');
  const errorLine = lines.find((line) => /^(Error|panic): /.test(line)) ?? lines.at(-1) ?? 'no error message';
  return errorLine.replace(/^(Error|panic): /, '').slice(0, 300);
};
