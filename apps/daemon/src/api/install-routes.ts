/**
 * Serves the release that this replica runs on the replica listener, so that a new host needs only curl and tar to
 * install Quorate. The routes need no authentication, because the files are not secret. A host can trust the download
 * because it first verifies the CA against the SHA-256 hash in its invitation.
 */
import { existsSync } from 'node:fs';
import path from 'node:path';
import type { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { INSTALL_PATHS } from '@quorate/core/join/invitation';
import { toClientNetworkKey } from '@quorate/kit/client-network';
import { execStream } from '@quorate/kit/exec-stream';
import type { FastifyInstance, FastifyReply } from 'fastify';

/** The maximum number of concurrent full-speed downloads. Each reads up to 170 MB as fast as this process can send. */
const MAX_FAST_DOWNLOADS = 8;
/** When all slots are taken, a download that is older than this is aborted in favor of a new one. */
const PREEMPT_AFTER_MS = 60_000;
/**
 * The definition of a slow download, which costs almost nothing and does not count toward `MAX_FAST_DOWNLOADS`.
 * `aheadBytes` discounts the data that the kernel buffers before the client reads it.
 */
const SLOW = { bytesPerSecond: 1024 * 1024, aheadBytes: 8 * 1024 * 1024, afterMs: 1_000 };
/** The maximum number of concurrent downloads, including slow ones. */
const MAX_DOWNLOADS = 64;
const MAX_DOWNLOADS_PER_ADDRESS = 2;
/** A file that `npm run package` adds to a release. A source checkout does not have it. */
const PACKAGE_MARKER_FILE = 'install.sh';
/** Returns the directory of the bundled Node.js and etcd. It exists only if the host did not have its own. */
const getRuntimeDir = (programDir: string): string => path.resolve(programDir, '..', 'quorate-runtime');

export type InstallDeps = {
  /** Returns the CA that issued this listener's certificate. */
  readonly caPem: () => string;
  /** The directory of the running release. */
  readonly programDir: string;
};

type Download = {
  readonly source: string;
  readonly sinceMs: number;
  readonly stream: Readable;
  readonly sentBytes: () => number;
};

const isSlow = ({ sinceMs, sentBytes }: Download): boolean => {
  const elapsedMs = performance.now() - sinceMs;
  return elapsedMs >= SLOW.afterMs && sentBytes() < SLOW.aheadBytes + (SLOW.bytesPerSecond * elapsedMs) / 1_000;
};

const FOR_ANYONE = { config: { accessRule: 'anyone' } } as const;

/** Returns true if the daemon runs from a packaged release, which it can serve to new hosts. */
export const canServePackage = (programDir: string): boolean => existsSync(path.join(programDir, PACKAGE_MARKER_FILE));

/** Registers the routes that serve the CA certificate, the release and the bundled runtime. */
export const addInstallRoutes = (fastify: FastifyInstance, { caPem, programDir }: InstallDeps): void => {
  const downloads = new Set<Download>();
  const ensureDownloadSlot = (source: string): void => {
    const rateLimitedError = (message: string) =>
      new AppError('RATE_LIMITED', { message, data: { retryAfterSeconds: 5 } });
    if ([...downloads].filter((download) => download.source === source).length >= MAX_DOWNLOADS_PER_ADDRESS)
      throw rateLimitedError('too many concurrent package downloads from this IP address');
    const fast = [...downloads].filter((download) => !isSlow(download));
    if (fast.length < MAX_FAST_DOWNLOADS && downloads.size < MAX_DOWNLOADS) return;
    const [oldest] = fast.length < MAX_FAST_DOWNLOADS ? downloads : fast;
    if (oldest === undefined || performance.now() - oldest.sinceMs < PREEMPT_AFTER_MS)
      throw rateLimitedError('too many concurrent package downloads');
    downloads.delete(oldest);
    oldest.stream.destroy();
  };
  const sendTar = (reply: FastifyReply, args: readonly string[]): FastifyReply => {
    const source = toClientNetworkKey(reply.request.ip);
    ensureDownloadSlot(source);
    const stream = execStream('tar', ['--owner=0', '--group=0', '-c', ...args]);
    const { socket } = reply.request;
    const before = socket.bytesWritten;
    const download = { source, sinceMs: performance.now(), stream, sentBytes: () => socket.bytesWritten - before };
    downloads.add(download);
    stream.once('close', () => downloads.delete(download));
    return reply.type('application/x-tar').send(stream);
  };
  fastify.get(INSTALL_PATHS.ca, FOR_ANYONE, (_request, reply) => reply.type('application/x-pem-file').send(caPem()));
  fastify.get(INSTALL_PATHS.program, FOR_ANYONE, (_request, reply) => {
    if (!canServePackage(programDir))
      throw noPackageError(
        'this replica cannot provide an installation package because the replica itself was not installed from a package',
      );
    return sendTar(reply, ['-C', programDir, '--transform=s,^\\.,quorate,', '.']);
  });
  fastify.get(INSTALL_PATHS.runtime, FOR_ANYONE, (_request, reply) => {
    const runtimeDir = getRuntimeDir(programDir);
    if (!existsSync(runtimeDir))
      throw noPackageError("this replica has no runtime package because it uses the system's Node.js and etcd");
    return sendTar(reply, ['-C', runtimeDir, '.']);
  });
};

const noPackageError = (message: string): AppError =>
  new AppError('NOT_FOUND', { message, hint: 'Build the packages with "npm run package" and install them.' });
