/**
 * Each replica hands on the program that it runs, so that a new host needs nothing but curl and tar. Open to everybody who reaches the listener: none of it is
 * secret. What a host fetches is worth trusting because it compares the CA with the SHA-256 that came with the invitation first.
 */
import { existsSync } from 'node:fs';
import path from 'node:path';
import type { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { INSTALL_PATHS } from '@quorate/core/join/invitation';
import { UPGRADES_DIR } from '@quorate/host/own-program';
import { clientNetworkOf } from '@quorate/kit/client-network';
import { execStream } from '@quorate/kit/exec-stream';
import type { FastifyInstance, FastifyReply } from 'fastify';

/** At once: each reads up to 170 MB, as fast as this process can send. */
const DOWNLOADS_MAX = 8;
/** With all taken, one that goes on for longer ends for whoever comes. */
const GIVES_WAY_MS = 60_000;
/** Whoever reads more slowly costs next to nothing, and takes no place from others. What the system takes ahead of a reader counts for nothing. */
const SLOW = { bytesPerSecond: 1024 * 1024, aheadBytes: 8 * 1024 * 1024, afterMs: 1_000 };
/** Slow ones among them. */
const ALL_MAX = 64;
/** Of one address. */
const SHARE = 2;
/** What `npm run package` leaves beside the program, and a checkout does not have. */
const MARK = 'install.sh';
/** Node.js and etcd that came with it, where the system had none. */
const runtimeOf = (programDir: string): string =>
  path.resolve(programDir, isUpgrade(programDir) ? '../..' : '..', 'quorate-runtime');
const isUpgrade = (programDir: string): boolean => path.resolve(programDir, '..') === UPGRADES_DIR;

export type InstallDeps = {
  /** That of the certificate which this listener shows. */
  readonly caPem: () => string;
  /** Where the program of this process lies. */
  readonly programDir: string;
};

type Download = {
  readonly source: string;
  readonly sinceMs: number;
  readonly stream: Readable;
  readonly sentBytes: () => number;
};

const isSlow = ({ sinceMs, sentBytes }: Download): boolean => {
  const tookMs = performance.now() - sinceMs;
  return tookMs >= SLOW.afterMs && sentBytes() < SLOW.aheadBytes + (SLOW.bytesPerSecond * tookMs) / 1_000;
};

const FOR_ANYONE = { config: { asks: 'anyone' } } as const;

/** Whether there is something to hand on. */
export const canHandOn = (programDir: string): boolean => existsSync(path.join(programDir, MARK));

export const addInstallRoutes = (fastify: FastifyInstance, { caPem, programDir }: InstallDeps): void => {
  const downloads = new Set<Download>();
  const requirePlace = (source: string): void => {
    const busy = (message: string) => new AppError('RATE_LIMITED', { message, data: { retryAfterSeconds: 5 } });
    if ([...downloads].filter((one) => one.source === source).length >= SHARE)
      throw busy('too many concurrent package downloads from this IP address');
    const fast = [...downloads].filter((one) => !isSlow(one));
    if (fast.length < DOWNLOADS_MAX && downloads.size < ALL_MAX) return;
    const [oldest] = fast.length < DOWNLOADS_MAX ? downloads : fast;
    if (oldest === undefined || performance.now() - oldest.sinceMs < GIVES_WAY_MS)
      throw busy('too many concurrent package downloads');
    downloads.delete(oldest);
    oldest.stream.destroy();
  };
  const tar = (reply: FastifyReply, args: readonly string[]): FastifyReply => {
    const source = clientNetworkOf(reply.request.ip);
    requirePlace(source);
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
    if (!canHandOn(programDir))
      throw nothing(
        'this replica cannot provide an installation package because the replica itself was not installed from a package',
      );
    return tar(reply, ['-C', programDir, '--transform=s,^\\.,quorate,', '.']);
  });
  fastify.get(INSTALL_PATHS.runtime, FOR_ANYONE, (_request, reply) => {
    const runtimeDir = runtimeOf(programDir);
    if (!existsSync(runtimeDir))
      throw nothing("this replica has no runtime package because it uses the system's Node.js and etcd");
    return tar(reply, ['-C', runtimeDir, '.']);
  });
};

const nothing = (message: string): AppError =>
  new AppError('NOT_FOUND', { message, hint: 'Build the packages with "npm run package" and install them.' });
