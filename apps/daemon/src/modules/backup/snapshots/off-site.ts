/** Copies in an object store: one look at what is to be brought there and what is to go. A backup that is not there yet is a backup all the same. */
import type { Snapshot } from '@quorate/core/api/backups';
import type { OffSiteState } from '@quorate/core/backup/follow-up';
import { NEVER_FOLLOWED, wentWell, wentWrong } from '@quorate/core/backup/follow-up';
import { lineFor, planOffSitePrune, planUploads, sharedRetention, type Upload } from '@quorate/core/backup/off-site';
import { errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { ObjectStore } from '@quorate/host/object-store';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import { type BucketDeps, type BucketPlace, bringCopy, lookIntoBucket, removeCopies } from './bucket';
import { type OwnerDeps, renewOwnership } from './bucket-owner';
import type { ReplicaNow } from './choose-replica';
import type { OwnState } from './own-state';
import type { BackupsStore } from './store';

/** Where the copies of this cluster lie: its own, and those that it has from before. */
export type OffSitePlaces = {
  readonly own: BucketPlace;
  readonly former: readonly BucketPlace[];
  /** As earlier versions listed its own. */
  readonly earlier: string;
  /** Somebody else writes there: nothing more is done there. */
  readonly isContested: boolean;
};

export type OffSiteDeps = Omit<BucketDeps, 'objects' | 'store' | 'own' | 'former' | 'bytesPerSecond'> & {
  readonly bytesPerSecond: () => number;
  readonly places: (signal: AbortSignal) => Promise<OffSitePlaces>;
  readonly owner: Pick<OwnerDeps, 'marks' | 'runsSinceMs' | 'onRival'>;
  readonly store: BucketDeps['store'] & Pick<BackupsStore, 'states' | 'deletions'>;
  readonly state: OwnState;
  /** All that the cluster knows of, newest first. */
  readonly snapshots: (signal: AbortSignal) => Promise<readonly Snapshot[]>;
  readonly replicas: () => readonly ReplicaNow[];
  /** Connects; keys are read anew each time. */
  readonly open: () => Promise<ObjectStore>;
  /** One more attempt that failed. */
  readonly onFailed: () => void;
};

/** What others do there is found out so often; each time costs a request, which may cost money. */
const LOOK_EVERY_MS = 600_000;
/** Before that nothing is pruned there: whoever else keeps its copies in this place has looked there by then, and said so. */
const UNOPPOSED_MS = LOOK_EVERY_MS + 60_000;

type Todo = {
  readonly uploads: readonly Upload[];
  /** What somebody wants gone, of earlier lineages too. */
  readonly wished: readonly { readonly at: BucketPlace; readonly name: string }[];
  readonly superfluous: readonly string[];
  readonly isLookDue: boolean;
};

/** One turn. Throws what the object store refuses: the state holds it then. */
export const createOffSiteTurn = (deps: OffSiteDeps) => {
  const { state, clock } = deps;
  let lookedAtMs: number | null = null;
  /** Since when this run leaves its marks there, and finds them again. */
  let owned: { readonly place: string; readonly sinceMs: number } | null = null;

  return async (signal: OutwardPass): Promise<void> => {
    const places = await deps.places(signal);
    const { place } = places.own;
    const now = (): OffSiteState => ({ ...(state.now().offSite ?? NEVER_FOLLOWED), place });
    await state.load(signal);
    if (state.now().offSite?.place !== place) state.follow({ offSite: now() });
    // Whoever is not told of stands in no line.
    await state.tell(signal);
    if (places.isContested) return;
    const isOld = lookedAtMs === null || clock.monotonic() - lookedAtMs >= LOOK_EVERY_MS;
    const isOurs = owned?.place === place && clock.monotonic() - owned.sinceMs >= UNOPPOSED_MS;
    const todo = await plan(deps, { places, isOld, isOurs, isFailing: now().failuresInRow > 0 }, signal);
    if (todo.uploads.length + todo.wished.length + todo.superfluous.length === 0 && !todo.isLookDue) return;
    try {
      const brought = await work(deps, { ...todo, places }, signal);
      if (todo.isLookDue) lookedAtMs = clock.monotonic();
      if (owned?.place !== place) owned = { place, sinceMs: clock.monotonic() };
      if (brought > 0 || now().lastFailure !== null) state.follow({ offSite: { ...wentWell(clock.now()), place } });
    } catch (error) {
      signal.throwIfAborted();
      deps.onFailed();
      state.follow({ offSite: { ...wentWrong(now(), toAppError(error), clock.now()), place } });
      throw error;
    } finally {
      await state.tell(signal);
    }
  };
};

type Standing = {
  readonly places: OffSitePlaces;
  readonly isOld: boolean;
  readonly isOurs: boolean;
  readonly isFailing: boolean;
};

const plan = async (
  deps: OffSiteDeps,
  { places, isOld, isOurs, isFailing }: Standing,
  signal: AbortSignal,
): Promise<Todo> => {
  const { store, replica } = deps;
  const { place } = places.own;
  const nowMs = deps.clock.now();
  const states = await store.states(signal);
  const deletions = await store.deletions(signal);
  const snapshots = await deps.snapshots(signal);
  const there = new Set(deps.replicas().flatMap(({ name, isReachable }) => (isReachable ? [name] : [])));
  const line = lineFor(place, states, (one) => one === replica || there.has(one));
  const retention = sharedRetention(place, states);
  const isKeeper = line[0]?.replica === replica;
  return {
    uploads: planUploads(snapshots, {
      self: replica,
      place,
      line,
      retention,
      unwanted: new Set(deletions.map(({ name }) => name)),
      nowMs,
    }),
    wished: isKeeper
      ? [places.own, ...places.former].flatMap((at) =>
          deletions.flatMap((wish) => (wish.replica === at.place ? [{ at, name: wish.name }] : [])),
        )
      : [],
    // What this lineage has brought, and nothing else.
    superfluous: isKeeper && isOurs ? planOffSitePrune(snapshots, { place, retention, nowMs }) : [],
    // What failed is tried again, also when there is nothing to do: so that it is known when it works again.
    isLookDue: isFailing || (isKeeper && isOld),
  };
};

/** Resolves to how many copies were brought. One that is broken does not keep the others. */
const work = async (
  deps: OffSiteDeps,
  todo: Todo & { readonly places: OffSitePlaces },
  signal: OutwardPass,
): Promise<number> => {
  const { uploads, wished, superfluous, isLookDue, places } = todo;
  const { own, former } = places;
  const objects = await deps.open();
  try {
    const bucket: BucketDeps = { ...deps, objects, own, former, bytesPerSecond: deps.bytesPerSecond() };
    await renewOwnership({ ...deps.owner, objects, own, replica: deps.replica, clock: deps.clock }, signal);
    await removeCopies(bucket, wished, signal);
    if (isLookDue) await lookIntoBucket(bucket, signal);
    if (isLookDue) await forgetEarlier(deps, places.earlier, signal);
    const known = new Set(isLookDue ? (await deps.store.listOf(own.place, signal)).map(({ name }) => name) : []);
    let brought = 0;
    const broken: unknown[] = [];
    for (const upload of uploads) {
      if (known.has(upload.name)) continue;
      try {
        if (await bringCopy(bucket, upload, signal)) brought += 1;
      } catch (error) {
        if (!isAppError(error, 'SNAPSHOT_CORRUPT')) throw error;
        deps.logger.warn(
          { name: upload.name, chain: errorChain(error) },
          'failed to upload a backup to the object store',
        );
        broken.push(error);
      }
    }
    await removeCopies(
      bucket,
      superfluous.map((name) => ({ at: own, name })),
      signal,
    );
    if (broken.length > 0) throw broken[0];
    return brought;
  } finally {
    objects.close();
  }
};

/** What was listed under the name that the place had before is found under the present one; once no replica goes by the former. */
const forgetEarlier = async ({ store }: OffSiteDeps, earlier: string, signal: AbortSignal): Promise<void> => {
  if ((await store.states(signal)).some(({ offSite }) => offSite?.place === earlier)) return;
  for (const { name } of await store.listOf(earlier, signal))
    await store.forget({ replica: earlier, name }, { signal });
};
