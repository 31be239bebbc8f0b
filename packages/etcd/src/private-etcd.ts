/**
 * An etcd that only this process reaches: on Unix sockets in a directory that nobody else may enter, without TLS, without peers. For data that were
 * restored from a snapshot, to be looked at or tidied up before a replica serves them.
 */
import { constants } from 'node:fs';
import { cp, mkdir, mkdtemp, open, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Logger } from '@quorate/kit/logger';
import type { EtcdClient } from './api';
import { createEtcdClient } from './client';
import { runEtcd } from './process';
import { waitReady } from './ready';

/** An etcd of one needs no election worth waiting for; this is for reading a large database into its index. */
const READY_MS = 5 * 60_000;
/** Room for the path of a Unix socket on Linux: 108 bytes with the final zero. */
const SOCKET_PATH_MAX = 107;
/** etcd takes them relative to where it runs, and wants something that looks like a port. */
const CLIENT_SOCKET = 'c:0';
const PEER_SOCKET = 'p:0';

export type PrivateEtcdOptions = {
  readonly binary: string;
  /** PATH for the child. */
  readonly path: string;
  /** Holds a member, mode 0700. Its parent directory is this process's alone, and takes the sockets. */
  readonly dataDir: string;
  readonly directory: string;
  /** The name of the member in the data. */
  readonly name: string;
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
  /** Forget all other members: lets a copy of a member that lost its quorum replay its log alone. Never on data that a replica goes on with. */
  readonly forceNewCluster?: boolean;
  /** Nobody goes on with the data: etcd waits for no disk. */
  readonly isThrownAway?: boolean;
  /** Whoever serves has the processor first. */
  readonly isBackground?: boolean;
};

export type PrivateEtcd = {
  readonly client: EtcdClient;
  /** Ends it; `isKept`: in good order, for a replica that goes on with the data. Idempotent, never throws. */
  readonly stop: (options?: { readonly isKept: boolean }) => Promise<void>;
};

/** Resolves when it answers. Throws ETCD_START_FAILED, DATA_DIR_CORRUPT, ETCD_NOT_FOUND, or the signal's reason; nothing runs then. */
export const startPrivateEtcd = async (options: PrivateEtcdOptions, signal: AbortSignal): Promise<PrivateEtcd> => {
  const sockets = await socketDirectory(options.directory);
  const client = createEtcdClient({ socketPath: join(sockets, CLIENT_SOCKET) });
  const ending = new AbortController();
  const dropSockets = async () => {
    if (sockets !== options.directory) await rm(sockets, { recursive: true, force: true }).catch(() => undefined);
  };
  try {
    const { binary, path, dataDir, logger, isBackground } = options;
    const process = await runEtcd({
      binary,
      path,
      dataDir,
      logger,
      isBackground,
      signal: ending.signal,
      args: privateArguments(options),
      cwd: sockets,
    });
    const stop: PrivateEtcd['stop'] = async ({ isKept } = { isKept: false }) => {
      client.close();
      await process.stop(isKept ? {} : { graceMs: 0 });
      await dropSockets();
    };
    try {
      await waitReady({ process, client, signal, timeoutMs: READY_MS });
    } catch (error) {
      await stop();
      throw error;
    }
    return { client, stop };
  } catch (error) {
    client.close();
    await dropSockets();
    throw error;
  }
};

/** Where `tryData` works; whoever removes what a killed process left looks there too. */
export const trialOf = (dataDir: string): string => `${dataDir}.trial`;

/**
 * Has this very etcd serve a copy of the data once, alone, and throws the copy away: whatever keeps it from running with them is known before anybody
 * relies on it. The data stay as they are. Throws as `startPrivateEtcd` does, with what etcd said.
 */
export const tryData = async (
  options: Pick<PrivateEtcdOptions, 'binary' | 'path' | 'dataDir' | 'name' | 'logger'>,
  signal: AbortSignal,
): Promise<void> => {
  const directory = trialOf(options.dataDir);
  const copy = join(directory, 'etcd');
  const remove = () => rm(directory, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  await remove();
  try {
    await mkdir(copy, { recursive: true, mode: 0o700 });
    await copyMember(join(options.dataDir, 'member'), join(copy, 'member'));
    const etcd = await startPrivateEtcd(
      { ...options, dataDir: copy, directory, forceNewCluster: true, isThrownAway: true },
      signal,
    );
    await etcd.stop();
  } catch (error) {
    await remove();
    throw error;
  }
  // Nobody waits for it: it takes a disk as long as the rest. What stays is removed with the data that were tried.
  remove().catch(() => undefined);
};

const copyMember = async (from: string, to: string): Promise<void> => {
  await cp(join(from, 'snap'), join(to, 'snap'), { recursive: true, mode: constants.COPYFILE_FICLONE });
  await mkdir(join(to, 'wal'), { mode: 0o700 });
  for (const file of await readdir(join(from, 'wal')))
    await copyWritten(join(from, 'wal', file), join(to, 'wal', file));
};

const BLOCK_BYTES = 1024 * 1024;

/** etcd lays out 64 MB of a log before it writes to it. What is still empty is as long in the copy, and takes no room. */
const copyWritten = async (from: string, to: string): Promise<void> => {
  const source = await open(from, 'r');
  const target = await open(to, 'wx', 0o600);
  try {
    const block = Buffer.alloc(BLOCK_BYTES);
    const empty = Buffer.alloc(BLOCK_BYTES);
    for (let at = 0; ; at += BLOCK_BYTES) {
      const { bytesRead } = await source.read(block, 0, BLOCK_BYTES, at);
      if (bytesRead === 0 || block.subarray(0, bytesRead).equals(empty.subarray(0, bytesRead))) break;
      await target.write(block, 0, bytesRead, at);
    }
    await target.truncate((await source.stat()).size);
  } finally {
    await source.close();
    await target.close();
  }
};

const privateArguments = ({ name, dataDir, forceNewCluster, isThrownAway }: PrivateEtcdOptions): string[] => [
  `--name=${name}`,
  `--data-dir=${dataDir}`,
  `--listen-client-urls=unix://${CLIENT_SOCKET}`,
  `--advertise-client-urls=unix://${CLIENT_SOCKET}`,
  `--listen-peer-urls=unix://${PEER_SOCKET}`,
  // The data know their members; nobody is ever dialled.
  `--initial-advertise-peer-urls=unix://${PEER_SOCKET}`,
  `--initial-cluster=${name}=unix://${PEER_SOCKET}`,
  ...(forceNewCluster ? ['--force-new-cluster=true'] : []),
  ...(isThrownAway ? ['--unsafe-no-fsync=true'] : []),
  '--enable-grpc-gateway=false',
  // Alone it elects itself, after that time: the shorter, the sooner it answers.
  '--heartbeat-interval=10',
  '--election-timeout=50',
  // The largest that etcd takes: what was stored under any quota can be read.
  '--quota-backend-bytes=8589934592',
  '--logger=zap',
  '--log-outputs=stderr',
  '--log-level=warn',
];

const socketDirectory = (directory: string): Promise<string> | string =>
  Buffer.byteLength(join(directory, CLIENT_SOCKET)) <= SOCKET_PATH_MAX
    ? directory
    : mkdtemp(join(tmpdir(), 'quorate-'));
