/**
 * One host's access to one repository for one job. All connections of a grant share its lock files and its memory
 * budget. The client may be hostile, so every rule is enforced here or in `rest-server.ts`.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { type Backend, MAX_FILE_BYTES } from './backend';
import { openRestConnection, type Permission } from './rest-server';

export type Grant = {
  /** Returns the client's end of a new HTTP connection. */
  readonly connect: () => Duplex;
  /** Closes all connections. */
  readonly revoke: () => void;
  /** Removes the locks that the client has left. Never throws. */
  readonly removeLocks: () => Promise<void>;
};

/** A holder adds a file with each refresh, and cannot remove the earlier files during an outage. */
const LOCK_LIMITS = { files: 1_000, bytes: 4_096 };
const MIN_REQUEST_BYTES = 2 ** 20;
/** The size of the files in memory. Small requests, such as the refresh of a lock, can pass the largest file. */
const MEMORY_BUDGET_BYTES = MAX_FILE_BYTES + 64 * 2 ** 20;
const CLEANUP_TIMEOUT_MS = 5_000;

/** Creates a grant. Unless the permission is `admin`, the client can remove only the locks that it has written. */
export const createGrant = (backend: Backend, permission: Exclude<Permission, 'full'>): Grant => {
  const ownLocks = new Set<string>();
  const connections = new Set<Duplex>();
  const served = permission === 'admin' ? backend : withOwnLocksOnly(backend, ownLocks);
  const admit = createMemoryBudget();
  return {
    connect: () => {
      const connection = openRestConnection(served, permission, admit);
      connections.add(connection);
      return connection.once('close', () => connections.delete(connection));
    },
    revoke: () => {
      for (const connection of connections) connection.destroy();
    },
    removeLocks: async () => {
      const signal = AbortSignal.timeout(CLEANUP_TIMEOUT_MS);
      // A lock that cannot be removed becomes stale.
      for (const name of ownLocks) await backend.remove({ type: 'locks', name }, signal).catch(() => undefined);
    },
  };
};

const withOwnLocksOnly = (backend: Backend, ownLocks: Set<string>): Backend => {
  const isForeign = async (name: string, signal: AbortSignal): Promise<boolean> =>
    !ownLocks.has(name) && (await backend.load({ type: 'locks', name }, signal)) !== null;
  return {
    ...backend,
    save: async (file, content, signal) => {
      if (file.type === 'locks') {
        if (content.length > LOCK_LIMITS.bytes || ownLocks.size >= LOCK_LIMITS.files)
          throw new AppError('FORBIDDEN', { message: 'the lock files of this job are too large or too many' });
        // A client repeats a write whose response was lost with its previous grant. The name is the content's hash, so
        // nothing needs to be written. The client must not become the owner, because any client can copy a lock.
        if (await isForeign(file.name, signal)) return;
        ownLocks.add(file.name);
      }
      await backend.save(file, content, signal);
    },
    remove: async (file, signal) => {
      if (await isForeign(file.name, signal))
        throw new AppError('FORBIDDEN', { message: `lock ${file.name.slice(0, 8)} belongs to another process` });
      if (!ownLocks.has(file.name)) return;
      await backend.remove(file, signal);
      ownLocks.delete(file.name);
    },
  };
};

/** Returns the most that a request can make the server hold in memory. */
const estimateBytes = ({ method, url = '', headers }: IncomingMessage): number => {
  if (method === 'POST') return Number(headers['content-length'] ?? MAX_FILE_BYTES);
  if (method === 'DELETE' || !/^\/(data|index|snapshots)\/./.test(url)) return 0;
  const [, first, last] = /^bytes=(\d{1,15})-(\d{1,15})$/.exec(headers.range ?? '') ?? [];
  return last === undefined ? MAX_FILE_BYTES : Number(last) - Number(first) + 1;
};

/** Returns a function that waits until a request fits into the budget. It never resolves for an abandoned request. */
const createMemoryBudget = () => {
  const waiting = new Set<() => void>();
  let usedBytes = 0;
  return (request: IncomingMessage, response: ServerResponse): Promise<void> =>
    new Promise((resolve) => {
      const bytes = Math.min(MAX_FILE_BYTES, Math.max(MIN_REQUEST_BYTES, estimateBytes(request)));
      const tryToStart = (): void => {
        if (usedBytes + bytes > MEMORY_BUDGET_BYTES) return;
        usedBytes += bytes;
        waiting.delete(tryToStart);
        resolve();
      };
      response.once('close', () => {
        if (waiting.delete(tryToStart)) return;
        usedBytes -= bytes;
        for (const other of waiting) other();
      });
      waiting.add(tryToStart);
      tryToStart();
    });
};
