/**
 * The role that every voter, including the coordinator, has in a cluster restore. A participant prepares the restored
 * data next to its current data, commits when ordered to, and deletes the prepared data on an abort.
 */

import assert from 'node:assert/strict';
import { createHash, type Hash } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import {
  isCommitted,
  isRestoreInProgress,
  type RestoreOperation,
  type RestoreRequester,
  type RestoreSource,
} from '@quorate/core/cluster-restore/restore/operation';
import { revisionBump } from '@quorate/core/cluster-restore/restore/revision-bump';
import type { RestoreProgress } from '@quorate/core/cluster-restore/restore/wire';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { rm, stat } from '@quorate/kit/isolated-fs';
import type { Logger } from '@quorate/kit/logger';
import type { Journal } from './journal';
import { readManifest } from './plan';
import { discardPrepared, downloadPath, hasPreviousData, stagingDirPath } from './swap';

/** The options for creating an etcd data directory from a snapshot. */
export type CreateMemberOptions = {
  readonly file: string;
  readonly dataDir: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly clusterToken: string;
  readonly initialCluster: string;
  /** The amount by which the revision is increased. It is the same on every replica. */
  readonly bumpRevision: bigint;
};

export type ParticipantDeps = {
  readonly journal: Journal;
  readonly etcdDir: string;
  readonly selfName: string;
  readonly generation: number;
  readonly failpoint: Failpoint;
  readonly logger: Logger;
  /** Streams the snapshot from the coordinator's replica listener. */
  readonly fetch: (
    coordinatorVoter: { readonly replicaUrl: string; readonly operationId: string },
    signal: AbortSignal,
  ) => AsyncIterable<Uint8Array>;
  /** Returns the path that a local copy of the named snapshot has, if there is one. */
  readonly getSnapshotPath: (name: string) => string;
  /** Returns the SHA-256 of a local file. The result is cached until the file changes. */
  readonly inspect: (file: string, signal: AbortSignal) => Promise<{ readonly sha256: string }>;
  /**
   * Creates the data directory and verifies that etcd starts with a copy of it.
   * @throws AppError `SNAPSHOT_CORRUPT` if the snapshot does not match its trailing hash.
   */
  readonly createMember: (member: CreateMemberOptions, signal: AbortSignal) => Promise<void>;
  readonly clock: Pick<Clock, 'sleep'>;
  /** Restarts the replica after a short delay, so that the current response is sent first. */
  readonly restartSoon: () => void;
  /** Aborts when the replica stops or restarts. */
  readonly signal: AbortSignal;
};

/** Preparation is retried, so that a briefly overloaded host does not abort the restore. */
const PREPARE_ATTEMPTS = 5;
const RETRY_DELAY_MS = 1_000;
/** The size of the write buffer. It combines the 16 KiB chunks from the network into larger writes. */
const WRITE_BUFFER_BYTES = 2 * 1024 * 1024;

/** Returns whether the error is transient, so that a retry may succeed. */
export const isRetryableRestoreError = (thrown: unknown): boolean => RETRYABLE_CODES.has(toAppError(thrown).code);
const RETRYABLE_CODES: ReadonlySet<string> = new Set([
  'TIMEOUT',
  'DAEMON_UNREACHABLE',
  'STARTING',
  'ETCD_UNAVAILABLE',
  'NO_LEADER',
  'INTERNAL',
] satisfies ErrorCode[]);

export type Participant = ReturnType<typeof createParticipant>;

/** Creates this replica's participant, which executes the prepare, commit and abort steps and reports its progress. */
export const createParticipant = (deps: ParticipantDeps) => {
  const { journal } = deps;
  let preparing: Promise<void> | null = null;

  /**
   * Writes the operation to the journal, then prepares it in the background. Repeating the call has no effect.
   * @throws AppError `RESTORE_REFUSED` if this replica cannot take part.
   */
  const prepare = async (operation: RestoreOperation): Promise<void> => {
    const current = journal.current();
    if (current?.operation.id === operation.id) return;
    assertCanParticipate(deps, operation);
    await journal.begin(operation);
    preparing = prepareWithRetries(deps, operation).catch(async (thrown: unknown) => {
      const error = toAppError(thrown);
      deps.logger.warn(
        { id: operation.id, code: error.code, reason: error.message },
        'failed to prepare the restore on this replica',
      );
      await abortWithRetries(operation.id, `${deps.selfName}: ${errorChain(error).join(': ')}`);
    });
  };

  /** Never rejects. The cause of a failed preparation, such as a full disk, can also fail the write of the journal. */
  const abortWithRetries = async (id: string, reason: string): Promise<void> => {
    if (deps.signal.aborted) return;
    const retry = () => abortWithRetries(id, reason);
    await abort(id, reason).catch(() => void deps.clock.sleep(RETRY_DELAY_MS, deps.signal).then(retry, retry));
  };

  /**
   * Commits the operation and restarts the replica to switch data.
   * @throws AppError `CONFLICT` if the replica is not prepared.
   */
  const commit = async (id: string): Promise<void> => {
    const current = journal.current();
    if (current?.operation.id === id && isCommitted(current.phase)) return;
    if (current?.operation.id !== id || current.phase !== 'prepared')
      throw new AppError('CONFLICT', {
        message: `host ${deps.selfName} is not prepared for restore ${id}`,
        data: { id, phase: current?.phase ?? null },
      });
    await journal.advance(id, 'committed', { text: 'committed: this host will switch to the restored data' });
    deps.restartSoon();
  };

  /** Aborts the operation and deletes the prepared data. Does nothing if this replica has already committed. */
  const abort = async (id: string, reason: string, endedBy?: RestoreRequester): Promise<void> => {
    const current = journal.current();
    if (current?.operation.id !== id || (current.phase !== 'preparing' && current.phase !== 'prepared')) return;
    await journal.advance(id, 'aborted', {
      text: 'aborted without changing any data',
      reason,
      ...(endedBy ? { endedBy } : {}),
    });
    await discardPrepared(deps.etcdDir, id);
  };

  /**
   * Rolls back a committed operation that a majority has aborted. The next startup switches back to the previous data.
   */
  const rollBack = async (id: string, reason: string): Promise<void> => {
    await journal.advance(id, 'returning', {
      text: 'rolling back because the other hosts aborted the restore',
      reason,
    });
    deps.restartSoon();
  };

  const progress = (id: string): RestoreProgress => {
    const current = journal.current();
    const record = current?.operation.id === id ? current : null;
    return { name: deps.selfName, id, phase: record?.phase ?? null, reason: record?.reason ?? null };
  };

  return { prepare, commit, abort, rollBack, progress, waitUntilPrepared: () => preparing ?? Promise.resolve() };
};

const assertCanParticipate = (
  { journal, selfName, generation }: ParticipantDeps,
  operation: RestoreOperation,
): void => {
  const current = journal.current();
  const rejection = (message: string, data: Record<string, unknown> = {}) =>
    new AppError('RESTORE_REFUSED', { message: `${selfName}: ${message}`, data });
  if (current !== null && isRestoreInProgress(current))
    throw rejection(`restore ${current.operation.id} has not finished on this host`, {
      inProgress: current.operation.id,
    });
  if (operation.fromGeneration !== generation)
    throw rejection(
      `this host is at generation ${generation}, but the restore was planned for generation ${operation.fromGeneration}`,
    );
  if (!operation.voters.some(({ name }) => name === selfName))
    throw rejection('this host is not one of the voters that take part in the restore');
};

const prepareWithRetries = async (deps: ParticipantDeps, operation: RestoreOperation): Promise<void> => {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await prepareData(deps, operation);
    } catch (error) {
      if (attempt === PREPARE_ATTEMPTS || !isRetryableRestoreError(error) || deps.signal.aborted) throw error;
      await deps.journal.note(operation.id, `retrying after an error: ${errorChain(error).join(': ')}`);
      await deps.clock.sleep(RETRY_DELAY_MS, deps.signal);
    }
  }
};

const prepareData = async (deps: ParticipantDeps, operation: RestoreOperation): Promise<void> => {
  const { journal, etcdDir, failpoint } = deps;
  const { id, source } = operation;
  if (operation.kind === 'undo') {
    if (operation.undoes === null || !(await hasPreviousData(etcdDir, operation.undoes)))
      throw new AppError('RESTORE_REFUSED', {
        message: `the data from before restore ${operation.undoes ?? ''} is no longer on this host`,
      });
    return journal.advance(id, 'prepared', { text: 'prepared: the data from before the restore is available' });
  }
  if (source === null)
    throw new AppError('RESTORE_REFUSED', { message: 'the restore request does not specify a backup' });
  await discardPrepared(etcdDir, id);
  const self = operation.voters.find(({ name }) => name === deps.selfName);
  assert(self, 'only a voter prepares a restore');
  const initialCluster = operation.voters.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
  const target = {
    dataDir: stagingDirPath(etcdDir, id),
    name: deps.selfName,
    peerUrl: self.peerUrl,
    initialCluster,
  };
  const bumpRevision = revisionBump({ reached: operation.reachedRevision ?? null, snapshot: source.revision });
  const restoreFrom = async (file: string): Promise<void> => {
    failpoint('restore:received');
    await deps.createMember({ ...target, file, clusterToken: operation.clusterToken, bumpRevision }, deps.signal);
  };
  await restoreFromCopy(deps, { operation, source, restoreFrom });
  // Delete the download before the directory is synced, so that it may never have to be written to disk.
  await rm(downloadPath(etcdDir, id), { force: true });
  await syncDirectory(etcdDir);
  await journal.advance(id, 'prepared', {
    text: 'prepared: restored the backup to a staging directory and verified that etcd starts with it',
  });
};

type RestoreFromCopyOptions = {
  readonly operation: RestoreOperation;
  readonly source: RestoreSource;
  readonly restoreFrom: (file: string) => Promise<void>;
};

/**
 * Restores from the local copy of the backup, which most replicas have. If the copy is missing or corrupt, the function
 * downloads the coordinator's copy.
 */
const restoreFromCopy = async (
  deps: ParticipantDeps,
  { operation, source, restoreFrom }: RestoreFromCopyOptions,
): Promise<void> => {
  const localFile = deps.getSnapshotPath(source.name);
  if (operation.coordinator === deps.selfName) {
    const { sha256 } = await deps.inspect(localFile, deps.signal);
    if (sha256 !== source.sha256) throw checksumMismatchError(source, sha256, localFile);
    return restoreFrom(localFile);
  }
  // The manifest identifies the local copy. The restore itself then verifies the content.
  const hasLocalCopy = (await stat(localFile).catch(() => null))?.size === source.sizeBytes;
  if (hasLocalCopy && (await readManifest(localFile))?.sha256 === source.sha256) {
    const error = await restoreFrom(localFile).then(
      () => null,
      (thrown: unknown) => thrown,
    );
    if (error === null) return;
    if (!isAppError(error, 'SNAPSHOT_CORRUPT')) throw error;
    deps.logger.warn(
      { file: localFile, chain: errorChain(error) },
      'the local copy of the backup is corrupt; downloading the backup from the coordinating replica',
    );
    await discardPrepared(deps.etcdDir, operation.id);
  }
  const file = downloadPath(deps.etcdDir, operation.id);
  const sha256 = await download(deps, operation, file);
  if (sha256 !== source.sha256) throw checksumMismatchError(source, sha256, file);
  await restoreFrom(file);
};

const checksumMismatchError = ({ name }: RestoreSource, sha256: string, file: string): AppError =>
  new AppError('SNAPSHOT_CORRUPT', {
    message: `backup ${name} differs from the file in the restore plan: its SHA-256 is ${sha256}`,
    data: { file },
  });

async function* hashChunks(body: AsyncIterable<Uint8Array>, hash: Hash): AsyncGenerator<Uint8Array> {
  for await (const chunk of body) {
    hash.update(chunk);
    yield chunk;
  }
}

/**
 * Downloads the snapshot from the coordinator and returns its SHA-256. The file is not synced to disk, because a crash
 * during preparation aborts the operation anyway.
 */
const download = async (
  deps: ParticipantDeps,
  { id, coordinator, voters }: RestoreOperation,
  file: string,
): Promise<string> => {
  const coordinatorVoter = voters.find(({ name }) => name === coordinator);
  const body = deps.fetch({ replicaUrl: coordinatorVoter?.replicaUrl ?? '', operationId: id }, deps.signal);
  const hash = createHash('sha256');
  await pipeline(hashChunks(body, hash), createWriteStream(file, { mode: 0o600, highWaterMark: WRITE_BUFFER_BYTES }), {
    signal: deps.signal,
  });
  return hash.digest('hex');
};
