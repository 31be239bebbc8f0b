/** Runs the program `rbd` and the requests of the RADOS client for one pool, and converts failures to clear errors. */

import { constants } from 'node:os';
import { basename, dirname } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { advice, step, type Wording } from '@quorate/core/steps/advice';
import { STORAGE_WAIT } from '@quorate/core/vms/transient-error';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { CONNECT_TIMEOUT_SECONDS, NO_RESPONSE, type RadosRequest } from '@quorate/host/rados/client';
import { type ExecOptions, type ExecResult, exec } from '@quorate/kit/exec';
import { toJsonPath } from '@quorate/qemu/disk-location';
import { toToolError } from '@quorate/qemu/disk-tool';
import { RESTORING_PREFIX, toRestoringName } from '@quorate/qemu/restore-map';
import * as z from 'zod';
import type { CephLogin } from './connections';

/** With `allowsMissing`, a command on an image that does not exist succeeds with empty output. */
type RunOptions = Pick<ExecOptions, 'signal' | 'timeoutMs'> & { readonly allowsMissing?: boolean };
/** `errno` is undefined if the program has reported none. */
type Failure = { readonly errno: number | undefined; readonly output: string };
type FinalFailure = {
  readonly errnos?: readonly number[];
  readonly output: RegExp;
  readonly reason: string;
  readonly hint: Wording;
};

const COMMAND_TIMEOUT_MS = 30_000;
const MAX_OUTPUT_BYTES = 64 * 2 ** 20;
const CEPHX_KEY = /[A-Za-z0-9+/]{38,}=*/g;
const KEY_REJECTED = 'Ceph rejected the user or its key';
const POOL_MISSING = /error opening pool|namespace .* does not exist/;
const HINTS = {
  install: 'Install the Ceph client on the host, for example with "apt install ceph-common qemu-block-extra".',
  network: advice`Check that the host can reach the monitors and the OSDs. Run ${step('show-storage')} for replicated storage, or "ceph status" for your own Ceph cluster.`,
  key: advice`Check the user and its key with "ceph auth get". To change them, use ${step('edit-pool')}.`,
  upgrade: "Upgrade the host's Ceph packages, including librbd1 and librados2, to the release of the Ceph cluster.",
  pool: 'Create it with "ceph osd pool create" and "rbd pool init", or with "rbd namespace create".',
  permissions: `Give the user the capabilities mon 'profile rbd' and osd 'profile rbd pool=POOL' with "ceph auth caps".`,
};
const { EACCES, EDQUOT, ENOENT, ENOSPC, EPERM, ETIMEDOUT } = constants.errno;
/**
 * The failures that a retry cannot fix. Ceph prints the same words, such as "error opening pool", after a timeout, so
 * only the failures of this host's own client need no error number. The first match applies.
 */
const FINAL_FAILURES: readonly FinalFailure[] = [
  { output: /No module named/, reason: "Ceph's Python modules are not installed on this host", hint: HINTS.install },
  {
    // A key starts with its type, and type 2 (aes256k) is "Ag" in base64.
    output: /failed to decode key '?Ag/,
    reason: "this host's Ceph client is too old for keys of the type aes256k",
    hint: HINTS.upgrade,
  },
  { output: /failed to decode key/, reason: KEY_REJECTED, hint: HINTS.key },
  { errnos: [EACCES, EPERM], output: /handle_auth_bad_method/, reason: KEY_REJECTED, hint: HINTS.key },
  {
    // A rejected client keeps trying until its timeout. One outdated monitor can also reject a key, but then another
    // monitor accepts the login.
    errnos: [ETIMEDOUT],
    output: /handle_auth_bad_method.*(couldn't connect|error connecting)/s,
    reason: KEY_REJECTED,
    hint: HINTS.key,
  },
  { errnos: [ENOENT], output: POOL_MISSING, reason: 'the Ceph pool or namespace does not exist', hint: HINTS.pool },
  {
    errnos: [EACCES, EPERM],
    output: /^/,
    reason: 'the Ceph user lacks a required permission',
    hint: HINTS.permissions,
  },
];

const ObjectSchema = z.object({ version: z.string(), text: z.string() });
const NamesSchema = z.array(z.string());

/** Returns a volume's name in Ceph. RBD reserves "@" for snapshots, and no image is in qcow2 format. */
export const toImageName = (volume: string): string => volume.replaceAll('@', '=').replace(/\.qcow2$/, '.rbd');
/** The inverse of `toImageName`. The image of an unfinished restore counts as the volume that it will become. */
export const toVolumeName = (image: string): string =>
  image
    .replace(RESTORING_PREFIX, '')
    .replaceAll('=', '@')
    .replace(/\.rbd$/, '.qcow2');

/** A client stays connected while a restore renames its image, so the earlier name comes first. */
const toImageNames = (volume: string): string[] => [toRestoringName(volume), volume].map(toImageName);

/**
 * Creates a `POOL_UNUSABLE` error. Jobs retry while Ceph is unavailable, because Ceph can start later than
 * Quorate after a power failure.
 */
export const unusableError = (pool: PoolLocation, reason: string, hint: Wording): AppError =>
  new AppError('POOL_UNUSABLE', {
    message: `cannot use storage pool ${pool.name}: ${reason}`,
    hint,
    data: hint === HINTS.network ? STORAGE_WAIT : { isFinal: true },
  });

/** Converts a failure to `POOL_FULL` or `POOL_UNUSABLE`. The error is final only if its number shows that. */
export const toCephError = (pool: PoolLocation, { errno, output }: Failure): AppError => {
  if (errno === ENOSPC || errno === EDQUOT)
    return new AppError('POOL_FULL', { message: `storage pool ${pool.name} is full` });
  const final = FINAL_FAILURES.find(
    (known) => (known.errnos?.some((candidate) => candidate === errno) ?? true) && known.output.test(output),
  );
  if (final !== undefined) return unusableError(pool, final.reason, final.hint);
  if (errno === ETIMEDOUT)
    return unusableError(pool, `no Ceph monitor responded within ${CONNECT_TIMEOUT_SECONDS} s`, HINTS.network);
  // Ceph's messages can quote the key.
  const reason = output.replace(CEPHX_KEY, '[redacted]').trim().replace(/\s+/g, ' ').slice(-400);
  return unusableError(pool, reason || 'a Ceph command failed', HINTS.network);
};

/** `rbd` exits with the error number. The status 1 is EPERM only if it says so, because it is also its general failure. */
const toRbdFailure = ({ code, stderr }: ExecResult): Failure => ({
  errno: code === null || (code === EPERM && !stderr.includes(`(${EPERM}) `)) ? undefined : code,
  output: stderr,
});

/** Ceph's Python modules start a message with "[errno 2]". */
const toPythonFailure = (output: string): Failure => {
  const errno = /\[errno -?(\d+)]/i.exec(output)?.[1];
  return { errno: errno === undefined ? undefined : Number(errno), output };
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
        throw unusableError(pool, `${program} is not installed on this host`, HINTS.install);
      throw isAppError(error, 'TIMEOUT') ? unusableError(pool, NO_RESPONSE, HINTS.network) : error;
    });
  const rbd = async (args: readonly string[], options: RunOptions = {}): Promise<string> => {
    const { conf, user } = getLogin();
    const result = await start('rbd', ['--conf', conf, '--id', user, ...args], options);
    if (result.code === 0) return result.stdout;
    const isMissing = result.code === ENOENT && !POOL_MISSING.test(result.stderr);
    if (isMissing && options.allowsMissing === true) return '';
    throw toCephError(pool, toRbdFailure(result));
  };
  const send = async (request: RadosRequest, timeoutMs = COMMAND_TIMEOUT_MS): Promise<unknown> => {
    const { result, error } = await getLogin().client.send({ ...request, path: `${pool.path}` }, timeoutMs);
    if (error !== undefined) throw toCephError(pool, toPythonFailure(error));
    return result;
  };
  const toSpec = (name: string): string => `${pool.path}/${toImageName(name)}`;
  const getPath = (name: string): string => {
    const { conf, user } = getLogin();
    const image = toImageName(name);
    return toJsonPath({ driver: 'rbd', pool: cephPool, ...(namespace && { namespace }), conf, user, image });
  };
  return {
    rbd,
    /** Returns a volume's name as `rbd` takes it. */
    toSpec,
    /** Returns a volume's name as QEMU takes it. */
    getPath,
    pool,
    /** The name of the pool in Ceph, without the namespace. */
    cephPool,
    /** Sends a command to the monitors, and parses its output. A final word `detail` is passed as that argument. */
    query: async <S extends z.ZodType>(words: readonly string[], schema: S): Promise<z.output<S>> => {
      const prefix = words.filter((word) => word !== 'detail').join(' ');
      const command = { prefix, ...(words.includes('detail') && { detail: 'detail' }) };
      return schema.parse(await send({ op: 'command', command }));
    },
    /** Returns the names of the pool's images in Ceph. */
    listImages: async (): Promise<string[]> => NamesSchema.parse(await send({ op: 'list_images' })),
    /**
     * Logs in again and reads from the pool, because an open connection outlives a revoked key. Only a failure starts a
     * process, whose output gives the reason.
     */
    requireLogin: async (): Promise<void> => {
      if ((await send({ op: 'test_login' })) !== true) await rbd(['ls', `${pool.path}`]);
    },
    /** A missing object has the version "0". */
    readObject: async (name: string, timeoutMs?: number) =>
      ObjectSchema.parse(await send({ op: 'read', name }, timeoutMs)),
    /** Replaces an object if it has this version, and otherwise returns false. */
    writeObject: async (name: string, version: string, text: string): Promise<boolean> =>
      (await send({ op: 'write', name, version, text })) === true,
    removeObject: (name: string) => send({ op: 'remove', name }),
    /** Returns the keys of an object's omap that start with `prefix`. */
    listKeys: async (name: string, prefix: string): Promise<string[]> =>
      NamesSchema.parse(await send({ op: 'list_keys', name, key: prefix })),
    addKey: (name: string, key: string) => send({ op: 'add_key', name, key }),
    removeKey: (name: string, key: string) => send({ op: 'remove_key', name, key }),
    /** Returns the addresses of the clients that have a volume open. Ceph drops a silent client after 30 seconds. */
    listWatchers: async (name: string): Promise<string[]> => {
      const addresses: string[] = [];
      for (const image of toImageNames(name))
        addresses.push(...NamesSchema.parse(await send({ op: 'list_watchers', name: image })));
      return [...new Set(addresses)];
    },
    /** Makes Ceph reject every request of one client. */
    blocklist: async (address: string, seconds: number): Promise<void> => {
      // An address without a nonce would match all clients on that host.
      if (!/^[\w.:[\]]+\/[1-9]\d*$/.test(address))
        throw unusableError(pool, `${address} is not the address of a Ceph client`, HINTS.network);
      await send({ op: 'blocklist', address, seconds });
    },
    /** Releases a volume's exclusive lock if this client has it. The client must be blocklisted. */
    breakLock: async (name: string, address: string): Promise<void> => {
      for (const image of toImageNames(name)) await send({ op: 'break_lock', name: image, address });
    },
    /** Writes the first `sizeBytes` bytes of a file to the start of a volume, with a single request. */
    writeOnce: async (name: string, file: string, sizeBytes: number): Promise<void> => {
      const args = ['-f', 'raw', '-t', 'none', '-c', `write -q -s ${basename(file)} 0 ${sizeBytes}`, getPath(name)];
      // The write waits for up to 30 seconds if a dead client holds the image's lock.
      const result = await start('qemu-io', args, { cwd: dirname(file), timeoutMs: 2 * COMMAND_TIMEOUT_MS });
      if (result.code !== 0) throw toToolError({ ...result, stderr: result.stderr + result.stdout });
    },
    /** Throws unless QEMU has its RBD driver. Without options, an installed driver reports a missing parameter. */
    requireQemuDriver: async (): Promise<void> => {
      const { stderr } = await start('qemu-img', ['info', '--image-opts', 'driver=rbd'], {});
      if (/Unknown driver/.test(stderr))
        throw unusableError(pool, "QEMU's RBD driver is not installed on this host", HINTS.install);
    },
  };
};
export type CephTools = ReturnType<typeof createCephTools>;
