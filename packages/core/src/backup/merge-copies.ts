/** From the records of all replicas to snapshots as people see them: the copies of one file together, newest first. */
import type { BackupStatus, Snapshot } from '../api/backups';
import { AppError } from '../errors/app-error';
import type { BackupState, CatalogueRecord } from './catalogue';
import { isFromEarlierGeneration, type Lineage } from './held';
import { isOffSite } from './off-site-place';
import { isFromFuture } from './snapshot-name';
import { isVerified, type Verification } from './verification';

export type CatalogueEntry = { readonly replica: string; readonly record: CatalogueRecord };
/** How the cluster looks from the replica that answers. */
export type CatalogueView = Lineage & {
  readonly isReachable: (replica: string) => boolean;
  /** Whether its host is a member no more. Absent: all are. */
  readonly isReplicaRemoved?: (replica: string) => boolean;
};
type Copy = Snapshot['copies'][number];

/** Best first: one verified copy makes a snapshot verified, and one that may still turn out well is better than none. */
const STATES = ['verified', 'not-yet', 'failed'] as const satisfies readonly Snapshot['state'][];

/** Files of one name that are not the same file are different snapshots: two replicas may have taken theirs in the same second. */
export const mergeCopies = (entries: readonly CatalogueEntry[], view: CatalogueView): Snapshot[] =>
  filesIn(entries)
    .map((copies) => snapshotOf(copies, view))
    .toSorted(
      (one, other) =>
        compare(other.name, one.name) ||
        STATES.indexOf(one.state) - STATES.indexOf(other.state) ||
        compare(one.sha256, other.sha256),
    );

/** The copies of each file together. */
const filesIn = (entries: readonly CatalogueEntry[]): readonly (readonly CatalogueEntry[])[] => {
  const files = new Map<string, CatalogueEntry[]>();
  for (const entry of entries) {
    const { name, sha256 } = entry.record.manifest;
    const file = `${name} ${sha256}`;
    files.set(file, [...(files.get(file) ?? []), entry]);
  }
  return [...files.values()];
};

const compare = (one: string, other: string): number => (one < other ? -1 : Number(one > other));

const snapshotOf = (entries: readonly CatalogueEntry[], view: CatalogueView): Snapshot => {
  const sorted = entries.toSorted((one, other) => compare(one.replica, other.replica));
  // Whoever took it or was given it knows most of it; copies hold what they were told.
  const first = sorted.find(({ record }) => record.copiedFrom === null) ?? sorted[0];
  if (first === undefined) throw new AppError('INTERNAL', { message: 'a cluster backup is listed without any copy' });
  const { manifest } = first.record;
  const copies = sorted.map(
    ({ replica, record }): Copy => ({
      replica,
      copiedFrom: record.copiedFrom,
      isReachable: view.isReachable(replica),
      ...(view.isReplicaRemoved?.(replica) === true ? { isReplicaRemoved: true } : {}),
      verification: verificationOf(record.verification),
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
      ) ?? 'not-yet',
  };
};

const verificationOf = (verification: Verification | null): Copy['verification'] =>
  verification === null
    ? { state: 'not-yet', at: null, checks: [], restoreMs: null }
    : {
        state: isVerified(verification) ? 'verified' : 'failed',
        at: iso(verification.atMs),
        checks: verification.checks,
        restoreMs: verification.restoreMs,
      };

/** Copies that would really help: verified, on hosts that there are. */
const verifiedCopies = ({ copies }: Pick<Snapshot, 'copies'>): readonly Copy[] =>
  copies.filter(({ verification, isReplicaRemoved }) => isReplicaRemoved !== true && verification.state === 'verified');

/**
 * Of all snapshots the few that tell how backups stand now: the newest that is verified, the newest that is so off its host, and the one that was restored last.
 * `untilMs`: up to when they are the ones; by then a time that a wrong clock wrote has come.
 */
export const tellingOf = (
  snapshots: readonly Snapshot[],
  nowMs: number,
): { readonly snapshots: readonly Snapshot[]; readonly untilMs: number } => {
  const { verified, offHost, restored, hasFuture } = newestOf(snapshots, nowMs);
  return {
    snapshots: [verified, offHost, restored].flatMap((one) => one?.snapshot ?? []),
    untilMs: hasFuture ? nowMs : Number.POSITIVE_INFINITY,
  };
};

type Newest = { readonly snapshot: Snapshot; readonly at: string; readonly restoreMs?: number | null };

const newestOf = (snapshots: readonly Snapshot[], nowMs: number) => {
  const newest: Partial<Record<'verified' | 'offHost' | 'restored', Newest>> & { hasFuture: boolean } = {
    hasFuture: false,
  };
  const offer = (as: 'verified' | 'offHost' | 'restored', one: Newest): boolean => {
    if (one.at <= (newest[as]?.at ?? '')) return true;
    const isPast = !isFromFuture(Date.parse(one.at), nowMs);
    if (isPast) newest[as] = one;
    else newest.hasFuture = true;
    return isPast;
  };
  for (const snapshot of snapshots) {
    // What was imported from elsewhere, or is from before a restore, proves nothing about the present state.
    const copies = snapshot.isOfThisCluster ? verifiedCopies(snapshot) : [];
    // One that a wrong clock found "still current" is as old as itself.
    const offerAs = (as: 'verified' | 'offHost') =>
      offer(as, { snapshot, at: snapshot.currentAt }) || offer(as, { snapshot, at: snapshot.takenAt });
    if (copies.length > 0) offerAs('verified');
    if (copies.length > 1 || copies.some(({ replica }) => isOffSite(replica))) offerAs('offHost');
    for (const { verification } of copies)
      offer('restored', { snapshot, at: verification.at ?? '', restoreMs: verification.restoreMs });
  }
  return newest;
};

/** How backups stand, from what each replica told and what lies on their disks. */
export const backupStatusOf = (
  states: readonly BackupState[],
  snapshots: readonly Snapshot[],
  nowMs: number,
): BackupStatus => {
  const { verified, offHost, restored } = newestOf(snapshots, nowMs);
  const ageOf = (one: Newest | undefined): number | null =>
    one === undefined ? null : Math.max(0, nowMs - Date.parse(one.at));
  const promised = states.filter(({ policy }) => policy.enabled).map(({ policy }) => policy.targetAgeMs);
  return {
    replicas: states.map(replicaOf),
    newestVerifiedAgeMs: ageOf(verified),
    newestOffHostAgeMs: ageOf(offHost),
    targetAgeMs: promised.length === 0 ? null : Math.min(...promised),
    restoreMs: restored?.restoreMs ?? null,
  };
};

const replicaOf = ({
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
  lastFailure: failureOf(lastFailure),
  nextAt: isoOrNull(nextAtMs),
  ...(offSite === undefined
    ? {}
    : {
        offSite: {
          place: offSite.place,
          lastSuccessAt: isoOrNull(offSite.lastSuccessAtMs),
          lastFailure: failureOf(offSite.lastFailure),
        },
      }),
  ...(ping === undefined
    ? {}
    : { ping: { lastSuccessAt: isoOrNull(ping.lastSuccessAtMs), lastFailure: failureOf(ping.lastFailure) } }),
});

const failureOf = (failure: BackupState['lastFailure']): BackupStatus['replicas'][number]['lastFailure'] =>
  failure === null ? null : { at: iso(failure.atMs), code: failure.code, message: failure.message, hint: failure.hint };

const iso = (ms: number): string => new Date(ms).toISOString();
const isoOrNull = (ms: number | null): string | null => (ms === null ? null : iso(ms));

/** Where the newest proof lies. `newestSafeAtMs`: of the newest that survives the loss of any one disk of the data; null: none does. */
export type BackupPlaces = {
  readonly newestSafeAtMs: number | null;
  /** The only replica that has the newest verified one; null: several, or none. */
  readonly loneReplica: string | null;
  /** Hosts that are members no more, and have what is newer than anything that is verified on living ones. */
  readonly gone: readonly string[];
};

export const backupPlacesOf = (states: readonly BackupState[], snapshots: readonly Snapshot[]): BackupPlaces => {
  const own = snapshots.filter(({ isOfThisCluster }) => isOfThisCluster);
  const apart = new Set(states.flatMap(({ replica, isOnDataDisk }) => (isOnDataDisk === false ? [replica] : [])));
  const isSafe = (copies: readonly Copy[]): boolean =>
    copies.length > 1 || copies.some(({ replica }) => isOffSite(replica) || apart.has(replica));
  const safe = own.filter((one) => isSafe(verifiedCopies(one))).map(({ currentAt }) => Date.parse(currentAt));
  const newest = own.find((one) => verifiedCopies(one).length > 0);
  const [lone, ...others] = newest === undefined ? [] : verifiedCopies(newest);
  const lost = own
    .filter(({ name }) => newest === undefined || name > newest.name)
    .flatMap(({ copies }) => copies.filter(isLost));
  return {
    newestSafeAtMs: safe.length === 0 ? null : Math.max(...safe),
    loneReplica: others.length === 0 ? (lone?.replica ?? null) : null,
    gone: [...new Set(lost.map(({ replica }) => replica))].toSorted(),
  };
};

const isLost = ({ isReplicaRemoved, verification }: Copy): boolean =>
  isReplicaRemoved === true && verification.state === 'verified';
