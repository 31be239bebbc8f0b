/** Makes a data directory from a snapshot, with etcd's own tool. Its texts are matched here and nowhere else. */
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { endingWithUs } from './child-command';

/** Eight gigabytes, the largest database that etcd takes, on a slow disk. */
const TIMEOUT_MS = 30 * 60_000;
const NOT_EXECUTED = 127;

export type RestoreTarget = {
  readonly file: string;
  /** Must not exist yet; holds a whole member afterwards, its database and a write-ahead log. */
  readonly dataDir: string;
  readonly name: string;
  readonly peerUrl: string;
  /** Another one than the old cluster had: what is left of that never speaks to the new one. */
  readonly clusterToken: string;
  /** `name=peerUrl` of all members; default: this one alone. */
  readonly initialCluster?: string;
  /**
   * Raises the revision by so much and marks what was before as compacted, so that whoever follows changes lists again, and no revision that anybody has
   * seen after the snapshot means something else now.
   */
  readonly bumpRevision?: bigint;
  /** For a database from a data directory, which carries no hash behind it, and for a snapshot whose hash the caller compares itself. */
  readonly skipHashCheck?: boolean;
};
export type Etcdutl = { readonly binary: string /** PATH. */; readonly path: string; readonly isBackground?: boolean };

/** Throws SNAPSHOT_CORRUPT when it refuses the file, NO_SPACE when the disk is full, ETCD_NOT_FOUND when it cannot be run, TIMEOUT, the signal's reason. */
export const restoreSnapshot = async (etcdutl: Etcdutl, target: RestoreTarget, signal: AbortSignal): Promise<void> => {
  const command = await endingWithUs(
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
  // setpriv was there, etcdutl was not.
  if (result.code === NOT_EXECUTED) throw new AppError('ETCD_NOT_FOUND', { message: `cannot run ${etcdutl.binary}` });
  throw restoreFailure(target, result.stderr);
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

/** The last line tells why; before it are a log and, after a panic, a trace. */
export const restoreFailure = (
  { file, dataDir }: Pick<RestoreTarget, 'file' | 'dataDir'>,
  stderr: string,
): AppError => {
  const words = wordsOf(stderr);
  const data = { file, words };
  if (/no space left on device/.test(stderr))
    return new AppError('NO_SPACE', {
      message: `the disk containing ${dataDir} is full`,
      hint: 'Free up disk space. A restore requires the size of the etcd snapshot plus 130 MB.',
      data,
    });
  if (/permission denied|read-only file system|data-dir .* not empty|already exists/.test(stderr))
    return new AppError('FILE_PERMISSION_DENIED', { message: `etcdutl cannot write to ${dataDir}: ${words}`, data });
  return new AppError('SNAPSHOT_CORRUPT', { message: `etcdutl failed to restore ${file}: ${words}`, data });
};

const wordsOf = (stderr: string): string => {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '');
  const telling = lines.find((line) => /^(Error|panic): /.test(line)) ?? lines.at(-1) ?? 'no error message';
  return telling.replace(/^(Error|panic): /, '').slice(0, 300);
};
