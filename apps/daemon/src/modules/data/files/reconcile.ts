/**
 * Reconciles this replica's disk with the file records in etcd. It removes deleted content, copies missing content from
 * other replicas, verifies checksums, and marks a file as stored when a majority of the voters has it.
 *
 * Complete content that has no record and was not deleted gets a new record. This happens after a restore, because the
 * records are rolled back, and snapshots do not include file content.
 */
import { type FileInventory, FileNameSchema } from '@quorate/core/api/files';
import { toAppError } from '@quorate/core/errors/app-error';
import { createMutex } from '@quorate/kit/mutex';
import type { ServiceContext } from '../../../platform/context';
import type { BlobStore, LocalBlob } from './blob-store';
import { fileUnavailableError, hasCompleteCopy, isMajority, type Peers, type ReplicaHoldings } from './peers';
import type { FileRecord, FilesSnapshot, FilesStore } from './store';

type ReconcilerDeps = Pick<ServiceContext, 'clock' | 'logger'> & {
  readonly store: FilesStore;
  readonly blobs: BlobStore;
  readonly peers: Peers;
  readonly replica: string;
  /** A learner reads from its local member, and does not write records. */
  readonly isLearner: () => boolean;
  /** Requests another reconciliation immediately. */
  readonly wake: () => void;
  /**
   * Requests a reconciliation soon. Other replicas are still copying, and the last one may die before it marks the file
   * as stored.
   */
  readonly wakeSoon: () => void;
  /**
   * Reports the stored files that this replica is missing, for the health checks. It is called after every
   * reconciliation.
   */
  readonly reportMissing: (missing: readonly { readonly file: string; readonly reason: string }[]) => void;
};

const MAX_PROBLEM_LENGTH = 300;
/** A missing file is reported only after this long, because a replica that has it may be restarting. */
const REPORT_AFTER_MS = 60_000;
/** The interval between checks of a corrupt local copy while no other copy is available. */
const RECHECK_INTERVAL_MS = 3_600_000;

/** Creates the reconciler. `holdings` reports the local content, and `reconcile` runs one pass. */
export const createFileReconciler = (deps: ReconcilerDeps) => {
  const { blobs, store } = deps;
  // Content must not be reported between the read that marks it for removal and the removal itself. The same content
  // may have been uploaded again meanwhile, and the uploader would count a copy that is about to disappear.
  const mutex = createMutex();
  const problems = new Map<string, string>();
  let lastComplete: readonly string[] = [];
  const handleMissing = createMissingFileHandler(deps);

  const removeGarbage = async (local: ReadonlyMap<string, LocalBlob>, signal: AbortSignal): Promise<void> => {
    const snapshot = await store.read(signal, deps.isLearner());
    for (const sha256 of findGarbage(local, snapshot)) await blobs.remove(sha256);
  };

  return {
    holdings: async (signal: AbortSignal): Promise<FileInventory> => {
      const local = await mutex(blobs.scan, signal);
      // A blob that is modified during a pass is missing from `lastComplete`, and that pass has not verified it.
      const hasUnverified = [...local].some(([sha256, { state }]) => state === 'unsure' && !blobs.isBusy(sha256));
      if (hasUnverified || lastComplete.some((sha256) => local.get(sha256)?.state !== 'whole')) deps.wake();
      lastComplete = listComplete(local);
      return {
        availableBytes: await blobs.availableBytes(),
        held: Object.fromEntries(
          [...local].map(([sha256, { state, bytes }]) => [
            sha256,
            { bytes: state === 'unsure' ? 0 : bytes, isComplete: state === 'whole' },
          ]),
        ),
        problems: Object.fromEntries(problems),
      };
    },
    /** Runs one pass. Throws if a file could not be copied, so that the loop retries. */
    reconcile: async (signal: AbortSignal): Promise<void> => {
      // Scan the disk before reading the records. Content arrives only after its record, so it cannot look orphaned.
      const local = await blobs.scan();
      lastComplete = listComplete(local);
      const snapshot = await store.read(signal, deps.isLearner());
      if (findGarbage(local, snapshot).length > 0) await mutex(() => removeGarbage(local, signal), signal);
      const orphan = [...local].find(([sha256, { state }]) => state === 'whole' && isOrphan(sha256, snapshot));
      if (orphan !== undefined && !deps.isLearner()) await recreateRecord(deps, { orphan, now: snapshot }, signal);
      const due = [...local].filter(
        ([sha256, { isDue }]) => isDue && !blobs.isBusy(sha256) && !findGarbage(local, snapshot).includes(sha256),
      );
      // Verify one file per pass, because an upload may be waiting for its copy.
      for (const [sha256, { name }] of due.slice(0, 1)) await blobs.verify(sha256, name ?? '');
      if (due.length > 0) deps.wake();
      const pending = snapshot.files.filter(({ sha256, record }) => needsAction(record.phase, local.get(sha256)));
      for (const sha256 of problems.keys())
        if (!pending.some((file) => file.sha256 === sha256)) problems.delete(sha256);
      const failures: unknown[] = [];
      for (const file of pending.toSorted((left, right) => right.record.atMs - left.record.atMs)) {
        try {
          await reconcileFile(deps, file, signal);
          problems.delete(file.sha256);
        } catch (error) {
          signal.throwIfAborted();
          problems.set(file.sha256, toAppError(error).message.slice(0, MAX_PROBLEM_LENGTH));
          failures.push(error);
        }
      }
      await handleMissing(
        pending.flatMap((file) =>
          file.record.phase === 'stored' && problems.has(file.sha256)
            ? [{ file, reason: problems.get(file.sha256) ?? '' }]
            : [],
        ),
      );
      lastComplete = listComplete(await blobs.scan());
      if (failures.length > 0) throw failures[0];
    },
  };
};

/**
 * Returns a handler for stored files that cannot be copied. It reports files that stay missing, and checks a corrupt
 * local copy again in case the read error was temporary.
 */
const createMissingFileHandler = ({ clock, blobs, reportMissing, wake }: ReconcilerDeps) => {
  let missingSince = new Map<string, { readonly sinceMs: number; readAtMs: number }>();
  return async (missing: readonly { readonly file: FileRecord; readonly reason: string }[]): Promise<void> => {
    const nowMs = clock.monotonic();
    missingSince = new Map(
      missing.map(({ file: { sha256 } }) => [
        sha256,
        missingSince.get(sha256) ?? { sinceMs: nowMs, readAtMs: Number.NEGATIVE_INFINITY },
      ]),
    );
    reportMissing(
      missing.flatMap(({ file, reason }) =>
        nowMs - (missingSince.get(file.sha256)?.sinceMs ?? nowMs) >= REPORT_AFTER_MS
          ? [{ file: file.name, reason }]
          : [],
      ),
    );
    for (const { file } of missing) {
      const entry = missingSince.get(file.sha256);
      if (entry === undefined || nowMs - entry.readAtMs < RECHECK_INTERVAL_MS) continue;
      entry.readAtMs = nowMs;
      if (await blobs.recheckQuarantined(file.sha256, file.name)) wake();
    }
  };
};

const isPresent = (local: LocalBlob | undefined): boolean => local?.state === 'whole' || local?.state === 'unsure';
/**
 * Returns whether a file needs action. An upload is finished if its content is complete here, even if a restored record
 * says otherwise.
 */
const needsAction = (phase: FileRecord['record']['phase'], local: LocalBlob | undefined): boolean =>
  ({ uploading: local?.state === 'whole', copying: true, stored: !isPresent(local) })[phase];
const listComplete = (local: ReadonlyMap<string, LocalBlob>): readonly string[] =>
  [...local].flatMap(([sha256, { state }]) => (state === 'whole' ? [sha256] : []));
/** Returns whether no record refers to the content. An unreadable record could refer to any content. */
const isUnreferenced = (sha256: string, { files, unreadable }: FilesSnapshot): boolean =>
  unreadable.size === 0 && files.every((file) => file.sha256 !== sha256);
const isOrphan = (sha256: string, snapshot: FilesSnapshot): boolean =>
  isUnreferenced(sha256, snapshot) && !snapshot.deleted.has(sha256);

/** Returns the unreferenced content that was deleted or is incomplete. Incomplete content was never acknowledged. */
const findGarbage = (local: ReadonlyMap<string, LocalBlob>, snapshot: FilesSnapshot): readonly string[] =>
  [...local].flatMap(([sha256, { state }]) =>
    isUnreferenced(sha256, snapshot) && (snapshot.deleted.has(sha256) || state === 'part') ? [sha256] : [],
  );

/** Creates a record for orphaned content. One per pass is enough, because the write triggers the next pass. */
const recreateRecord = async (
  deps: ReconcilerDeps,
  { orphan, now: snapshot }: { readonly orphan: [string, LocalBlob]; readonly now: FilesSnapshot },
  signal: AbortSignal,
) => {
  const [sha256, { bytes: sizeBytes, name: originalName }] = orphan;
  const isFree = (candidate: string): boolean =>
    FileNameSchema.safeParse(candidate).success && snapshot.files.every((file) => file.name !== candidate);
  const name = [originalName ?? '', `found-${sha256.slice(0, 12)}-${originalName}`].find(isFree) ?? `found-${sha256}`;
  const record = {
    v: 1,
    sha256,
    sizeBytes,
    phase: 'copying',
    atMs: Math.round(deps.clock.now()),
    by: `found on ${deps.replica}`,
  } as const;
  if (await deps.store.create({ name, record, snapshot }, { signal }))
    deps.logger.warn({ name, sha256 }, 'recreated the missing record of a file found on disk');
};

/** Copies a file to this replica if it is missing, and advances the file's phase. */
const reconcileFile = async (deps: ReconcilerDeps, file: FileRecord, signal: AbortSignal): Promise<void> => {
  const { blobs, peers, store } = deps;
  // An upload of the same content is in progress, and it triggers another pass when it finishes.
  if (blobs.isBusy(file.sha256)) return;
  if (!isPresent((await blobs.getBlob(file.sha256)) ?? undefined)) await pull(deps, file, signal);
  if (file.record.phase === 'stored' || deps.isLearner()) return;
  if (file.record.phase === 'uploading') return void (await store.setPhase(file, 'copying', { signal }));
  if (!isMajority(await peers.queryAll(signal), (replica) => hasCompleteCopy(replica, file))) return deps.wakeSoon();
  await store.setPhase(file, 'stored', { signal });
};

/** Copies a file from the first replica that can provide it. */
const pull = async (deps: ReconcilerDeps, file: FileRecord, signal: AbortSignal): Promise<void> => {
  const { blobs, peers, logger } = deps;
  const { name, sha256, sizeBytes } = file;
  let failure: unknown = fileUnavailableError(file);
  const source = (peer: ReplicaHoldings) => (from: number, sourceSignal: AbortSignal) =>
    peers.fetch(peer, { sha256, from, to: sizeBytes }, sourceSignal);
  for (const peer of (await peers.queryAll(signal)).filter(
    (replica) => !replica.isSelf && hasCompleteCopy(replica, file),
  )) {
    if (blobs.isBusy(sha256)) return;
    try {
      if (await blobs.fill(file, { keepBytes: sizeBytes, source: source(peer) }, signal))
        return logger.info({ name, from: peer.name }, 'copied a file from another replica');
    } catch (error) {
      signal.throwIfAborted();
      failure = error;
    }
  }
  throw failure;
};
