/** Runs the programs `rbd`, `rados` and `ceph` for one pool, and converts their failures to clear errors. */
import { constants } from 'node:os';
import { basename, dirname } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { type ExecOptions, exec } from '@quorate/kit/exec';
import { toJsonPath } from '@quorate/qemu/disk-location';
import { z } from 'zod';
import { type CephLogin, CONNECT_TIMEOUT_SECONDS } from './connections';

/** With `allowsMissing`, a command on an image or object that does not exist succeeds with empty output. */
type RunOptions = Pick<ExecOptions, 'signal' | 'timeoutMs'> & { readonly allowsMissing?: boolean };

const COMMAND_TIMEOUT_MS = 30_000;
const MAX_OUTPUT_BYTES = 64 * 2 ** 20;
const CEPHX_KEY = /[A-Za-z0-9+/]{38,}=*/g;
const HINTS = {
  install: 'Install the Ceph client on the node, for example with "apt install ceph-common qemu-block-extra".',
  network:
    'Check that the node can reach the monitors and the OSDs. Run "quorate storage status" for replicated storage, or "ceph status" for your own Ceph cluster.',
  key: 'Check the user and its key with "ceph auth get". To change them, use "quorate pool set".',
  upgrade: "Upgrade the node's Ceph packages, including librbd1 and librados2, to the release of the Ceph cluster.",
  pool: 'Create it with "ceph osd pool create" and "rbd pool init", or with "rbd namespace create".',
  permissions: `Give the user the capabilities mon 'profile rbd' and osd 'profile rbd pool=POOL' with "ceph auth caps".`,
};
/** The first match applies. A client whose key is rejected keeps retrying, so it also reports a timeout. */
const KNOWN_FAILURES = [
  // A key starts with its type, and type 2 (aes256k) is "Ag" in base64.
  [/failed to decode key '?Ag/, "this node's Ceph client is too old for keys of the type aes256k", HINTS.upgrade],
  [/handle_auth_bad_method|failed to decode key/, 'Ceph rejected the user or its key', HINTS.key],
  [/error opening pool|namespace .* does not exist/, 'the Ceph pool or namespace does not exist', HINTS.pool],
  [/not permitted|access denied|permission denied/i, 'the Ceph user lacks a required permission', HINTS.permissions],
  [
    /timed out|failed to fetch mon config|couldn't connect|error connecting/i,
    `no Ceph monitor responded within ${CONNECT_TIMEOUT_SECONDS} s`,
    HINTS.network,
  ],
] as const;

const StatusSchema = z.object({ watchers: z.array(z.object({ address: z.string() })) });

/** Returns a volume's name in Ceph. RBD reserves "@" for snapshots, and no image is in qcow2 format. */
export const toImageName = (volume: string): string => volume.replaceAll('@', '=').replace(/\.qcow2$/, '.rbd');
/** The inverse of `toImageName`. */
export const toVolumeName = (image: string): string => image.replaceAll('=', '@').replace(/\.rbd$/, '.qcow2');

/**
 * Creates a `POOL_UNUSABLE` error. Jobs retry while Ceph is unavailable, because Ceph can start later than
 * Quorate after a power failure.
 */
export const unusableError = (pool: PoolLocation, reason: string, hint: string): AppError =>
  new AppError('POOL_UNUSABLE', {
    message: `cannot use storage pool ${pool.name}: ${reason}`,
    hint,
    data: { isFinal: hint !== HINTS.network },
  });

const toCephError = (pool: PoolLocation, stderr: string): AppError => {
  if (/No space left|quota exceeded/i.test(stderr))
    return new AppError('POOL_FULL', { message: `storage pool ${pool.name} is full` });
  const known = KNOWN_FAILURES.find(([pattern]) => pattern.test(stderr));
  if (known !== undefined) return unusableError(pool, known[1], known[2]);
  // Ceph's messages can quote the key.
  const output = stderr.replace(CEPHX_KEY, '[redacted]').trim().replace(/\s+/g, ' ').slice(-400);
  return unusableError(pool, output || 'a Ceph command failed', HINTS.network);
};

/** Creates the tools. Their methods take the names of volumes, and throw `POOL_UNUSABLE` or `POOL_FULL`. */
export const createCephTools = (pool: PoolLocation, searchPath: string, getLogin: () => CephLogin) => {
  const [cephPool = '', namespace] = (pool.path ?? '').split('/');
  const start = (program: string, args: readonly string[], options: ExecOptions) =>
    exec(program, args, {
      timeoutMs: COMMAND_TIMEOUT_MS,
      maxBytes: MAX_OUTPUT_BYTES,
      env: { PATH: searchPath },
      ...options,
    }).catch((error: unknown) => {
      options.signal?.throwIfAborted();
      if (isAppError(error, 'UNSUPPORTED'))
        throw unusableError(pool, `${program} is not installed on this node`, HINTS.install);
      throw isAppError(error, 'TIMEOUT') ? unusableError(pool, 'Ceph did not respond in time', HINTS.network) : error;
    });
  const run = async (program: string, args: readonly string[], options: RunOptions = {}): Promise<string> => {
    const { conf, user } = getLogin();
    const { code, stdout, stderr } = await start(program, ['--conf', conf, '--id', user, ...args], options);
    if (code === 0) return stdout;
    const isMissing =
      stderr.includes(`(${constants.errno.ENOENT}) No such file`) &&
      !KNOWN_FAILURES.some(([pattern]) => pattern.test(stderr));
    if (isMissing && options.allowsMissing === true) return '';
    throw toCephError(pool, stderr);
  };
  const rbd = (args: readonly string[], options?: RunOptions) => run('rbd', args, options);
  const toSpec = (name: string): string => `${pool.path}/${toImageName(name)}`;
  const getPath = (name: string): string =>
    toJsonPath({
      driver: 'rbd',
      pool: cephPool,
      ...(namespace && { namespace }),
      ...getLogin(),
      image: toImageName(name),
    });
  return {
    rbd,
    /** Returns a volume's name as `rbd` takes it. */
    toSpec,
    /** Returns a volume's name as QEMU takes it. */
    getPath,
    rados: (args: readonly string[], options?: RunOptions) =>
      run('rados', ['--pool', cephPool, ...(namespace ? ['--namespace', namespace] : []), ...args], options),
    readFsid: async (): Promise<string> => (await run('ceph', ['fsid'])).trim(),
    pool,
    /** The name of the pool in Ceph, without the namespace. */
    cephPool,
    /** Runs a `ceph` command, and parses its JSON output. */
    query: async <S extends z.ZodType>(args: readonly string[], schema: S): Promise<z.output<S>> =>
      schema.parse(JSON.parse(await run('ceph', [...args, '--format=json']))),
    /** Returns the addresses of the clients that have a volume open. Ceph drops a silent client after 30 seconds. */
    listWatchers: async (name: string): Promise<string[]> => {
      const output = await rbd(['status', '--format=json', toSpec(name)], { allowsMissing: true });
      return output === '' ? [] : StatusSchema.parse(JSON.parse(output)).watchers.map(({ address }) => address);
    },
    /** Makes Ceph reject every request of one client. */
    blocklist: async (address: string, seconds: number): Promise<void> => {
      // An address without a nonce would match all clients on that host.
      if (!/^[\w.:[\]]+\/[1-9]\d*$/.test(address))
        throw unusableError(pool, `${address} is not the address of a Ceph client`, HINTS.network);
      await run('ceph', ['osd', 'blocklist', 'add', address, String(seconds)]);
    },
    /** Writes the first `sizeBytes` bytes of a file to the start of a volume, with a single request. */
    writeOnce: async (name: string, file: string, sizeBytes: number): Promise<void> => {
      const args = ['-f', 'raw', '-t', 'none', '-c', `write -q -s ${basename(file)} 0 ${sizeBytes}`, getPath(name)];
      // The write waits for up to 30 seconds if a dead client holds the image's lock.
      const result = await start('qemu-io', args, { cwd: dirname(file), timeoutMs: 2 * COMMAND_TIMEOUT_MS });
      if (result.code !== 0) throw toCephError(pool, result.stderr + result.stdout);
    },
    /** Throws unless QEMU has its RBD driver. Without options, an installed driver reports a missing parameter. */
    requireQemuDriver: async (): Promise<void> => {
      const { stderr } = await start('qemu-img', ['info', '--image-opts', 'driver=rbd'], {});
      if (/Unknown driver/.test(stderr))
        throw unusableError(pool, "QEMU's RBD driver is not installed on this node", HINTS.install);
    },
  };
};
export type CephTools = ReturnType<typeof createCephTools>;
