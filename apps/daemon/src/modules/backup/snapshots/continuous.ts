/**
 * One turn at the continuous copy: brings every revision to the object store, each second, until it fails or the turn is lost. The turn only saves double work:
 * two that bring the same revisions bring the same. Where history is gone before it was brought, it begins anew behind the present revision, with another snapshot.
 */
import { setMaxListeners } from 'node:events';
import type { Snapshot } from '@quorate/core/api/backups';
import { type ContinuousRow, createSuperfluousTest, segmentName, TELL_EVERY_MS } from '@quorate/core/backup/continuous';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { ObjectStore } from '@quorate/host/object-store';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { OutwardGate, OutwardPass } from '@quorate/kit/outward-gate';
import type { ClusterKey } from '@quorate/pki/seal';
import type { BucketPlace } from './bucket';
import { type ContinuousStore, isOfCopyItself, type Revision } from './continuous-store';
import { listLyingSnapshots, listSegments, sealSegment } from './segments';

export type ContinuousDeps = {
  readonly store: ContinuousStore;
  readonly gate: Pick<OutwardGate, 'pass'>;
  readonly replica: string;
  readonly generation: number;
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'sleep'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly clusterKey: () => ClusterKey | null;
  readonly open: () => Promise<ObjectStore>;
  /** `changes`: the folder of the segments. Null: somebody else writes there. */
  readonly place: (signal: AbortSignal) => Promise<(BucketPlace & { readonly changes: string }) | null>;
  /** Throws where somebody else writes there. */
  readonly claim: (objects: ObjectStore, own: BucketPlace, pass: OutwardPass) => Promise<void>;
  /** All that the cluster knows of, newest first. */
  readonly snapshots: (signal: AbortSignal) => Promise<readonly Snapshot[]>;
  /** It is verified and brought there like any other. */
  readonly takeSnapshot: (signal: AbortSignal) => Promise<unknown>;
  /** An item each time that this replica has become the leader. */
  readonly elections: (signal: AbortSignal) => AsyncIterable<unknown>;
  /** How it stands has changed. */
  readonly onNews: () => void;
};

const EVERY_MS = 1_000;
const KEEP_MS = 500;
/** For one object, and for etcd's next word when it has more. */
const PATIENCE_MS = 15_000;
/** Revisions are never cut: one may be larger. */
const SEGMENT_BYTES = 2 * 1024 * 1024;
/** With nothing but its own record: well before etcd forgets that history, so that another replica can go on. */
const QUIET_MS = 5 * 60_000;
/** Where no snapshots are taken otherwise, so that a replay does not grow without end. */
const LONG = { ms: 24 * 3_600_000, revisions: 100_000n };
/** After a snapshot that has not become a base, as when it failed its verification. */
const TAKE_AGAIN_MS = 5 * 60_000;
/** For a lease that nobody could tell of: better kept too long. */
const UNKNOWN_LEASE_SECONDS = 30 * 86_400;
const LEASES_KEPT = 10_000;

type Turn = ContinuousDeps & {
  readonly objects: ObjectStore;
  readonly at: BucketPlace & { readonly changes: string };
  readonly pass: OutwardPass;
  /** As it is now; it is told every few seconds. */
  readonly row: ContinuousRow;
};

/** Waits for the turn and has it. Throws why it ended; the record says so too. */
export const copyContinuously = async (deps: ContinuousDeps, given: OutwardPass): Promise<void> => {
  const { store, clock } = deps;
  if (deps.clusterKey() === null || (await deps.place(given)) === null) return;
  const held = await waitForTurn(deps, given);
  const over = new AbortController();
  const pass = AbortSignal.any([given, over.signal]) as OutwardPass;
  setMaxListeners(0, pass);
  const keep = async (): Promise<void> => {
    // Without a quorum nobody takes it over, and what this member has is still worth bringing.
    while (await held.keep(pass).catch(() => true)) await clock.sleep(KEEP_MS, pass);
  };
  const running = [keep()];
  running[0]?.catch(() => undefined);
  let row: ContinuousRow | null = null;
  let objects: ObjectStore | null = null;
  try {
    const at = await deps.place(pass);
    if (at === null) return;
    row = await goOnFrom(deps, at.place, pass);
    objects = await deps.open();
    const turn: Turn = { ...deps, objects, at, pass, row };
    await deps.claim(objects, at, deps.gate.pass(withTimeout(pass, PATIENCE_MS)));
    running.push(ship(turn), tell(turn), prune(turn));
    await Promise.race(running);
  } catch (error) {
    if (row !== null && !given.aborted)
      await store
        .tell({ ...row, atMs: clock.now(), problem: errorChain(error).join(': ') }, given)
        .catch(() => undefined);
    deps.onNews();
    throw error;
  } finally {
    over.abort(new AppError('CANCELLED', { message: 'this replica is no longer responsible for continuous backup' }));
    await held.release();
    await Promise.allSettled(running);
    objects?.close();
  }
};

/** An election gives every lease its time anew, also that of a leader that died with the turn: the new leader does not wait for it. */
const waitForTurn = async ({ store, replica, elections }: ContinuousDeps, signal: AbortSignal) => {
  const over = new AbortController();
  const shorten = async (): Promise<void> => {
    for await (const _ of elections(over.signal)) await store.endTurn(over.signal).catch(() => undefined);
  };
  const shortening = shorten();
  try {
    return await store.turn(`${replica} ${randomHex(4)}`, signal);
  } finally {
    over.abort();
    await shortening;
  }
};

const goOnFrom = async (
  { store, replica, generation, clock }: ContinuousDeps,
  place: string,
  signal: AbortSignal,
): Promise<ContinuousRow> => {
  const found = await store.find(signal);
  if (found?.place === place && found.generation === generation) return { ...found, replica, lagMs: 0 };
  const now = String((await store.newest(signal)).revision);
  const atMs = clock.now();
  return {
    v: 1,
    replica,
    place,
    generation,
    after: now,
    upTo: now,
    base: null,
    completeAtMs: null,
    sinceMs: atMs,
    lagMs: 0,
    atMs,
    problem: null,
  };
};

const ship = async (turn: Turn): Promise<never> => {
  const { row, store, logger, pass } = turn;
  for (;;) {
    await follow(turn).catch((error: unknown) => {
      if (!isEtcdFailure(error, 'compacted')) throw error;
    });
    const now = String((await store.newest(pass)).revision);
    logger.warn(
      { upTo: row.upTo, now },
      'etcd history was compacted before it was backed up; restarting continuous backup from a new base backup',
    );
    Object.assign(row, { after: now, upTo: now, base: null });
  }
};

/** Returns at a gap. */
const follow = async (turn: Turn): Promise<void> => {
  const { row, store, clock, pass } = turn;
  const over = new AbortController();
  const history = store.history(BigInt(row.upTo), AbortSignal.any([pass, over.signal]));
  const leaseEnds = new Map<bigint, number>();
  let waiting: Revision[] = [];
  let bytes: number = 0;
  let seen: bigint = BigInt(row.upTo);
  let broughtAt: number = clock.monotonic();
  const bring = async (completeAtMs: number | null): Promise<void> => {
    await bringSegment(turn, { revisions: waiting, completeAtMs, leaseEnds });
    waiting = [];
    bytes = 0;
    broughtAt = clock.monotonic();
  };
  /** False: a revision lacks. */
  const readOn = async (): Promise<boolean> => {
    const next = await raceAbort(history.next(), AbortSignal.timeout(PATIENCE_MS));
    pass.throwIfAborted();
    for (const one of next.done ? [] : next.value) {
      if (one.revision !== seen + 1n) return false;
      seen = one.revision;
      waiting.push(one);
      for (const { key, value } of one.changes) bytes += key.length + (value?.length ?? 0);
      if (bytes >= SEGMENT_BYTES) await bring(null);
    }
    return true;
  };
  try {
    for (;;) {
      const askedAtMs = clock.now();
      const began = clock.monotonic();
      const { revision: newest, isConfirmed } = await store.newest(pass);
      while (seen < newest) if (!(await readOn())) return;
      const isDue =
        clock.monotonic() - broughtAt > QUIET_MS || waiting.some(({ changes }) => !changes.every(isOfCopyItself));
      if (isDue) await bring(isConfirmed ? askedAtMs : null);
      if (isConfirmed) row.problem = null;
      if (isConfirmed && row.base !== null)
        Object.assign(row, {
          completeAtMs: askedAtMs,
          lagMs: Math.max(row.lagMs, clock.now() - (row.completeAtMs ?? askedAtMs)),
        });
      await clock.sleep(Math.max(0, began + EVERY_MS - clock.monotonic()), pass);
    }
  } finally {
    over.abort();
  }
};

type Bringing = {
  readonly revisions: readonly Revision[];
  readonly completeAtMs: number | null;
  readonly leaseEnds: Map<bigint, number>;
};

const bringSegment = async (turn: Turn, { revisions, completeAtMs, leaseEnds }: Bringing): Promise<void> => {
  const { objects, store, clock, pass, generation } = turn;
  const first = revisions[0]?.revision;
  const last = revisions.at(-1)?.revision;
  const key = turn.clusterKey();
  if (first === undefined || last === undefined) return;
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', {
      message: 'this replica does not have the cluster key, which is required to encrypt continuous backup segments',
    });
  if (leaseEnds.size > LEASES_KEPT) leaseEnds.clear();
  const leases: Record<string, number> = {};
  let isAnswered = true;
  for (const lease of new Set(
    revisions.flatMap(({ changes }) =>
      changes.flatMap((one) => (one.value === null || one.lease === 0n ? [] : [one.lease])),
    ),
  )) {
    if (isAnswered && !leaseEnds.has(lease)) {
      const left = await store.leaseLeft(lease, pass).catch(() => null);
      if (left === null) isAnswered = false;
      else leaseEnds.set(lease, clock.monotonic() + left * 1_000);
    }
    const end = leaseEnds.get(lease);
    leases[String(lease)] =
      end === undefined ? UNKNOWN_LEASE_SECONDS : Math.max(0, Math.ceil((end - clock.monotonic()) / 1_000));
  }
  const segment = { generation, first, last };
  const text = await sealSegment(key, segment, { revisions, completeAtMs, leases });
  await objects.putText(turn.at.changes + segmentName(segment), text, turn.gate.pass(withTimeout(pass, PATIENCE_MS)));
  turn.row.upTo = String(last);
};

/** Sees to a base, and writes the record. Returns when the place is another one. */
const tell = async (turn: Turn): Promise<void> => {
  const { row, store, clock, pass } = turn;
  let toldAt = Number.NEGATIVE_INFINITY;
  let told = '';
  let news = '';
  let taken = { after: '', at: 0 };
  const once = async (): Promise<boolean> => {
    if ((await turn.place(pass))?.place !== row.place) return false;
    const after = row.after;
    const usable = (await turn.snapshots(pass)).filter(
      (one) =>
        one.isOfThisCluster &&
        one.generation === row.generation &&
        one.state !== 'failed' &&
        BigInt(one.revision ?? -1) >= BigInt(after),
    );
    if (after !== row.after) return true;
    row.base = usable.find(({ copies }) => copies.some(({ replica }) => replica === row.place))?.name ?? null;
    // What is not complete since the record before counts too: an object may hang.
    const telling = {
      ...row,
      atMs: clock.now(),
      lagMs: Math.max(row.lagMs, clock.now() - (row.completeAtMs ?? clock.now())),
    };
    row.lagMs = 0;
    toldAt = clock.monotonic();
    await store.tell(telling, pass);
    if (news !== `${telling.base} ${telling.problem}`) turn.onNews();
    news = `${telling.base} ${telling.problem}`;
    const newest = usable.find(({ copies }) => copies.some(({ isReachable }) => isReachable));
    const isLong =
      newest &&
      clock.now() - Date.parse(newest.takenAt) > LONG.ms &&
      BigInt(row.upTo) - BigInt(newest.revision ?? 0) > LONG.revisions;
    if ((newest !== undefined && !isLong) || (taken.after === after && clock.monotonic() - taken.at < TAKE_AGAIN_MS))
      return true;
    taken = { after, at: clock.monotonic() };
    // Beside the copy: one that fails, or takes long, does not hold that up.
    void turn.takeSnapshot(pass).catch((error: unknown) => {
      if (isOfElection(error)) taken = { after: '', at: 0 };
      else if (!pass.aborted)
        turn.logger.warn({ err: error }, 'failed to create a new base backup for continuous backup');
    });
    return true;
  };
  for (; ; await clock.sleep(EVERY_MS, pass)) {
    const now = `${row.after} ${row.problem} ${row.completeAtMs === null}`;
    if (row.base !== null && now === told && clock.monotonic() - toldAt < TELL_EVERY_MS) continue;
    told = now;
    // An election ends no turn.
    if (!(await once().catch((error: unknown) => isOfElection(error) || Promise.reject(error)))) return;
  }
};

const isOfElection = (error: unknown): boolean =>
  isAppError(error, 'NO_LEADER') || isAppError(error, 'NO_QUORUM') || isAppError(error, 'TIMEOUT');

/** Whenever there is another base. By what lies in the bucket, not by records; what fails is left for the next time. */
const prune = async (turn: Turn): Promise<never> => {
  const { objects, at, row, clock, logger, pass } = turn;
  for (let base: string | null = null; ; await clock.sleep(EVERY_MS, pass)) {
    if (row.base === null || row.base === base) continue;
    base = row.base;
    try {
      const lying = (await listLyingSnapshots(objects, at.folder, pass)).filter(({ folder }) => folder === at.folder);
      const known = lying.flatMap(({ manifest: one }) =>
        one?.cluster && one.revision ? [{ generation: one.cluster.generation, revision: BigInt(one.revision) }] : [],
      );
      if (known.length < lying.length) continue;
      const superfluous = (await listSegments(objects, at.changes, pass)).filter(
        createSuperfluousTest(known, row.generation),
      );
      for (const segment of superfluous) await objects.remove(at.changes + segmentName(segment), pass);
      if (superfluous.length > 0)
        logger.info({ segments: superfluous.length }, 'deleted old continuous backup segments');
    } catch (error) {
      pass.throwIfAborted();
      logger.warn({ chain: errorChain(error) }, 'failed to delete old continuous backup segments');
    }
  }
};
