/** One replica in a restore, the coordinator included: prepares beside what it serves, commits when it is told to, gives up without a trace. */
import { createHash, type Hash } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { rm, stat } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import {
  isCommitted,
  isUnderWay,
  type RestoreAsker,
  type RestoreOperation,
  type RestoreSource,
} from '@quorate/core/restore/operation';
import { revisionBump } from '@quorate/core/restore/revision-bump';
import type { RestoreProgress } from '@quorate/core/restore/wire';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import type { Journal } from './journal';
import { readManifest } from './plan';
import { discardPrepared, hasAside, receivedOf, restoredOf } from './swap';

/** A data directory to be made from a snapshot, and to be proven: the etcd of this replica has served a copy of it once. */
export type MakeMember = {
  readonly file: string;
  readonly dataDir: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly clusterToken: string;
  readonly initialCluster: string;
  /** The same on every replica. */
  readonly bumpRevision: bigint;
};

export type ParticipantDeps = {
  readonly journal: Journal;
  readonly etcdDir: string;
  readonly selfName: string;
  readonly generation: number;
  readonly failpoint: Failpoint;
  readonly logger: Logger;
  /** The snapshot as the coordinator has it, from its replica listener. */
  readonly fetch: (
    from: { readonly replicaUrl: string; readonly operationId: string },
    signal: AbortSignal,
  ) => AsyncIterable<Uint8Array>;
  /** Where this replica has a snapshot of this name itself, if it has one. */
  readonly fileOf: (name: string) => string;
  /** Of a file of this host. Reads it, unless it was read before and is the same still. */
  readonly inspect: (file: string, signal: AbortSignal) => Promise<{ readonly sha256: string }>;
  /** Compares what the file holds with the hash that ends it. Throws SNAPSHOT_CORRUPT. */
  readonly makeMember: (member: MakeMember, signal: AbortSignal) => Promise<void>;
  readonly clock: Pick<Clock, 'sleep'>;
  /** Ends this run and begins another, once the answer to whoever asked is on its way. */
  readonly restartSoon: () => void;
  /** Of this run. */
  readonly signal: AbortSignal;
};

/** A host that is busy for a moment ends no restore. */
const PREPARE_TRIES = 5;
const PAUSE_MS = 1_000;
/** Written at once: what comes over the network comes in pieces of 16 KiB. */
const WRITTEN_BYTES = 2 * 1024 * 1024;

/** What may pass by itself; everything else is an answer. */
export const isRetryableRestoreError = (thrown: unknown): boolean => PASSING.has(toAppError(thrown).code);
const PASSING: ReadonlySet<string> = new Set([
  'TIMEOUT',
  'DAEMON_UNREACHABLE',
  'STARTING',
  'ETCD_UNAVAILABLE',
  'NO_LEADER',
  'INTERNAL',
] satisfies ErrorCode[]);

export type Participant = ReturnType<typeof createParticipant>;

export const createParticipant = (deps: ParticipantDeps) => {
  const { journal } = deps;
  let preparing: Promise<void> | null = null;

  /** Takes an operation on, durably, and prepares in the background. The same one once more changes nothing. */
  const prepare = async (operation: RestoreOperation): Promise<void> => {
    const found = journal.current();
    if (found?.operation.id === operation.id) return;
    refuseUnfit(deps, operation);
    await journal.begin(operation);
    preparing = makeReadyAtLast(deps, operation).catch(async (thrown: unknown) => {
      const error = toAppError(thrown);
      deps.logger.warn(
        { id: operation.id, code: error.code, reason: error.message },
        'failed to prepare the restore on this replica',
      );
      if (!deps.signal.aborted) await abort(operation.id, `${deps.selfName}: ${errorChain(error).join(': ')}`);
    });
  };

  /** Goes forward: from here on this replica does it, whatever happens. Throws CONFLICT when it is not prepared. */
  const commit = async (id: string): Promise<void> => {
    const found = journal.current();
    if (found?.operation.id === id && isCommitted(found.phase)) return;
    if (found?.operation.id !== id || found.phase !== 'prepared')
      throw new AppError('CONFLICT', {
        message: `replica ${deps.selfName} is not prepared for restore ${id}`,
        data: { id, phase: found?.phase ?? null },
      });
    await journal.advance(id, 'committed', { text: 'committed: this replica will switch to the restored data' });
    deps.restartSoon();
  };

  /** Goes back to how it was. What is committed here is not given up by a mere order. */
  const abort = async (id: string, reason: string, endedBy?: RestoreAsker): Promise<void> => {
    const found = journal.current();
    if (found?.operation.id !== id || (found.phase !== 'preparing' && found.phase !== 'prepared')) return;
    await journal.advance(id, 'aborted', {
      text: 'aborted without changing any data',
      reason,
      ...(endedBy ? { endedBy } : {}),
    });
    await discardPrepared(deps.etcdDir, id);
  };

  /** Takes back what is done here already, because a majority gave it up: the next run puts the old data in place. */
  const turnBack = async (id: string, reason: string): Promise<void> => {
    await journal.advance(id, 'returning', {
      text: 'rolling back because the other replicas aborted the restore',
      reason,
    });
    deps.restartSoon();
  };

  const progress = (id: string): RestoreProgress => {
    const found = journal.current();
    const record = found?.operation.id === id ? found : null;
    return { name: deps.selfName, id, phase: record?.phase ?? null, reason: record?.reason ?? null };
  };

  return { prepare, commit, abort, turnBack, progress, settled: () => preparing ?? Promise.resolve() };
};

const refuseUnfit = ({ journal, selfName, generation }: ParticipantDeps, operation: RestoreOperation): void => {
  const found = journal.current();
  const refuse = (message: string, data: Record<string, unknown> = {}) =>
    new AppError('RESTORE_REFUSED', { message: `${selfName}: ${message}`, data });
  if (found !== null && isUnderWay(found))
    throw refuse(`restore ${found.operation.id} has not finished on this replica`, { underWay: found.operation.id });
  if (operation.fromGeneration !== generation)
    throw refuse(
      `this replica is at generation ${generation}, but the restore was planned for generation ${operation.fromGeneration}`,
    );
  if (!operation.voters.some(({ name }) => name === selfName))
    throw refuse('this replica is not one of the voters that take part in the restore');
};

const makeReadyAtLast = async (deps: ParticipantDeps, operation: RestoreOperation): Promise<void> => {
  for (let tries = 1; ; tries += 1) {
    try {
      return await makeReady(deps, operation);
    } catch (error) {
      if (tries === PREPARE_TRIES || !isRetryableRestoreError(error) || deps.signal.aborted) throw error;
      await deps.journal.note(operation.id, `retrying after an error: ${errorChain(error).join(': ')}`);
      await deps.clock.sleep(PAUSE_MS, deps.signal);
    }
  }
};

const makeReady = async (deps: ParticipantDeps, operation: RestoreOperation): Promise<void> => {
  const { journal, etcdDir, failpoint } = deps;
  const { id, source } = operation;
  if (operation.kind === 'undo') {
    if (operation.undoes === null || !(await hasAside(etcdDir, operation.undoes)))
      throw new AppError('RESTORE_REFUSED', {
        message: `the data from before restore ${operation.undoes ?? ''} is no longer on this replica`,
      });
    return journal.advance(id, 'prepared', { text: 'prepared: the data from before the restore is available' });
  }
  if (source === null)
    throw new AppError('RESTORE_REFUSED', { message: 'the restore request does not specify a backup' });
  await discardPrepared(etcdDir, id);
  const self = operation.voters.find(({ name }) => name === deps.selfName);
  const initialCluster = operation.voters.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
  const target = {
    dataDir: restoredOf(etcdDir, id),
    name: deps.selfName,
    peerUrl: self?.peerUrl ?? '',
    initialCluster,
  };
  const bumpRevision = revisionBump({ reached: operation.reachedRevision ?? null, snapshot: source.revision });
  const makeFrom = async (file: string): Promise<void> => {
    failpoint('restore:received');
    await deps.makeMember({ ...target, file, clusterToken: operation.clusterToken, bumpRevision }, deps.signal);
  };
  await makeFromCopy(deps, { operation, source, makeFrom });
  // Before it ever comes to the disk.
  await rm(receivedOf(etcdDir, id), { force: true });
  await syncDirectory(etcdDir);
  await journal.advance(id, 'prepared', {
    text: 'prepared: restored the backup to a staging directory and verified that etcd starts with it',
  });
};

type Making = {
  readonly operation: RestoreOperation;
  readonly source: RestoreSource;
  readonly makeFrom: (file: string) => Promise<void>;
};

/** Most replicas have a copy of their own. Whoever has none, or a damaged one, is sent that of the coordinator. */
const makeFromCopy = async (deps: ParticipantDeps, { operation, source, makeFrom }: Making): Promise<void> => {
  const own = deps.fileOf(source.name);
  if (operation.coordinator === deps.selfName) {
    const { sha256 } = await deps.inspect(own, deps.signal);
    if (sha256 !== source.sha256) throw changed(source, sha256, own);
    return makeFrom(own);
  }
  // What lies beside it tells which file it is; whether it still holds that shows while it is restored.
  const isThere = (await stat(own).catch(() => null))?.size === source.sizeBytes;
  if (isThere && (await readManifest(own))?.sha256 === source.sha256) {
    const error = await makeFrom(own).then(
      () => null,
      (thrown: unknown) => thrown,
    );
    if (error === null) return;
    if (!isAppError(error, 'SNAPSHOT_CORRUPT')) throw error;
    deps.logger.warn(
      { file: own, chain: errorChain(error) },
      'the local copy of the backup is corrupt; downloading the backup from the coordinating replica',
    );
    await discardPrepared(deps.etcdDir, operation.id);
  }
  const file = receivedOf(deps.etcdDir, operation.id);
  const sha256 = await receive(deps, operation, file);
  if (sha256 !== source.sha256) throw changed(source, sha256, file);
  await makeFrom(file);
};

const changed = ({ name }: RestoreSource, sha256: string, file: string): AppError =>
  new AppError('SNAPSHOT_CORRUPT', {
    message: `backup ${name} differs from the file in the restore plan: its SHA-256 is ${sha256}`,
    data: { file },
  });

async function* summed(body: AsyncIterable<Uint8Array>, hash: Hash): AsyncGenerator<Uint8Array> {
  for await (const piece of body) {
    hash.update(piece);
    yield piece;
  }
}

/** Not flushed: whoever is interrupted before it is restored gives the operation up. */
const receive = async (
  deps: ParticipantDeps,
  { id, coordinator, voters }: RestoreOperation,
  file: string,
): Promise<string> => {
  const from = voters.find(({ name }) => name === coordinator);
  const body = deps.fetch({ replicaUrl: from?.replicaUrl ?? '', operationId: id }, deps.signal);
  const hash = createHash('sha256');
  await pipeline(summed(body, hash), createWriteStream(file, { mode: 0o600, highWaterMark: WRITTEN_BYTES }), {
    signal: deps.signal,
  });
  return hash.digest('hex');
};
