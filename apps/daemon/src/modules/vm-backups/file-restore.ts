/**
 * Lists and reads the files in VM backups. A node runs one session for each backup that this replica has open. Nothing
 * is stored, so any replica can continue with a new session. See "File restore" in DESIGN.md.
 */

import { randomUUID } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { BrowseVmBackupInput, VmBackupFile } from '@quorate/core/api/vm-backup-files';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import { findMissingCapabilities } from '@quorate/core/placement/capabilities';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import { fileRestoreCalls } from '@quorate/core/vm-backups/file-restore-calls';
import type { GuestListing } from '@quorate/core/vm-backups/guest-files';
import { isDataLoss } from '@quorate/core/vm-backups/repository-calls';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { StoredVmBackup } from '../resources/definitions/vm-backup';
import { recordFailedRestore } from './corruption';
import type { BackupsDeps } from './deps';
import { findCompleteBackup } from './maintenance';
import { withNodeAccess } from './node-access';
import { listReaderNodes } from './reader-nodes';
import { type OpenRepository, openRepository } from './repositories';

type Session = {
  readonly node: string;
  readonly session: string;
  /** Postpones the end of the node's access to the repository. */
  readonly touch: () => void;
  /** Aborts with `FILE_RESTORE_ENDED` if the node has lost its access. The node's responses then no longer count. */
  readonly revoked: AbortSignal;
};
/** A listing is kept until a request has received it, or until it expires. */
type PendingListing = { readonly id: string; readonly listing: Promise<GuestListing>; readonly expiresAtMs: number };
/** `sizeBytes` is null for the archive of a directory. `content` throws if it is incomplete. */
type Download = { readonly sizeBytes: number | null; readonly content: AsyncIterable<Buffer> };

export type VmBackupFiles = {
  /**
   * Returns a listing, or null if it is not ready within a few seconds. The work then continues, and the same request
   * gets its result. Throws `NOT_FOUND`, `RATE_LIMITED` and the errors of `fileRestoreCalls`.
   */
  readonly browse: (input: BrowseVmBackupInput, signal: AbortSignal) => Promise<GuestListing | null>;
  /** Starts a download, which lasts until the signal aborts. It waits for a session, and throws like `browse`. */
  readonly open: (file: VmBackupFile, signal: AbortSignal) => Promise<Download>;
};

const MAX_NODES = 3;
/** These errors concern one node, so another node is tried. `CONFLICT` means that the node has lost its access. */
const NODE_ERRORS = ['CONFLICT', 'NODE_UNSCHEDULABLE', 'NODE_UNREACHABLE', 'POOL_FULL', 'LIBGUESTFS_MISSING'];
/** Clients and proxies wait longer than this for a response. */
const BROWSE_WAIT_MS = 15_000;
const UNCLAIMED_RESULT_MS = 30_000;
const MAX_PENDING_LISTINGS = 16;
/**
 * The limit on an idle session, on its start and on a listing. A node ends an idle session earlier, but a compromised
 * node must not keep its access, or block a backup's files by never responding.
 */
const MAX_IDLE_MS = 15 * 60_000;

/** Trusted nodes come first, and then the nodes with direct access. The sessions are spread over equal nodes. */
const listNodes = async (deps: BackupsDeps, record: StoredVmBackup, { directNodes }: OpenRepository) => {
  const { nodes: ready } = await listReaderNodes(deps, record, deps.signal);
  const capable = ready.filter((node) => findMissingCapabilities(node, ['libguestfs']) === null);
  if (ready.length === 0)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: 'file restore requires a ready host with QEMU that is trusted or has the VM',
      hint: advice`Trust a host with ${step('trust-host', null, 'NAME')}, or restore the backup as a new VM.`,
    });
  if (capable.length === 0)
    throw new AppError('LIBGUESTFS_MISSING', {
      message: `file restore requires libguestfs, which is not installed on ${ready.map(({ name }) => name).join(', ')}`,
    });
  return capable
    .map((node) => ({
      name: node.name,
      score: 2 * Number(isTrustedNode(node)) + Number(directNodes.includes(node.name)) + Math.random(),
    }))
    .sort((a, b) => b.score - a.score)
    .map(({ name }) => name)
    .slice(0, MAX_NODES);
};

/** Starts a session, calls `onReady`, and resolves when the session has ended. */
const runSession = async (deps: BackupsDeps, record: StoredVmBackup, onReady: (session: Session) => void) => {
  const { signal } = deps;
  const repository = await openRepository(deps, { id: record.repository }, signal);
  const { project } = record.vm;
  const { snapshotId, treeId, files } = record.content;
  const disks = files
    .slice(0, record.vm.devices.disks.length)
    .map((file, index) => ({ ...file, sectorFormat: record.vm.devices.disks[index]?.sectorFormat }));
  // A node has four sessions, of which a project leaves half to the others.
  const maxProjectSessions = project === DEFAULT_PROJECT ? 4 : 2;
  const request = { project, maxProjectSessions, snapshotId, treeId, disks };
  const run = { signal, log: (line: string) => deps.logger.debug({ backup: record.id, line }, 'file restore') };
  const task = { kind: 'read', snapshot: { snapshotId, treeId } } as const;
  const errors: unknown[] = [];
  for (const node of await listNodes(deps, record, repository)) {
    const idle = new AbortController();
    const message = `host ${node} did not open the backup in time`;
    const idleTimer = setTimeout(() => idle.abort(new AppError('NODE_UNREACHABLE', { message })), MAX_IDLE_MS).unref();
    try {
      const grant = { repository, node, task, run, readerOf: record.vm } as const;
      return await withNodeAccess(deps, grant, async (access, accessSignal) => {
        const session = randomUUID();
        const input = { ...request, session, repository: access };
        const sessionSignal = AbortSignal.any([accessSignal, idle.signal]);
        const stream = await deps.links.open({ node, stream: fileRestoreCalls.session }, input, sessionSignal);
        const revocation = new AbortController();
        onReady({ node, session, touch: () => void idleTimer.refresh(), revoked: revocation.signal });
        // The requests that are in progress report why a session has failed.
        await raceAbort(finished(stream), accessSignal).catch(() => undefined);
        if (accessSignal.aborted)
          revocation.abort(new AppError('FILE_RESTORE_ENDED', { message: toAppError(accessSignal.reason).message }));
      });
    } catch (error) {
      if (isAppError(error, 'QUOTA_EXCEEDED'))
        errors.push(
          new AppError('RATE_LIMITED', {
            message: `project ${project} already has ${maxProjectSessions} open backups on host ${node}`,
            hint: 'Wait for the downloads from other backups to finish.',
            data: { budget: 'openRequests', retryAfterSeconds: 5 },
          }),
        );
      else if (isAppError(error) && NODE_ERRORS.includes(error.code)) errors.push(error);
      else throw error;
    } finally {
      clearTimeout(idleTimer);
    }
  }
  throw errors[0];
};

/** Returns a function that runs `use` in a backup's session. It starts a session if there is none. */
const createSessionRunner = (deps: BackupsDeps) => {
  const sessions = new Map<string, Promise<Session>>();
  const forget = (id: string, session: Promise<Session>): void =>
    void (sessions.get(id) === session && sessions.delete(id));
  const start = (record: StoredVmBackup): Promise<Session> => {
    const started: Promise<Session> = new Promise((resolve, reject) => {
      void runSession(deps, record, resolve)
        .finally(() => forget(record.id, started))
        .catch(reject);
    });
    sessions.set(record.id, started);
    return started;
  };
  return async <T>(record: StoredVmBackup, signal: AbortSignal, use: (session: Session) => Promise<T>): Promise<T> => {
    for (let attempt = 1; ; attempt += 1) {
      const session = sessions.get(record.id) ?? start(record);
      try {
        const ready = await raceAbort(session, signal);
        ready.touch();
        return await use(ready);
      } catch (error) {
        if (attempt > 1 || !isAppError(error, 'FILE_RESTORE_ENDED')) return reportAndThrow(deps, record, error);
        forget(record.id, session);
      }
    }
  };
};

const reportAndThrow = async (deps: BackupsDeps, record: StoredVmBackup, error: unknown): Promise<never> => {
  if (isDataLoss(error)) await recordFailedRestore(deps, { record, error }, deps.signal);
  throw error;
};

/** A node must not make a response longer or shorter than its `Content-Length`. */
async function* requireSize(stream: Duplex, sizeBytes: number | null, touch: () => void): AsyncGenerator<Buffer> {
  let receivedBytes = 0;
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    touch();
    receivedBytes += chunk.length;
    if (sizeBytes !== null && receivedBytes > sizeBytes) break;
    yield chunk;
  }
  if (sizeBytes !== null && receivedBytes !== sizeBytes)
    throw new AppError('FILE_SYSTEM_UNREADABLE', { message: "the file's content differs from its size" });
}

export const createVmBackupFiles = (deps: BackupsDeps): VmBackupFiles => {
  const withSession = createSessionRunner(deps);
  const pending = new Map<string, PendingListing>();
  const list = ({ node, session, revoked }: Session, page: Omit<BrowseVmBackupInput, 'id'>, signal: AbortSignal) => {
    const options = { signal: AbortSignal.any([signal, revoked]) };
    return deps.links.call({ node, call: fileRestoreCalls.list }, { ...page, session }, options);
  };
  const startListing = (record: StoredVmBackup, { id, ...page }: BrowseVmBackupInput, key: string) => {
    if ([...pending.values()].filter((entry) => entry.id === id).length >= MAX_PENDING_LISTINGS)
      throw new AppError('RATE_LIMITED', { message: `too many listings of VM backup ${id} are in progress` });
    const listing = withSession(record, deps.signal, (session) =>
      list(session, page, withTimeout(deps.signal, MAX_IDLE_MS)),
    );
    const entry = { id, listing, expiresAtMs: Number.POSITIVE_INFINITY };
    pending.set(key, entry);
    void Promise.allSettled([listing]).then(() => {
      entry.expiresAtMs = deps.clock.monotonic() + UNCLAIMED_RESULT_MS;
    });
    return entry;
  };
  return {
    browse: async (input, signal) => {
      const record = await findCompleteBackup(deps, input.id, signal);
      for (const [other, { expiresAtMs }] of pending) if (expiresAtMs <= deps.clock.monotonic()) pending.delete(other);
      const key = JSON.stringify([input.id, input.path, input.cursor, input.limit]);
      const entry = pending.get(key) ?? startListing(record, input, key);
      const settled = await raceAbort(Promise.allSettled([entry.listing]), withTimeout(signal, BROWSE_WAIT_MS)).catch(
        () => null,
      );
      signal.throwIfAborted();
      if (settled === null) return null;
      if (pending.get(key) === entry) pending.delete(key);
      return entry.listing;
    },
    open: async ({ id, path }, signal) => {
      const record = await findCompleteBackup(deps, id, signal);
      return withSession(record, signal, async (ready) => {
        const { node, session, touch, revoked } = ready;
        const { kind, files } = await list(ready, { path, limit: 1 }, signal);
        const sizeBytes = kind === 'file' ? (files[0]?.sizeBytes ?? 0) : null;
        const readSignal = AbortSignal.any([signal, revoked]);
        const stream = await deps.links.open({ node, stream: fileRestoreCalls.read }, { session, path }, readSignal);
        const readContent = async function* () {
          try {
            yield* requireSize(stream, sizeBytes, touch);
          } catch (error) {
            await reportAndThrow(deps, record, error);
          }
        };
        return { sizeBytes, content: readContent() };
      });
    },
  };
};
