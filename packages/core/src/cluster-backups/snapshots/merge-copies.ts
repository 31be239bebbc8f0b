/**
 * Merges the catalog records of all replicas into the snapshots that the API lists, with one entry for each file. Also
 * derives the cluster's backup status and redundancy from those snapshots.
 */

import { AppError } from '../../errors/app-error';
import { stepsOf } from '../../steps/advice';
import type { BackupState, CatalogRecord } from './catalog';
import { summarizeObjectLock } from './object-lock-status';
import { isOffSite } from './off-site-location';
import { dropMisdated, pastOrZero, sortCatalog } from './order';
import { isFromEarlierGeneration, type Lineage } from './protected-snapshots';
import type { BackupStatus, Snapshot } from './reports';
import { isFromFuture } from './snapshot-name';
import { isVerified, type Verification } from './verification';

/** A catalog record with the location of its file: a replica name or an object store location. */
export type CatalogEntry = { readonly replica: string; readonly record: CatalogRecord };
/** The cluster as seen by the replica that handles the request. */
export type CatalogView = Lineage & {
  readonly isReachable: (replica: string) => boolean;
  /** Returns whether a replica was removed from the cluster. If absent, no replica counts as removed. */
  readonly isReplicaRemoved?: (replica: string) => boolean;
};
type Copy = Snapshot['copies'][number];

/** Verification states, best first. A snapshot has the best state of any of its copies. */
const STATES = ['verified', 'pending', 'failed'] as const satisfies readonly Snapshot['state'][];

/**
 * Groups catalog records into snapshots, newest first. Files with the same name but different checksums are different
 * snapshots, because two replicas may have created them in the same second.
 */
export const mergeCopies = (entries: readonly CatalogEntry[], view: CatalogView): Snapshot[] => {
  const files = groupByFile(entries)
    .map((copies) => ({ record: findOriginal(copies)?.record ?? null, snapshot: toSnapshot(copies, view) }))
    .sort(
      ({ snapshot: a }, { snapshot: b }) =>
        compare(b.name, a.name) || STATES.indexOf(a.state) - STATES.indexOf(b.state) || compare(a.sha256, b.sha256),
    );
  return sortCatalog(files, view).map(({ snapshot }) => snapshot);
};

/** Prefers the record of the replica that created or imported the file. The other records were copied from it. */
const findOriginal = (copies: readonly CatalogEntry[]) =>
  copies.find(({ record }) => record.copiedFrom === null) ?? copies[0];

/** Imported snapshots and snapshots from before a restore do not protect the current state. */
const listCurrentAndDated = (snapshots: readonly Snapshot[], nowMs: number): Snapshot[] =>
  dropMisdated(
    snapshots.filter(({ isOfThisCluster }) => isOfThisCluster),
    ({ takenAt }) => Date.parse(takenAt),
    nowMs,
  );

const groupByFile = (entries: readonly CatalogEntry[]): readonly (readonly CatalogEntry[])[] => {
  const files = new Map<string, CatalogEntry[]>();
  for (const entry of entries) {
    const { name, sha256 } = entry.record.manifest;
    const file = `${name} ${sha256}`;
    files.set(file, [...(files.get(file) ?? []), entry]);
  }
  return [...files.values()];
};

const compare = (a: string, b: string): number => (a < b ? -1 : Number(a > b));

const toSnapshot = (entries: readonly CatalogEntry[], view: CatalogView): Snapshot => {
  const sorted = entries.toSorted((a, b) => compare(a.replica, b.replica));
  const first = findOriginal(sorted);
  if (first === undefined) throw new AppError('INTERNAL', { message: 'a cluster backup is listed without any copy' });
  const { manifest } = first.record;
  const copies = sorted.map(
    ({ replica, record }): Copy => ({
      replica,
      copiedFrom: record.copiedFrom,
      isReachable: view.isReachable(replica),
      ...(view.isReplicaRemoved?.(replica) === true ? { isReplicaRemoved: true } : {}),
      verification: toCopyVerification(record.verification),
    }),
  );
  const { cluster } = manifest;
  return {
    name: manifest.name,
    origin: manifest.origin,
    takenAt: iso(manifest.takenAtMs),
    currentAt: iso(Math.max(...sorted.map(({ record }) => record.currentAtMs))),
    sizeBytes: manifest.sizeBytes,
    sha256: manifest.sha256,
    ...(manifest.encoding === undefined ? {} : { encoding: manifest.encoding }),
    revision: manifest.revision,
    keys: manifest.keys,
    isOfThisCluster: cluster !== null && cluster.clusterId === view.clusterId && cluster.generation === view.generation,
    ...(isFromEarlierGeneration(first.record, view) ? { isFromEarlierGeneration: true } : {}),
    generation: cluster?.generation ?? null,
    durationMs: manifest.durationMs,
    copies,
    state:
      STATES.find((state) =>
        copies.some(({ verification, isReplicaRemoved }) => isReplicaRemoved !== true && verification.state === state),
      ) ?? 'pending',
  };
};

const toCopyVerification = (verification: Verification | null): Copy['verification'] =>
  verification === null
    ? { state: 'pending', at: null, checks: [], restoreMs: null }
    : {
        state: isVerified(verification) ? 'verified' : 'failed',
        at: iso(verification.atMs),
        checks: verification.checks,
        restoreMs: verification.restoreMs,
      };

/** Returns the verified copies, except those on removed replicas. */
const verifiedCopies = ({ copies }: Pick<Snapshot, 'copies'>): readonly Copy[] =>
  copies.filter(({ verification, isReplicaRemoved }) => isReplicaRemoved !== true && verification.state === 'verified');

/**
 * Selects the snapshots that determine the backup status, so that callers can cache them: the newest verified one, the
 * newest one that is verified off-host, and the most recently verified one.
 *
 * The selection is valid until `untilMs`. It expires immediately if a future timestamp was ignored, because that
 * timestamp becomes valid as time passes.
 */
export const selectStatusSnapshots = (
  snapshots: readonly Snapshot[],
  nowMs: number,
): { readonly snapshots: readonly Snapshot[]; readonly untilMs: number } => {
  const { verified, offHost, restored, hasFuture } = findNewestByCategory(snapshots, nowMs);
  return {
    snapshots: snapshots.filter((snapshot) =>
      [verified, offHost, restored].some((found) => found?.snapshot === snapshot),
    ),
    untilMs: hasFuture ? nowMs : Number.POSITIVE_INFINITY,
  };
};

type Candidate = { readonly snapshot: Snapshot; readonly at: string; readonly restoreMs?: number | null };

const findNewestByCategory = (snapshots: readonly Snapshot[], nowMs: number) => {
  const newest: Partial<Record<'verified' | 'offHost' | 'restored', Candidate>> & { hasFuture: boolean } = {
    hasFuture: snapshots.some(({ takenAt }) => isFromFuture(Date.parse(takenAt), nowMs)),
  };
  const offer = (category: 'verified' | 'offHost' | 'restored', candidate: Candidate): boolean => {
    if (candidate.at <= (newest[category]?.at ?? '')) return true;
    const isPast = !isFromFuture(Date.parse(candidate.at), nowMs);
    if (isPast) newest[category] = candidate;
    else newest.hasFuture = true;
    return isPast;
  };
  for (const snapshot of listCurrentAndDated(snapshots, nowMs)) {
    const copies = verifiedCopies(snapshot);
    // If a wrong clock put `currentAt` in the future, fall back to the creation time.
    const offerSnapshot = (category: 'verified' | 'offHost') =>
      offer(category, { snapshot, at: snapshot.currentAt }) || offer(category, { snapshot, at: snapshot.takenAt });
    if (copies.length > 0) offerSnapshot('verified');
    if (copies.length > 1 || copies.some(({ replica }) => isOffSite(replica))) offerSnapshot('offHost');
    for (const { verification } of copies)
      offer('restored', { snapshot, at: verification.at ?? '', restoreMs: verification.restoreMs });
  }
  return newest;
};

/** Computes the cluster's backup status from the replicas' backup states and the merged snapshots. */
export const computeBackupStatus = (
  states: readonly BackupState[],
  snapshots: readonly Snapshot[],
  nowMs: number,
): BackupStatus => {
  const { verified, offHost, restored } = findNewestByCategory(snapshots, nowMs);
  const ageOf = (candidate: Candidate | undefined): number | null =>
    candidate === undefined ? null : Math.max(0, nowMs - Date.parse(candidate.at));
  const targetAges = states.filter(({ policy }) => policy.enabled).map(({ policy }) => policy.targetAgeMs);
  const objectLock = summarizeObjectLock(states, nowMs);
  return {
    replicas: states.map(toReplicaStatus),
    newestVerifiedAgeMs: ageOf(verified),
    newestOffHostAgeMs: ageOf(offHost),
    targetAgeMs: targetAges.length === 0 ? null : Math.min(...targetAges),
    restoreMs: restored?.restoreMs ?? null,
    ...(objectLock !== null && { objectLock }),
  };
};

const toReplicaStatus = ({
  replica,
  policy,
  freeBytes,
  lastSuccessAtMs,
  lastFailure,
  nextAtMs,
  offSite,
  ping,
}: BackupState): BackupStatus['replicas'][number] => ({
  replica,
  enabled: policy.enabled,
  intervalMs: policy.intervalMs,
  dir: policy.dir,
  retention: policy.retention,
  freeBytes,
  lastSuccessAt: isoOrNull(lastSuccessAtMs),
  lastFailure: toApiFailure(lastFailure),
  nextAt: isoOrNull(nextAtMs),
  ...(offSite === undefined
    ? {}
    : {
        offSite: {
          place: offSite.place,
          lastSuccessAt: isoOrNull(offSite.lastSuccessAtMs),
          lastFailure: toApiFailure(offSite.lastFailure),
        },
      }),
  ...(ping === undefined
    ? {}
    : { ping: { lastSuccessAt: isoOrNull(ping.lastSuccessAtMs), lastFailure: toApiFailure(ping.lastFailure) } }),
});

const toApiFailure = (failure: BackupState['lastFailure']): BackupStatus['replicas'][number]['lastFailure'] =>
  failure === null
    ? null
    : { at: iso(failure.atMs), code: failure.code, message: failure.message, hint: failure.hint, ...stepsOf(failure) };

const iso = (ms: number): string => new Date(ms).toISOString();
const isoOrNull = (ms: number | null): string | null => (ms === null ? null : iso(ms));

/** Summarizes how well the verified snapshots are protected against the loss of a disk. */
export type BackupRedundancy = {
  /** The time of the newest verified snapshot that survives the loss of any one data disk, or null if none does. */
  readonly newestSafeAtMs: number | null;
  /** The only replica with a verified copy of the newest verified snapshot. Null if there are several or none. */
  readonly soleBackupHolder: string | null;
  /** Removed replicas whose verified snapshots are newer than any verified snapshot that the cluster still has. */
  readonly gone: readonly string[];
};

/** Computes the redundancy summary for the backup health checks. `snapshots` must be sorted newest first. */
export const summarizeBackupRedundancy = (
  states: readonly BackupState[],
  snapshots: readonly Snapshot[],
  nowMs: number,
): BackupRedundancy => {
  const currentSnapshots = snapshots.filter(({ isOfThisCluster }) => isOfThisCluster);
  const onSeparateDisk = new Set(
    states.flatMap(({ replica, isOnDataDisk }) => (isOnDataDisk === false ? [replica] : [])),
  );
  const isSafe = (copies: readonly Copy[]): boolean =>
    copies.length > 1 || copies.some(({ replica }) => isOffSite(replica) || onSeparateDisk.has(replica));
  const safe = listCurrentAndDated(snapshots, nowMs)
    .filter((snapshot) => isSafe(verifiedCopies(snapshot)))
    .map(({ currentAt, takenAt }) => pastOrZero(Date.parse(currentAt), nowMs) || Date.parse(takenAt));
  const newest = currentSnapshots.find((snapshot) => verifiedCopies(snapshot).length > 0);
  const [lone, ...others] = newest === undefined ? [] : verifiedCopies(newest);
  const lost = currentSnapshots
    .slice(0, newest && currentSnapshots.indexOf(newest))
    .flatMap(({ copies }) => copies.filter(isLost));
  return {
    newestSafeAtMs: safe.length === 0 ? null : Math.max(...safe),
    soleBackupHolder: others.length === 0 ? (lone?.replica ?? null) : null,
    gone: [...new Set(lost.map(({ replica }) => replica))].toSorted(),
  };
};

const isLost = ({ isReplicaRemoved, verification }: Copy): boolean =>
  isReplicaRemoved === true && verification.state === 'verified';
