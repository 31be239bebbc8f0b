/**
 * Gives a restic process access to a locked repository through a REST server on loopback.
 *
 * restic therefore needs no credentials for the destination, loses its access when this process dies, and cannot change
 * the repository after the lock was lost. Quorate holds the real lock, so restic's own locks are kept in memory.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { randomHex } from '@quorate/kit/ids';
import type { Backend } from './backend';
import { computeId } from './crypto';
import type { Lock } from './lock';
import { createRestHandler, type Permission } from './rest-server';

export type Gateway = {
  /** The repository's location for restic. It contains a secret, so it must not be passed as an argument. */
  readonly url: string;
  /** Aborts with the first error of the backend or the lock. restic itself would retry for up to 15 minutes. */
  readonly signal: AbortSignal;
  /** Replaces the gateway's URL in restic's output with the real location. */
  readonly redact: (output: string) => string;
  readonly close: () => void;
};

/** Starts the server. The caller must close it before releasing the lock. */
export const startGateway = async (backend: Backend, lock: Lock, permission: Permission): Promise<Gateway> => {
  const controller = new AbortController();
  const signal = AbortSignal.any([lock.signal, controller.signal]);
  const secret = randomHex(32);
  const expectedHash = computeId(Buffer.from(`Basic ${btoa(`quorate:${secret}`)}`));
  const onError = (error: unknown): void => controller.abort(error);
  const handle = createRestHandler({ backend: underLock(backend, lock), permission, signal, onError });
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    // Comparing hashes keeps the response time independent of the secret.
    if (computeId(Buffer.from(request.headers.authorization ?? '')) === expectedHash) handle(request, response);
    else response.writeHead(401, { connection: 'close' }).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return {
    url: `rest:http://quorate:${secret}@127.0.0.1:${port}/`,
    signal,
    redact: (output) => output.replace(new RegExp(`(rest:)?http://\\S*:${port}`, 'g'), () => backend.location),
    close: () => {
      controller.abort();
      server.close();
      server.closeAllConnections();
    },
  };
};

const underLock = (backend: Backend, lock: Lock): Backend => {
  const resticLocks = new Map<string, Buffer>();
  return {
    location: backend.location,
    load: async (file, signal, range) =>
      file.type === 'locks' ? (resticLocks.get(file.name) ?? null) : backend.load(file, signal, range),
    list: async (type, signal) =>
      type === 'locks'
        ? [...resticLocks].map(([name, content]) => ({ name, size: content.length }))
        : backend.list(type, signal),
    save: async (file, content, signal) => {
      if (file.type === 'locks') return void resticLocks.set(file.name, content);
      await lock.verify();
      await backend.save(file, content, signal);
    },
    remove: async (file, signal) => {
      if (file.type === 'locks') return void resticLocks.delete(file.name);
      await lock.verify();
      await backend.remove(file, signal);
    },
  };
};
