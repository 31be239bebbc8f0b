/**
 * Restores of the whole cluster, as one replica sees them: what edges and start-up ask of the room. One click is one operation: its id follows from the
 * click (`Click`), and a row in etcd tells every replica that it is asked for, before anybody prepares.
 */
import type { RestorePlan, RestoreStatus, RestoreStatusOutput } from '@quorate/core/api/restore';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import {
  isCommitted,
  isUnderWay,
  type RestoreAsker,
  type RestoreOperation,
  type RestorePhase,
  type RestoreRecord,
} from '@quorate/core/restore/operation';
import type { AskedRestore, RestoreOrder, RestoreProgress, RestoreReadiness } from '@quorate/core/restore/wire';
import { createFeed, type Feed } from '@quorate/kit/feed';
import { type CoordinateDeps, coordinate } from './coordinate';
import { createFollower, type FollowMoreDeps, giveUp, hearOthers } from './follow';
import { endOf, recordOf } from './news';
import { createParticipant, type Participant, type ParticipantDeps } from './participant';
import { type PlanDeps, planRestore, votersOf } from './plan';
import { nextGeneration, reachedNow } from './reached';
import { isOpen, type Restored } from './store';
import { hasAside } from './swap';
import { isChangingPlaces } from './under-way';

export type RoomDeps = ParticipantDeps &
  Omit<PlanDeps, 'own'> &
  Pick<CoordinateDeps, 'ask' | 'order' | 'clock' | 'takeSafety'> &
  Pick<FollowMoreDeps, 'register' | 'etcdTrouble'> & {
    /** Of the data as they are now; the tokens of restored clusters are made from it. */
    readonly clusterToken: string;
    /** What this replica has and can, without what the journal says. */
    readonly host: () => Promise<Omit<RestoreReadiness, 'underWay' | 'undoable'>>;
    /** Replica listener of another replica that has the snapshot; null: it lies here, or nowhere that is known. */
    readonly elsewhere: (name: string, signal: AbortSignal) => Promise<string | null>;
    readonly planAt: (replicaUrl: string, name: string, signal: AbortSignal) => Promise<RestorePlan>;
    readonly askAt: (replicaUrl: string, asked: AskedRestore, signal: AbortSignal) => Promise<{ id: string }>;
  };

/** `id`: of the operation that comes of it; the same click has the same one, whichever replica it reaches. */
export type Click = { readonly id: string; readonly by: RestoreAsker };

export type RestoreRoom = ReturnType<typeof createRestoreRoom>;

/** How long a replica that was asked may be silent before what it began is given up without it, and how long etcd may take to tell of it. */
const PATIENCE_MS = 15_000;
const STANDING_MS = 1_000;
/** So long it is told that one came to nothing. */
const NEWS_MS = 3_600_000;

export const createRestoreRoom = (deps: RoomDeps) => {
  const { journal } = deps;
  const participant = createParticipant(deps);
  const own: Own = {
    ...deps,
    participant,
    deciding: new Set(),
    taking: new Map(),
    alone: createFeed<string | null>(null),
  };
  const follow = createFollower({ ...own, isCoordinating: (id) => own.deciding.has(id), leftAlone: own.alone.set });
  return {
    readiness: () => readinessOf(deps),
    progress: (id: string): RestoreProgress => {
      const known = participant.progress(id);
      return known.phase === null && isAtIt(own, id) ? { ...known, phase: 'preparing' } : known;
    },
    obey: (order: RestoreOrder, from: { readonly memberName: string }) => obey(own, order, from),
    /** The snapshot that another replica prepares with. Throws NOT_FOUND. */
    fileFor: (id: string) => fileFor(deps, id),
    /** Asked where the snapshot lies. Throws NOT_FOUND. */
    plan: async (name: string, signal: AbortSignal): Promise<RestorePlan> => {
      const url = await deps.elsewhere(name, signal);
      return url === null ? (await planHere(deps, name, signal)).plan : deps.planAt(url, name, signal);
    },
    planHere: async (name: string, signal: AbortSignal): Promise<RestorePlan> =>
      (await planHere(deps, name, signal)).plan,
    apply: async (
      input: { readonly name: string; readonly confirm: string },
      click: Click,
      signal: AbortSignal,
    ): Promise<{ id: string }> => {
      confirmed(input.confirm, input.name, 'backup name');
      if (isKnown(journal.current(), click.id)) return { id: click.id };
      const url = await deps.elsewhere(input.name, signal);
      return url === null ? restore(own, input.name, click) : deps.askAt(url, { ...click, name: input.name }, signal);
    },
    /** What another replica was asked for, which has no copy of the snapshot. */
    applyHere: ({ name, ...click }: AskedRestore): Promise<{ id: string }> => restore(own, name, click),
    undo: (input: { readonly id: string; readonly confirm: string }, click: Click) => undo(own, input, click),
    abort: (id: string, by: RestoreAsker, signal: AbortSignal) => abort(own, { id, by }, signal),
    status: async (signal: AbortSignal): Promise<RestoreStatusOutput> => {
      const asked = await askedFor(own, signal);
      const isOver = asked?.phase === 'aborted';
      const isNews = isOver && deps.clock.now() - asked.operation.beganAtMs < NEWS_MS;
      const record = isOver ? journal.current() : (asked ?? journal.current());
      return {
        restore: record === null ? null : await describe(own, record, signal),
        refused: isNews ? refusedOf(asked) : null,
      };
    },
    /** One turn of asking what became of it. */
    follow,
    isSwitching: (): boolean => isChangingPlaces(journal.current()),
    /** Copies and verifications of snapshots wait: they take the disks and processors that all replicas need now. */
    isUnderWay: (): boolean => {
      const record = journal.current();
      return record !== null && isUnderWay(record);
    },
    /** Nobody writes into restored data before they are in order: they would not have what happened since. */
    isSettling: (): boolean => journal.current()?.phase === 'switched' && journal.current()?.isTold === false,
    /**
     * Why a run ends that never came to serve. While that is the matter of a restore the others have to hear of it, and to say what becomes of it: so the
     * run, and its listeners, stay until all go back, or until the others serve what this replica cannot.
     */
    verdictOn: async (error: AppError, signal: AbortSignal): Promise<AppError> => {
      const record = journal.current();
      if (signal.aborted || (record?.phase !== 'switched' && record?.phase !== 'failed')) return error;
      // The cluster went on without this replica: that is no matter of these data.
      if (error.code === 'GENERATION_FENCED' || error.code === 'MEMBER_REMOVED') return error;
      deps.logger.warn(
        { chain: errorChain(error) },
        'failed to start with the restored data; waiting for the other replicas to decide whether to roll back',
      );
      if (record.phase === 'switched') await journal.fail(record.operation.id, errorChain(error).join(': '));
      for await (const reason of own.alone.watch(signal))
        if (reason !== null)
          return new AppError('DATA_DIR_CORRUPT', {
            message: `etcd cannot start with the restored data on this replica, and ${reason}`,
            cause: error,
            data: error.data,
          });
      return error;
    },
  };
};

type Own = RoomDeps & {
  readonly participant: Participant;
  /** What this run decides. */
  readonly deciding: Set<string>;
  /** Clicks that are being answered. */
  readonly taking: Map<string, Promise<{ id: string }>>;
  /** Set once the others serve what this replica cannot. */
  readonly alone: Feed<string | null>;
};

const readinessOf = async (deps: RoomDeps): Promise<RestoreReadiness> => {
  const record = deps.journal.current();
  const canUndo = record !== null && (await undoable(deps, record));
  const underWay = record !== null && isUnderWay(record) ? record.operation.id : null;
  return { ...(await deps.host()), underWay, undoable: canUndo ? record.operation.id : null };
};

const planHere = (deps: RoomDeps, name: string, signal: AbortSignal) =>
  planRestore({ ...deps, own: () => readinessOf(deps) }, name, signal);

/** What the coordinator of an operation orders; nobody else may. */
const obey = async (
  { participant, journal }: Own,
  order: RestoreOrder,
  from: { readonly memberName: string },
): Promise<RestoreProgress> => {
  const id = order.order === 'prepare' ? order.operation.id : order.id;
  const coordinator =
    order.order === 'prepare' ? order.operation.coordinator : journal.current()?.operation.coordinator;
  if (coordinator !== from.memberName)
    throw new AppError('FORBIDDEN', {
      message: `replica ${from.memberName} is not the coordinator of restore ${id}`,
      hint: 'Only the replica that received the restore request can coordinate the restore.',
    });
  if (order.order === 'prepare') await participant.prepare(order.operation);
  else if (order.order === 'commit') await participant.commit(id);
  else await participant.abort(id, order.reason);
  return participant.progress(id);
};

const fileFor = ({ journal, selfName, fileOf }: RoomDeps, id: string): string => {
  const record = journal.current();
  if (
    record?.operation.id === id &&
    record.operation.coordinator === selfName &&
    record.operation.source !== null &&
    isUnderWay(record)
  )
    return fileOf(record.operation.source.name);
  throw new AppError('NOT_FOUND', { message: `restore ${id} is not in progress on this replica` });
};

type Wish = { readonly snapshot: string; readonly plan: () => Promise<Planned> };
type Planned = Omit<
  RestoreOperation,
  'id' | 'coordinator' | 'by' | 'asker' | 'beganAtMs' | 'fromGeneration' | 'toGeneration'
>;

const restore = (own: Own, name: string, click: Click): Promise<{ id: string }> =>
  takeOn(own, click, {
    snapshot: name,
    plan: async () => {
      const { plan, source, voters } = await planHere(own, name, own.signal);
      const failed = plan.checks.filter(({ outcome }) => outcome === 'failed');
      const [first] = failed;
      if (first !== undefined)
        throw new AppError('RESTORE_REFUSED', {
          message: `${first.replica ?? first.check}: ${first.detail}`,
          data: { checks: failed },
        });
      const clusterToken = `${own.clusterToken.slice(0, 200)}-restored-${click.id}`;
      return {
        kind: 'restore',
        undoes: null,
        source,
        voters: [...voters],
        clusterToken,
        ...(await reachedNow(own, voters, own.signal)),
      };
    },
  });

const undo = async (
  own: Own,
  { id, confirm }: { readonly id: string; readonly confirm: string },
  click: Click,
): Promise<{ id: string }> => {
  confirmed(confirm, id, 'restore ID');
  return takeOn(own, click, {
    snapshot: '',
    plan: async () => {
      const record = own.journal.current();
      if (record?.operation.id === id && (await undoable(own, record)))
        return { ...record.operation, kind: 'undo', undoes: id, source: null };
      throw new AppError('RESTORE_REFUSED', {
        message: `replica ${own.selfName} cannot undo restore ${id}: the previous data is no longer available, or the restore never finished`,
      });
    },
  });
};

/** The same click is answered alike, also while it is being answered. */
const takeOn = (own: Own, click: Click, wish: Wish): Promise<{ id: string }> => {
  const before = own.taking.get(click.id);
  if (before !== undefined) return before;
  const taken = begin(own, click, wish).finally(() => own.taking.delete(click.id));
  own.taking.set(click.id, taken);
  return taken;
};

/** Tells the cluster, plans, takes the operation on, and goes on in the background: whoever asked may be gone by then. */
const begin = async (own: Own, { id, by }: Click, { snapshot, plan }: Wish): Promise<{ id: string }> => {
  const { journal, clock, generation, selfName, signal } = own;
  if (isKnown(journal.current(), id)) return { id };
  const name = by.actor.name;
  const beganAtMs = clock.now();
  const row: Restored = {
    v: 1,
    id,
    outcome: 'asked',
    snapshot,
    coordinator: selfName,
    by: name,
    asker: by,
    reason: null,
    beganAtMs,
    atMs: beganAtMs,
    counts: null,
  };
  if (!(await isMine(own, row))) return { id };
  own.deciding.add(id);
  own.failpoint('restore:asked');
  try {
    const planned = await plan().catch((error: unknown) => refuse(own, row, error));
    const toGeneration = await nextGeneration(own, planned.voters, signal);
    // This replica may have stood still meanwhile, and the others have gone on without it.
    if ((await own.register.outcomeOf(id, signal)) !== null)
      throw new AppError('RESTORE_REFUSED', { message: 'the restore was aborted during planning' });
    const about = {
      id,
      coordinator: selfName,
      by: name,
      asker: by,
      beganAtMs,
      fromGeneration: generation,
      toGeneration,
    };
    const operation = { ...planned, ...about };
    await own.participant.prepare(operation).catch((error: unknown) => refuse(own, row, error));
    void coordinate(own, operation, signal)
      .catch((error: unknown) =>
        own.logger.error({ id, chain: errorChain(error) }, 'failed to save the progress of the restore'),
      )
      .then(() => {
        own.deciding.delete(id);
        const record = journal.current();
        if (record?.operation.id === id && record.phase === 'committed') own.restartSoon();
      });
    return { id };
  } catch (error) {
    own.deciding.delete(id);
    throw error;
  }
};

/** It is known here what came, or comes, of that click. */
const isKnown = (record: RestoreRecord | null, id: string): boolean =>
  record !== null && (record.operation.id === id || record.earlier.includes(id));

/** Also while it is only being asked whether it may begin. */
const isAtIt = ({ deciding, taking }: Own, id: string): boolean => deciding.has(id) || taking.has(id);

/** Whether this replica is to begin it. False: another one is at it, or it has taken place. Throws RESTORE_REFUSED when it, or another one, is in the way. */
const isMine = async (own: Own, row: Restored): Promise<boolean> => {
  for (let over: string | null = null; ; ) {
    const found: Restored | null = await own.register
      .ask(row, { over, signal: own.signal })
      .catch((error: unknown) => withWayOn(row, error));
    if (found === null) return true;
    // What an earlier run of this replica was asked for is not being answered by the click that is answered now.
    const standing: Restored = await settleAsked(own, found, own.deciding.has(found.id));
    if (standing.id === row.id) {
      if (standing.outcome !== 'aborted') return false;
      throw new AppError('RESTORE_REFUSED', { message: standing.reason ?? 'the restore was aborted' });
    }
    if (isOpen(standing.outcome) && !(await isForgotten(own, standing)))
      throw new AppError('RESTORE_REFUSED', {
        message: `another restore is in progress: ${standing.snapshot || 'undo of a previous restore'}, requested by ${standing.by} on ${standing.coordinator}`,
        hint: 'Check its progress with "quorate restore status" or on the Cluster backups page.',
        data: { underWay: standing.id },
      });
    over = standing.id;
  }
};

/** Tells the cluster that nothing comes of it, so that the same click is refused everywhere; then throws why. */
const refuse = async (own: Own, row: Restored, error: unknown): Promise<never> => {
  const reason = errorChain(error).join(': ');
  await closeAsked(own, row, reason).catch((thrown: unknown) =>
    own.logger.warn({ id: row.id, chain: errorChain(thrown) }, 'failed to record that a restore was rejected'),
  );
  throw error;
};

const closeAsked = async (own: Own, row: Restored, reason: string): Promise<Restored> => {
  const record = { ...recordOf(row, { voters: votersOf(own.members()), fromGeneration: own.generation }), reason };
  const end = endOf(record, { outcome: 'aborted', replica: own.selfName, atMs: own.clock.now(), counts: null });
  return (await own.register.close(end, own.signal)) ?? { ...row, outcome: 'aborted', reason };
};

/** Without a majority an undo takes a command on each host. */
const withWayOn = ({ snapshot }: Restored, error: unknown): never => {
  if (snapshot !== '' || !isAppError(error, 'NO_QUORUM')) throw error;
  throw new AppError('NO_QUORUM', {
    message: error.message,
    hint: 'Start the voters that are down. If they cannot start with the restored data, stop quorated on every host, then run "quorated restore undo" on each host.',
    cause: error.cause,
    data: error.data,
  });
};

/** What is asked for, and neither prepared nor given up, may have been forgotten: its replica began anew, or is gone. What stands afterwards. */
const settleAsked = async (own: Own, row: Restored, isOwnWork = isAtIt(own, row.id)): Promise<Restored> => {
  const { coordinator, id } = row;
  if (row.outcome !== 'asked' || (coordinator === own.selfName && isOwnWork)) return row;
  const says = coordinator === own.selfName ? own.participant.progress(id).phase : await askCoordinator(own, row);
  if (says === null)
    return closeAsked(own, row, `the coordinating replica ${coordinator} was interrupted before any data was changed`);
  if (says !== 'silent' || own.clock.now() - row.atMs < PATIENCE_MS) return row;
  return closeAsked(own, row, `the coordinating replica ${coordinator} is not responding`);
};

const askCoordinator = async (own: Own, { coordinator, id }: Restored): Promise<RestorePhase | null | 'silent'> => {
  const url = own.members().find(({ name }) => name === coordinator)?.replicaUrl ?? null;
  if (url === null) return 'silent';
  return own.ask(url, id, own.signal).then(
    ({ phase }) => phase,
    () => 'silent' as const,
  );
};

/** It was decided in data that have gone back or elsewhere since: every voter says that it is not at it. */
const isForgotten = async (own: Own, row: Restored): Promise<boolean> => {
  if (row.outcome !== 'decided') return false;
  const { operation } = recordOf(row, { voters: votersOf(own.members()), fromGeneration: own.generation });
  const heard = [
    own.participant.progress(row.id).phase ?? 'unknown',
    ...(await hearOthers(own, operation, own.signal)).map(({ says }) => says),
  ];
  return heard.every((says) => says === 'unknown' || says === 'aborted');
};

/** An operation that the journal of this replica does not tell of: it was asked for, and prepared nowhere yet, or never. Null: there is none. */
const askedFor = async (own: Own, signal: AbortSignal): Promise<RestoreRecord | null> => {
  if (!own.hasQuorum()) return null;
  const found = await own.register
    .standing(AbortSignal.any([signal, AbortSignal.timeout(STANDING_MS)]))
    .catch(() => null);
  if (found === null || isKnown(own.journal.current(), found.id)) return null;
  const row = await settleAsked(own, found).catch(() => found);
  return row.outcome === 'asked' || row.outcome === 'aborted'
    ? recordOf(row, { voters: votersOf(own.members()), fromGeneration: own.generation })
    : null;
};

const refusedOf = ({ operation, reason }: RestoreRecord): RestoreStatusOutput['refused'] => ({
  id: operation.id,
  name: operation.source?.name ?? null,
  by: operation.by,
  at: new Date(operation.beganAtMs).toISOString(),
  reason: reason ?? 'the restore was aborted',
});

/** Gives up what this replica is prepared for and nobody has decided. While etcd cannot say, those who answer must not have gone forward. */
const abort = async (
  own: Own,
  { id, by }: { readonly id: string; readonly by: RestoreAsker },
  signal: AbortSignal,
): Promise<void> => {
  const known = own.journal.current();
  const record = known?.operation.id === id ? known : await askedFor(own, signal);
  if (record?.operation.id !== id)
    throw new AppError('NOT_FOUND', { message: `restore ${id} is not in progress on this replica` });
  if (record.phase === 'aborted' || record.phase === 'returning') return;
  const decided = (who: string) =>
    new AppError('RESTORE_REFUSED', {
      message: `restore ${id} is already committed (according to ${who}) and cannot be aborted; you can undo it after it finishes`,
    });
  const forward = (await hearOthers(own, record.operation, signal)).find(
    ({ says }) => says !== 'silent' && says !== 'unknown' && isCommitted(says),
  );
  if (forward !== undefined) throw decided(forward.name);
  if (record.phase !== 'preparing' && record.phase !== 'prepared') throw decided(own.selfName);
  const reason = `aborted by ${by.actor.name}`;
  if (own.hasQuorum() && (await giveUp(own, { ...record, reason, endedBy: by }, signal)) === 'decided')
    throw decided('the record in etcd');
  await own.participant.abort(id, reason, by);
};

/** It served, or should have, and what it replaced is still there. */
const undoable = async (
  { etcdDir }: Pick<RoomDeps, 'etcdDir'>,
  { phase, operation }: RestoreRecord,
): Promise<boolean> => (phase === 'done' || phase === 'switched') && (await hasAside(etcdDir, operation.id));

const confirmed = (typed: string, word: string, what: string): void => {
  if (typed === word) return;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message: `this operation must be confirmed with the ${what}`,
    hint: `Review the plan, then send "confirm": ${JSON.stringify(word)}.`,
  });
};

const describe = async (deps: RoomDeps, record: RestoreRecord, signal: AbortSignal): Promise<RestoreStatus> => {
  const { operation, phase, reason, steps } = record;
  const heard = await hearOthers(deps, operation, signal);
  const others = heard.map(({ name, says }) => ({
    name,
    isReachable: says !== 'silent',
    phase: says === 'silent' || says === 'unknown' ? null : says,
  }));
  return {
    id: operation.id,
    kind: operation.kind,
    name: operation.source?.name ?? null,
    coordinator: operation.coordinator,
    by: operation.by,
    startedAt: new Date(operation.beganAtMs).toISOString(),
    fromGeneration: operation.fromGeneration,
    toGeneration: operation.toGeneration,
    phase,
    reason,
    reportedBy: deps.selfName,
    canUndo: await undoable(deps, record),
    counts: record.counts,
    steps: steps.map(({ atMs, text }) => ({ at: new Date(atMs).toISOString(), text })),
    replicas: [{ name: deps.selfName, isReachable: true, phase }, ...others].toSorted((one, other) =>
      one.name < other.name ? -1 : 1,
    ),
  };
};
