/** One look at whether a backup is due here; taken, or found still current. What the loop around it does again and again. */
import type { BackupState, CatalogueRecord } from '@quorate/core/backup/catalogue';
import { planBackup } from '@quorate/core/backup/plan-backup';
import { isVerified } from '@quorate/core/backup/verification';
import { errorChain } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Held } from '../../../platform/store/held-key';
import { type Changes, createBookkeepingTest, lookForChanges } from './changes-since';
import type { ReplicaNow } from './choose-replica';
import { BACKUP_QUEUE } from './here';
import type { OwnState } from './own-state';
import { listSnapshots } from './snapshot-dir';
import type { BackupsStore } from './store';
import type { BackupTaker } from './take-snapshot';

export type PeriodicDeps = {
  readonly store: Pick<BackupsStore, 'list' | 'states' | 'change' | 'turn'>;
  readonly state: OwnState;
  readonly taker: Pick<BackupTaker, 'take' | 'prune'>;
  readonly stillness: Stillness;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly replicas: () => readonly ReplicaNow[];
  /** Of this cluster, now: older generations and other clusters tell nothing. */
  readonly cluster: () => {
    readonly clusterId: string;
    readonly generation: number /** 0: it is the first. */;
    readonly generationSinceMs: number;
  };
};

type Found = { readonly replica: string; readonly name: string; readonly record: CatalogueRecord };
type Known = { readonly states: readonly BackupState[]; readonly found: readonly Found[] };

/** After a restore, an undo or a recovery the next may follow: one snapshot is taken when that has settled. */
const SETTLED_MS = 300_000;
/** A turn ends so long after its replica died. */
const TURN = { ttlSeconds: 30, keepMs: 8_000 };

/** One turn. Throws what the taking throws: the state holds it then, and says when it is tried again. */
export const createPeriodicTurn = (deps: PeriodicDeps) => {
  const { state, clock, taker } = deps;
  const { replica } = state.now();
  const startedMs = clock.now();
  let known: Known = { states: [], found: [] };

  const look = async (signal: AbortSignal) => {
    const { policy, lastSuccessAtMs } = state.now();
    const { generationSinceMs } = deps.cluster();
    // Without a quorum the backup goes on with what was known last.
    known = await readKnown(deps, signal).catch(() => known);
    const own = known.found.filter((one) => one.replica === replica);
    const counted = policy.each ? own : known.found;
    // A success that could not be entered in the catalogue yet counts too; one of before a restore does not.
    const ownSuccess = lastSuccessAtMs === null || lastSuccessAtMs < generationSinceMs ? [] : [lastSuccessAtMs];
    const takenAtMs = [...counted.map(({ record }) => record.currentAtMs), ...ownSuccess];
    const sinceMs = generationSinceMs === 0 ? startedMs : Math.max(startedMs, generationSinceMs + SETTLED_MS);
    const plan = planBackup({
      nowMs: clock.now(),
      own: state.now(),
      states: known.states,
      replicas: deps.replicas(),
      takenAtMs,
      sinceMs,
    });
    return { newest: newestOf(own), plan };
  };

  return async (signal: AbortSignal): Promise<void> => {
    const { policy } = state.now();
    const { newest, plan } = await look(signal);
    const isStill = await deps.stillness.isStill(revisionOf(newest), signal).catch(() => false);
    if (!policy.enabled || !plan.isDue) {
      state.planned(policy.enabled ? plan.nextAtMs : null);
      await taker.prune(signal);
      return state.tell(signal);
    }
    if (isStill && newest !== null && (await stamp(deps, newest, signal))) return state.tell(signal);
    const take = async (): Promise<void> => void (await taker.take({ origin: 'scheduled', signal }));
    if (policy.each) return take();
    // Whoever had the turn before may just have taken it.
    await inTurn(deps, async () => ((await look(signal)).plan.isDue ? take() : state.tell(signal)), signal);
  };
};

/**
 * One for the cluster is begun by one replica at a time, also where all of them look at an empty catalogue in the same moment. Without a quorum nobody can
 * give the turn: then two snapshots are better than none.
 */
const inTurn = async (
  { store, state, clock, logger }: PeriodicDeps,
  act: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> => {
  let held: Held | null;
  try {
    held = await store.turn({ ttlSeconds: TURN.ttlSeconds, by: `${state.now().replica} ${clock.now()}` }, signal);
  } catch (error) {
    signal.throwIfAborted();
    logger.warn(
      { chain: errorChain(error) },
      'failed to acquire the cluster-wide backup lock; creating the backup on this replica anyway',
    );
    return act();
  }
  if (held === null) return state.tell(signal);
  const done = new AbortController();
  const keeping = keep(held, clock, AbortSignal.any([signal, done.signal]));
  try {
    await act();
  } finally {
    done.abort();
    await keeping;
    await held.release();
  }
};

/** Until the signal aborts. A turn that is lost takes nothing back: the snapshot is under way. */
const keep = async (held: Held, clock: Pick<Clock, 'sleep'>, signal: AbortSignal): Promise<void> => {
  while (!signal.aborted) {
    await clock.sleep(TURN.keepMs, signal).catch(() => undefined);
    if (!signal.aborted) await held.keep(signal).catch(() => false);
  }
};

const readKnown = async ({ store, cluster }: PeriodicDeps, signal: AbortSignal): Promise<Known> => {
  const { clusterId, generation } = cluster();
  const list = await store.list(signal);
  const states = await store.states(signal);
  const found = list.flatMap(({ replica, name, record }): Found[] => {
    const of = record?.manifest.cluster;
    return record !== null && of?.clusterId === clusterId && of.generation === generation
      ? [{ replica, name, record }]
      : [];
  });
  return { states, found };
};

/** By what is in it: a name is only as good as the clock that it was made by. */
const newestOf = (own: readonly Found[]): Found | null =>
  own.toSorted(
    (one, other) => Number((revisionOf(other) ?? 0n) - (revisionOf(one) ?? 0n)) || (one.name < other.name ? 1 : -1),
  )[0] ?? null;

const revisionOf = (newest: Found | null): bigint | null => {
  const revision = newest?.record.manifest.revision;
  return revision == null ? null : BigInt(revision);
};

/** Says of the newest snapshot that it is as good as a new one. False: it is not, because its file is gone or did not stand the test. */
const stamp = async (
  { store, state, clock, logger }: PeriodicDeps,
  { replica, name, record }: Found,
  signal: AbortSignal,
): Promise<boolean> => {
  if (record.verification !== null && !isVerified(record.verification)) return false;
  if (!(await listSnapshots(state.now().policy.dir)).includes(name)) return false;
  const currentAtMs = clock.now();
  const stamped = await store.change(
    { replica, name },
    (before) => (before === null ? undefined : { ...before, currentAtMs }),
    { signal },
  );
  if (stamped === null) return false;
  state.succeeded();
  logger.info({ name }, 'skipping the scheduled backup, because nothing has changed since the latest backup');
  return true;
};

/**
 * Whether nothing has changed since a snapshot: then it is as good as a new one, and is stamped instead of taken again.
 * Reads on in the history at each call, because etcd keeps only an hour of it: whoever asks often sees all of it. After something has changed it reads
 * nothing more until there is a newer snapshot.
 */
export const createStillness = (etcd: Parameters<typeof lookForChanges>[0], replicas: () => readonly string[]) => {
  let base: bigint | null = null;
  let seen: Changes = { isChanged: true, upTo: 0n };
  return {
    /** True: nothing but bookkeeping is newer than this revision. Null: there is no snapshot, and so nothing to compare with. */
    isStill: async (revision: bigint | null, signal: AbortSignal): Promise<boolean> => {
      if (revision === null) return false;
      if (revision !== base) {
        base = revision;
        seen = { isChanged: false, upTo: revision };
      }
      if (!seen.isChanged)
        seen = await lookForChanges(
          etcd,
          { from: seen.upTo + 1n, isInternal: createBookkeepingTest(BACKUP_QUEUE, replicas()) },
          signal,
        );
      return !seen.isChanged;
    },
  };
};
export type Stillness = ReturnType<typeof createStillness>;
