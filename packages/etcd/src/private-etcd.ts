/**
 * Runs a private etcd that only this process can reach. It has no peers and no TLS, and listens on Unix sockets in a
 * private directory. It is used to inspect or clean up restored data before a replica serves that data.
 */
import { constants } from 'node:fs';
import { cp, mkdir, mkdtemp, open, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { warnAndContinue } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import type { EtcdClient } from './api';
import { buildLearnerLimitArguments } from './arguments';
import { createEtcdClient } from './client';
import { runEtcd } from './process';
import { waitReady } from './ready';
import { readEtcdVersion } from './version';

/** A single member elects itself immediately. This timeout allows for indexing a large database. */
const READY_TIMEOUT_MS = 5 * 60_000;
/** On Linux, a Unix socket path is limited to 108 bytes including the terminating zero. */
const SOCKET_PATH_MAX = 107;
/** etcd resolves socket names relative to its working directory, and requires a host:port form. */
const CLIENT_SOCKET = 'c:0';
const PEER_SOCKET = 'p:0';

export type PrivateEtcdOptions = {
  readonly binary: string;
  /** The PATH variable for the child process. */
  readonly path: string;
  /** The member's data directory, with mode 0700. */
  readonly dataDir: string;
  /** The parent of `dataDir`, which must be private to this process. The sockets are created here. */
  readonly directory: string;
  /** The member name that is stored in the data. */
  readonly name: string;
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
  /**
   * Removes all other members, so that a copy of a member without quorum can replay its log alone. Never use this on
   * data that a replica will continue to use.
   */
  readonly forceNewCluster?: boolean;
  /** The data will be discarded, so etcd runs without fsync. */
  readonly isTemporary?: boolean;
  /** Runs etcd with a lower CPU priority. */
  readonly isBackground?: boolean;
};

export type PrivateEtcd = {
  readonly client: EtcdClient;
  /** Stops etcd. Set `graceful` for a graceful shutdown if a replica will use the data. Idempotent and never throws. */
  readonly stop: (options?: { readonly graceful: boolean }) => Promise<void>;
};

/**
 * Starts a private etcd and resolves when it serves requests. No process is left running after a failure.
 * @throws AppError `ETCD_START_FAILED`, `DATA_DIR_CORRUPT`, `ETCD_NOT_FOUND`, or the signal's reason.
 */
export const startPrivateEtcd = async (options: PrivateEtcdOptions, signal: AbortSignal): Promise<PrivateEtcd> => {
  const socketDir = await socketDirectory(options.directory);
  const client = createEtcdClient({ socketPath: join(socketDir, CLIENT_SOCKET) });
  const abort = new AbortController();
  const removeSocketDir = async () => {
    if (socketDir !== options.directory) await rm(socketDir, { recursive: true, force: true }).catch(() => undefined);
  };
  try {
    const { binary, path, dataDir, logger, isBackground } = options;
    const process = await runEtcd({
      binary,
      path,
      dataDir,
      logger,
      isBackground,
      signal: abort.signal,
      args: [...privateArguments(options), ...(await forceNewClusterArguments(options, signal))],
      cwd: socketDir,
    });
    const stop: PrivateEtcd['stop'] = async ({ graceful } = { graceful: false }) => {
      client.close();
      await process.stop(graceful ? {} : { graceMs: 0 });
      await removeSocketDir();
    };
    try {
      await waitReady({ process, client, signal, timeoutMs: READY_TIMEOUT_MS });
    } catch (error) {
      await stop();
      throw error;
    }
    return { client, stop };
  } catch (error) {
    client.close();
    await removeSocketDir();
    throw error;
  }
};

/** Returns the working directory of `verifyEtcdStarts`. Cleanup code removes it if a killed process left it behind. */
export const startCheckDirPath = (dataDir: string): string => `${dataDir}.trial`;

/**
 * Verifies that an etcd binary can serve a data directory, by starting it as a single member on a temporary copy. The
 * original data is not modified. Throws the same errors as `startPrivateEtcd`.
 */
export const verifyEtcdStarts = async (
  options: Pick<PrivateEtcdOptions, 'binary' | 'path' | 'dataDir' | 'name' | 'logger'>,
  signal: AbortSignal,
): Promise<void> => {
  const directory = startCheckDirPath(options.dataDir);
  const copy = join(directory, 'etcd');
  const remove = () => rm(directory, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  await remove();
  try {
    await mkdir(copy, { recursive: true, mode: 0o700 });
    await copyMember(join(options.dataDir, 'member'), join(copy, 'member'));
    const etcd = await startPrivateEtcd(
      { ...options, dataDir: copy, directory, forceNewCluster: true, isTemporary: true },
      signal,
    );
    await etcd.stop();
  } catch (error) {
    await remove();
    throw error;
  }
  // Do not wait for the removal, which takes as long as the check itself. Leftovers are removed with the original data.
  remove().catch(warnAndContinue(options.logger, 'failed to delete a temporary copy of etcd data'));
};

const copyMember = async (from: string, to: string): Promise<void> => {
  await cp(join(from, 'snap'), join(to, 'snap'), { recursive: true, mode: constants.COPYFILE_FICLONE });
  await mkdir(join(to, 'wal'), { mode: 0o700 });
  for (const file of await readdir(join(from, 'wal')))
    await copyWalSegment(join(from, 'wal', file), join(to, 'wal', file));
};

const BLOCK_BYTES = 1024 * 1024;

/** Copies a WAL segment as a sparse file. etcd preallocates 64 MB per segment, so the unwritten part is skipped. */
const copyWalSegment = async (from: string, to: string): Promise<void> => {
  const source = await open(from, 'r');
  const target = await open(to, 'wx', 0o600);
  try {
    const block = Buffer.alloc(BLOCK_BYTES);
    const empty = Buffer.alloc(BLOCK_BYTES);
    for (let offset = 0; ; offset += BLOCK_BYTES) {
      const { bytesRead } = await source.read(block, 0, BLOCK_BYTES, offset);
      if (bytesRead === 0 || block.subarray(0, bytesRead).equals(empty.subarray(0, bytesRead))) break;
      await target.write(block, 0, bytesRead, offset);
    }
    await target.truncate((await source.stat()).size);
  } finally {
    await source.close();
    await target.close();
  }
};

const privateArguments = ({ name, dataDir, isTemporary }: PrivateEtcdOptions): string[] => [
  `--name=${name}`,
  `--data-dir=${dataDir}`,
  `--listen-client-urls=unix://${CLIENT_SOCKET}`,
  `--advertise-client-urls=unix://${CLIENT_SOCKET}`,
  `--listen-peer-urls=unix://${PEER_SOCKET}`,
  // The data already contains the member list, and etcd never dials a peer.
  `--initial-advertise-peer-urls=unix://${PEER_SOCKET}`,
  `--initial-cluster=${name}=unix://${PEER_SOCKET}`,
  ...(isTemporary ? ['--unsafe-no-fsync=true'] : []),
  '--enable-grpc-gateway=false',
  // A single member elects itself after the election timeout, so a short timeout speeds up startup.
  '--heartbeat-interval=10',
  '--election-timeout=50',
  // This is etcd's maximum quota, so any database can be read.
  '--quota-backend-bytes=8589934592',
  '--logger=zap',
  '--log-outputs=stderr',
  '--log-level=warn',
];

const forceNewClusterArguments = async (
  { binary, forceNewCluster }: PrivateEtcdOptions,
  signal: AbortSignal,
): Promise<string[]> => {
  if (!forceNewCluster) return [];
  const { text } = await readEtcdVersion(binary, { signal });
  return ['--force-new-cluster=true', ...buildLearnerLimitArguments(text)];
};

const socketDirectory = (directory: string): Promise<string> | string =>
  Buffer.byteLength(join(directory, CLIENT_SOCKET)) <= SOCKET_PATH_MAX
    ? directory
    : mkdtemp(join(tmpdir(), 'quorate-'));
