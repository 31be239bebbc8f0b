/**
 * Runs continuous backup: the replica that holds the lock uploads all new revisions to the object store every second,
 * until it fails or loses the lock. The lock only avoids duplicate work, because two uploaders write identical data. If
 * history is compacted before it is uploaded, the backup restarts from the current revision with a new base snapshot.
 */
import { setMaxListeners } from 'node:events';
import {
  type ContinuousRecord,
  PROGRESS_REPORT_INTERVAL_MS,
  segmentName,
} from '@quorate/core/cluster-backups/snapshots/continuous';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { ObjectStore } from '@quorate/host/object-store';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { ExternalGate, ExternalPass } from '@quorate/kit/external-gate';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import type { BucketLocation } from './bucket';
import { type ContinuousStore, isProgressUpdate, type Revision } from './continuous-store';
import { checkSegments, pruneSegments } from './continuous-upkeep';
import { encodeSegment } from './segments';

/** A location in the object store, with the key prefix under which the segments of continuous backup are stored. */
type UploadLocation = BucketLocation & { readonly segmentFolder: string };

export type ContinuousDeps = {
  readonly store: ContinuousStore;
  readonly gate: Pick<ExternalGate, 'pass'>;
  /** The name of this replica. */
  readonly replica: string;
  readonly generation: number;
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'sleep'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly clusterKey: () => ClusterKey | null;
  readonly openObjectStore: () => Promise<ObjectStore>;
  /**
   * Returns the location to upload to, or null if another cluster writes there.
   */
  readonly getLocation: (signal: AbortSignal) => Promise<UploadLocation | null>;
  /** Renews this cluster's ownership of the location. Throws if another cluster writes there. */
  readonly renewOwnership: (
    objects: ObjectStore,
    location: BucketLocation,
    externalPass: ExternalPass,
  ) => Promise<void>;
  /** Returns all snapshots in the catalog, newest first. */
  readonly snapshots: (signal: AbortSignal) => Promise<readonly Snapshot[]>;
  /** Creates a base snapshot, which is then verified and uploaded like any other snapshot. */
  readonly takeSnapshot: (signal: AbortSignal) => Promise<unknown>;
  /** Yields each time this replica becomes the etcd leader. */
  readonly elections: (signal: AbortSignal) => AsyncIterable<unknown>;
  /** Called when the status of continuous backup changes. */
  readonly onStatusChange: () => void;
};

const UPLOAD_INTERVAL_MS = 1_000;
const LOCK_RENEW_INTERVAL_MS = 500;
/** The timeout for one upload, and for the next watch response while revisions are outstanding. */
const REQUEST_TIMEOUT_MS = 15_000;
/** The target size of a segment. Revisions are never split, so a segment can be larger. */
const SEGMENT_BYTES = 2 * 1024 * 1024;
/**
 * The upload interval of an idle cluster. Saving the progress record creates etcd revisions, but these do not trigger
 * an upload. They are still uploaded at this interval, long before etcd compacts them, so that another replica can
 * always continue from the last segment.
 */
const IDLE_UPLOAD_INTERVAL_MS = 5 * 60_000;
/** A new base snapshot is created when the current one exceeds both limits, so that the replay time stays bounded. */
const MAX_BASE_AGE = { ms: 24 * 3_600_000, revisions: 100_000n };
/** A new base is also created after this many bytes of changes, which bounds the space that the segments need. */
const MAX_BYTES_PER_BASE = 8 * 1024 ** 3;
/** The delay before another attempt if a snapshot did not become a base, for example because verification failed. */
const BASE_RETRY_DELAY_MS = 5 * 60_000;
/** Uploads that cannot keep up leave one gap after another, and must not cause a snapshot for each of them. */
const MAX_BASES_PER_RETRY_DELAY = 3;
/** The TTL that is recorded if etcd does not report a lease's TTL. Keeping the keys too long is the safer error. */
const UNKNOWN_LEASE_SECONDS = 30 * 86_400;
const MAX_CACHED_LEASES = 10_000;

type UploadSession = ContinuousDeps & {
  readonly objects: ObjectStore;
  readonly location: UploadLocation;
  /** The abort signal of the session. It also permits requests to systems outside the cluster (see `ExternalGate`). */
  readonly externalPass: ExternalPass;
  /**
   * The current progress, which the tasks of the session update in place. It is saved every few seconds. The segments
   * cover the revisions above `after`, up to and including `upTo`, and `place` is the name of the bucket location.
   */
  readonly progress: ContinuousRecord;
  /** The size of the changes that this session has uploaded. */
  readonly uploaded: { bytes: number };
};

/**
 * Waits for the lock and uploads until the lock is lost or the location changes. If the upload fails, saves the error
 * in the progress record and rethrows it.
 */
export const runContinuousBackup = async (deps: ContinuousDeps, parentPass: ExternalPass): Promise<void> => {
  const { store, clock } = deps;
  if (deps.clusterKey() === null || (await deps.getLocation(parentPass)) === null) return;
  const lock = await waitForLock(deps, parentPass);
  const controller = new AbortController();
  const externalPass = AbortSignal.any([parentPass, controller.signal]) as ExternalPass;
  setMaxListeners(0, externalPass);
  const renewLock = async (): Promise<void> => {
    // Ignore renewal errors. Without a quorum no other replica can take the lock, and local revisions are still useful.
    while (await lock.keep(externalPass).catch(() => true)) await clock.sleep(LOCK_RENEW_INTERVAL_MS, externalPass);
  };
  const running = [renewLock()];
  running[0]?.catch(() => undefined);
  let progress: ContinuousRecord | null = null;
  let objects: ObjectStore | null = null;
  try {
    const location = await deps.getLocation(externalPass);
    if (location === null) return;
    progress = await loadProgress(deps, location.place, externalPass);
    objects = await deps.openObjectStore();
    const session: UploadSession = { ...deps, objects, location, externalPass, progress, uploaded: { bytes: 0 } };
    await deps.renewOwnership(objects, location, deps.gate.pass(withTimeout(externalPass, REQUEST_TIMEOUT_MS)));
    running.push(uploadForever(session), reportProgress(session), pruneSegments(session), checkSegments(session));
    await Promise.race(running);
  } catch (error) {
    if (progress !== null && !parentPass.aborted)
      await store
        .saveProgress({ ...progress, atMs: clock.now(), problem: errorChain(error).join(': ') }, parentPass)
        .catch(() => undefined);
    deps.onStatusChange();
    throw error;
  } finally {
    controller.abort(
      new AppError('CANCELLED', { message: 'this host is no longer responsible for continuous backup' }),
    );
    await lock.release();
    await Promise.allSettled(running);
    objects?.close();
  }
};

/**
 * Acquires the lock. A leader election renews all leases, including the lock of a crashed leader, so a new leader
 * revokes the lock instead of waiting for it to expire.
 */
const waitForLock = async ({ store, replica, elections }: ContinuousDeps, signal: AbortSignal) => {
  const controller = new AbortController();
  const revokeOnElection = async (): Promise<void> => {
    for await (const _ of elections(controller.signal))
      await store.revokeLock(controller.signal).catch(() => undefined);
  };
  const revoking = revokeOnElection();
  try {
    return await store.acquireLock(`${replica} ${randomHex(4)}`, signal);
  } finally {
    controller.abort();
    await revoking;
  }
};

const loadProgress = async (
  { store, replica, generation, clock }: ContinuousDeps,
  locationName: string,
  signal: AbortSignal,
): Promise<ContinuousRecord> => {
  const saved = await store.find(signal);
  if (saved?.place === locationName && saved.generation === generation) return { ...saved, replica, lagMs: 0 };
  const revision = String((await store.latestRevision(signal)).revision);
  const atMs = clock.now();
  return {
    v: 1,
    replica,
    place: locationName,
    generation,
    after: revision,
    upTo: revision,
    base: null,
    completeAtMs: null,
    sinceMs: atMs,
    lagMs: 0,
    atMs,
    problem: null,
  };
};

const uploadForever = async (session: UploadSession): Promise<never> => {
  const { progress, store, logger, externalPass } = session;
  for (;;) {
    await uploadUntilGap(session).catch((error: unknown) => {
      if (!isEtcdFailure(error, 'compacted')) throw error;
    });
    const revision = String((await store.latestRevision(externalPass)).revision);
    logger.warn(
      { upTo: progress.upTo, now: revision },
      'etcd history was compacted before it was backed up; restarting continuous backup from a new base backup',
    );
    Object.assign(progress, { after: revision, upTo: revision, base: null });
  }
};

/** Uploads new revisions every second. Returns when it finds a gap in the history. */
const uploadUntilGap = async (session: UploadSession): Promise<void> => {
  const { progress, store, clock, externalPass } = session;
  const controller = new AbortController();
  const history = store.history(BigInt(progress.upTo), AbortSignal.any([externalPass, controller.signal]));
  const leaseExpiries = new Map<bigint, number>();
  let pending: Revision[] = [];
  let bytes: number = 0;
  let lastReadRevision: bigint = BigInt(progress.upTo);
  let uploadedAt: number = clock.monotonic();
  const flush = async (completeAtMs: number | null): Promise<void> => {
    await uploadSegment(session, { revisions: pending, completeAtMs, leaseExpiries });
    session.uploaded.bytes += bytes;
    pending = [];
    bytes = 0;
    uploadedAt = clock.monotonic();
  };
  /** Reads the next batch of revisions. Returns false if a revision is missing. */
  const readNextBatch = async (): Promise<boolean> => {
    const next = await raceAbort(history.next(), AbortSignal.timeout(REQUEST_TIMEOUT_MS));
    externalPass.throwIfAborted();
    for (const entry of next.done ? [] : next.value) {
      if (entry.revision !== lastReadRevision + 1n) return false;
      lastReadRevision = entry.revision;
      pending.push(entry);
      for (const { key, value } of entry.changes) bytes += key.length + (value?.length ?? 0);
      if (bytes >= SEGMENT_BYTES) await flush(null);
    }
    return true;
  };
  try {
    for (;;) {
      const checkedAtMs = clock.now();
      const startedAt = clock.monotonic();
      const { revision: latestRevision, isConfirmed } = await store.latestRevision(externalPass);
      while (lastReadRevision < latestRevision) if (!(await readNextBatch())) return;
      const isDue =
        clock.monotonic() - uploadedAt > IDLE_UPLOAD_INTERVAL_MS ||
        pending.some(({ changes }) => !changes.every(isProgressUpdate));
      if (isDue) await flush(isConfirmed ? checkedAtMs : null);
      if (isConfirmed) progress.problem = null;
      if (isConfirmed && progress.base !== null)
        Object.assign(progress, {
          completeAtMs: checkedAtMs,
          lagMs: Math.max(progress.lagMs, clock.now() - (progress.completeAtMs ?? checkedAtMs)),
        });
      await clock.sleep(Math.max(0, startedAt + UPLOAD_INTERVAL_MS - clock.monotonic()), externalPass);
    }
  } finally {
    controller.abort();
  }
};

type SegmentContent = {
  readonly revisions: readonly Revision[];
  readonly completeAtMs: number | null;
  readonly leaseExpiries: Map<bigint, number>;
};

const uploadSegment = async (
  session: UploadSession,
  { revisions, completeAtMs, leaseExpiries }: SegmentContent,
): Promise<void> => {
  const { objects, store, clock, externalPass, generation } = session;
  const first = revisions[0]?.revision;
  const last = revisions.at(-1)?.revision;
  const key = session.clusterKey();
  if (first === undefined || last === undefined) return;
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', {
      message: 'this host does not have the cluster key, which is required to encrypt continuous backup segments',
    });
  if (leaseExpiries.size > MAX_CACHED_LEASES) leaseExpiries.clear();
  const leases: Record<string, number> = {};
  let isEtcdResponding = true;
  for (const lease of new Set(
    revisions.flatMap(({ changes }) =>
      changes.flatMap((change) => (change.value === null || change.lease === 0n ? [] : [change.lease])),
    ),
  )) {
    if (isEtcdResponding && !leaseExpiries.has(lease)) {
      const ttlSeconds = await store.leaseTimeToLive(lease, externalPass).catch(() => null);
      if (ttlSeconds === null) isEtcdResponding = false;
      else leaseExpiries.set(lease, clock.monotonic() + ttlSeconds * 1_000);
    }
    const expiresAt = leaseExpiries.get(lease);
    leases[String(lease)] =
      expiresAt === undefined ? UNKNOWN_LEASE_SECONDS : Math.max(0, Math.ceil((expiresAt - clock.monotonic()) / 1_000));
  }
  const segment = { generation, first, last };
  const text = await encodeSegment(key, segment, { revisions, completeAtMs, leases });
  await objects.putText(
    session.location.segmentFolder + segmentName(segment),
    text,
    session.gate.pass(withTimeout(externalPass, REQUEST_TIMEOUT_MS)),
  );
  session.progress.upTo = String(last);
};

/** Saves the progress record periodically and ensures that a base snapshot exists. Returns if the location changes. */
const reportProgress = async (session: UploadSession): Promise<void> => {
  const { progress, store, clock, externalPass, uploaded } = session;
  let reportedAt = Number.NEGATIVE_INFINITY;
  let reportedState = '';
  let notifiedStatus = '';
  let baseAttempts: readonly { readonly after: string; readonly startedAt: number }[] = [];
  let latestBase = { name: '', uploadedBytes: 0 };
  const reportOnce = async (): Promise<boolean> => {
    if ((await session.getLocation(externalPass))?.place !== progress.place) return false;
    const after = progress.after;
    const usable = (await session.snapshots(externalPass)).filter(
      (snapshot) =>
        snapshot.isOfThisCluster &&
        snapshot.generation === progress.generation &&
        snapshot.state !== 'failed' &&
        BigInt(snapshot.revision ?? -1) >= BigInt(after),
    );
    if (after !== progress.after) return true;
    // The base is the newest usable snapshot with a copy in this bucket. For such a copy, the catalog stores the name
    // of the bucket location in the `replica` field.
    progress.base =
      usable.find(({ copies }) => copies.some(({ replica: locationName }) => locationName === progress.place))?.name ??
      null;
    // Include the time since the last complete upload, because an upload may be hanging.
    const report = {
      ...progress,
      atMs: clock.now(),
      lagMs: Math.max(progress.lagMs, clock.now() - (progress.completeAtMs ?? clock.now())),
    };
    progress.lagMs = 0;
    reportedAt = clock.monotonic();
    await store.saveProgress(report, externalPass);
    if (notifiedStatus !== `${report.base} ${report.problem}`) session.onStatusChange();
    notifiedStatus = `${report.base} ${report.problem}`;
    const newest = usable.find(({ copies }) => copies.some(({ isReachable }) => isReachable));
    if (newest && newest.name !== latestBase.name) latestBase = { name: newest.name, uploadedBytes: uploaded.bytes };
    const isBaseTooOld =
      newest &&
      (uploaded.bytes - latestBase.uploadedBytes > MAX_BYTES_PER_BASE ||
        (Math.abs(clock.now() - Date.parse(newest.takenAt)) > MAX_BASE_AGE.ms &&
          BigInt(progress.upTo) - BigInt(newest.revision ?? 0) > MAX_BASE_AGE.revisions));
    if (newest !== undefined && !isBaseTooOld) return true;
    baseAttempts = baseAttempts.filter(({ startedAt }) => clock.monotonic() - startedAt < BASE_RETRY_DELAY_MS);
    if (baseAttempts.at(-1)?.after === after || baseAttempts.length >= MAX_BASES_PER_RETRY_DELAY) return true;
    baseAttempts = [...baseAttempts, { after, startedAt: clock.monotonic() }];
    // Create the snapshot in the background, so that a slow or failed snapshot does not block this loop.
    void session.takeSnapshot(externalPass).catch((error: unknown) => {
      if (isElectionError(error)) baseAttempts = [];
      else if (!externalPass.aborted)
        session.logger.warn({ err: error }, 'failed to create a new base backup for continuous backup');
    });
    return true;
  };
  for (; ; await clock.sleep(UPLOAD_INTERVAL_MS, externalPass)) {
    // Compaction waits for the saved progress, so heavy traffic is reported every second.
    const segments = Math.floor(uploaded.bytes / SEGMENT_BYTES);
    const currentState = `${progress.after} ${progress.problem} ${progress.completeAtMs === null} ${segments}`;
    if (
      progress.base !== null &&
      currentState === reportedState &&
      clock.monotonic() - reportedAt < PROGRESS_REPORT_INTERVAL_MS
    )
      continue;
    reportedState = currentState;
    // Errors during a leader election are transient and do not end the session.
    if (!(await reportOnce().catch((error: unknown) => isElectionError(error) || Promise.reject(error)))) return;
  }
};

const isElectionError = (error: unknown): boolean =>
  isAppError(error, 'NO_LEADER') || isAppError(error, 'NO_QUORUM') || isAppError(error, 'TIMEOUT');
