/**
 * Asks the other replicas, then etcd, what became of an operation that is not finished here, until somebody knows: after a crash, after an order that
 * was lost, and while the coordinator is away. Tells of what was given up.
 */
import { errorChain } from '@quorate/core/errors/app-error';
import { type Decision, decideRestore, type Heard } from '@quorate/core/restore/decide';
import type { RestoreOperation, RestoreRecord } from '@quorate/core/restore/operation';
import type { RestoreProgress } from '@quorate/core/restore/wire';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Journal } from './journal';
import { endOf } from './news';
import type { Participant } from './participant';
import type { Register } from './register';
import type { RestoreOutcome } from './store';

export type AskProgress = (replicaUrl: string, id: string, signal: AbortSignal) => Promise<RestoreProgress>;

export type FollowDeps = {
  readonly journal: Journal;
  readonly participant: Pick<Participant, 'commit' | 'abort' | 'turnBack'>;
  readonly selfName: string;
  readonly ask: AskProgress;
  readonly logger: Logger;
};

/** What every other voter says of an operation. Never throws. */
export const hearOthers = (
  deps: Pick<FollowDeps, 'ask' | 'selfName'>,
  { id, voters }: RestoreOperation,
  signal: AbortSignal,
): Promise<readonly Heard[]> =>
  Promise.all(
    voters
      .filter(({ name }) => name !== deps.selfName)
      .map(({ name, replicaUrl }) =>
        deps.ask(replicaUrl, id, signal).then(
          ({ phase }): Heard => ({ name, says: phase ?? 'unknown' }),
          (): Heard => ({ name, says: 'silent' }),
        ),
      ),
  );

export type FollowMoreDeps = FollowDeps & {
  readonly register: Register;
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  /** Whether etcd can be asked at all. */
  readonly hasQuorum: () => boolean;
  /** This run decides it: nobody else has to be asked. */
  readonly isCoordinating: (id: string) => boolean;
  /** Why etcd, which is started again and again, does not serve the data that were put in place; null: it does, or may yet. */
  readonly etcdTrouble: () => string | null;
  /** Tries once more to serve what the others serve: this run ends, and another begins. */
  readonly restartSoon: () => void;
  /** The others serve what this replica cannot, however often it tries: it needs their data. */
  readonly leftAlone: (reason: string) => void;
};

/** So long a coordinator may be silent, before what it began is given up without it. A replica that restarts is back by then. */
const PATIENCE_MS = 15_000;

/** So often etcd is started with the data, before the others are asked for theirs. */
const MAX_FAILURES = 3;

/** One turn after the other: nothing to do unless an operation waits here for the word of others, or its end is not told yet. */
export const createFollower = (deps: FollowMoreDeps) => {
  let silentSinceMs: number | null = null;

  /** Nobody who answers knows: etcd does, or is told. */
  const ask = async (
    record: RestoreRecord,
    decision: { readonly reason: string; readonly mayComeBack: boolean },
    signal: AbortSignal,
  ): Promise<void> => {
    if (!deps.hasQuorum()) return;
    const { id } = record.operation;
    silentSinceMs ??= deps.clock.monotonic();
    const isPatient = decision.mayComeBack && deps.clock.monotonic() - silentSinceMs < PATIENCE_MS;
    const asked = isPatient
      ? deps.register.outcomeOf(id, signal)
      : giveUp(deps, { ...record, reason: decision.reason }, signal);
    const stands = await asked.catch((error: unknown) => {
      if (!signal.aborted)
        deps.logger.info(
          { id, chain: errorChain(error) },
          'failed to read the outcome of the restore from etcd; retrying',
        );
      return null;
    });
    if (stands === 'decided') await goForward(id, 'the restore was committed');
    else if (stands === 'aborted' || stands === 'returned') await goBack(id, decision.reason);
  };
  const goForward = async (id: string, reason: string): Promise<void> => {
    deps.logger.info({ id, reason }, 'proceeding with the restore');
    await deps.participant.commit(id);
  };
  const goBack = async (id: string, reason: string): Promise<void> => {
    deps.logger.info({ id, reason }, 'aborting the restore');
    await deps.participant.abort(id, reason);
  };

  /** What was put in place here, and has not served yet. */
  const followPlaced = async ({ operation, phase, failures }: RestoreRecord, decision: Decision): Promise<void> => {
    const { id } = operation;
    const trouble = phase === 'switched' ? deps.etcdTrouble() : null;
    if (trouble !== null) return deps.journal.fail(id, trouble);
    if (decision.act === 'abort') return deps.participant.turnBack(id, decision.reason);
    if (decision.act !== 'alone') return;
    if (failures < MAX_FAILURES) deps.restartSoon();
    else deps.leftAlone(decision.reason);
  };

  return async (signal: AbortSignal): Promise<void> => {
    const record = deps.journal.current();
    if (record === null) return;
    const { operation, phase } = record;
    if (phase === 'aborted' && !record.isTold && deps.hasQuorum()) return tellAborted(deps, record, signal);
    const isPlaced = phase === 'switched' || phase === 'failed';
    if (!isPlaced && (phase !== 'prepared' || deps.isCoordinating(operation.id))) return;
    const heard = await hearOthers(deps, operation, signal);
    const decision = decideRestore({ name: deps.selfName, phase, coordinator: operation.coordinator }, heard);
    if (decision.act !== 'ask' || !decision.mayComeBack) silentSinceMs = null;
    if (signal.aborted) return;
    if (isPlaced) return followPlaced(record, decision);
    if (decision.act === 'ask') await ask(record, decision, signal);
    if (decision.act === 'commit') await goForward(operation.id, decision.reason);
    if (decision.act === 'abort') await goBack(operation.id, decision.reason);
  };
};

type Closing = Pick<FollowMoreDeps, 'register' | 'clock' | 'selfName'>;

/** Writes that it is given up, unless it was decided before: what stands now. Throws while etcd cannot say. */
export const giveUp = async (deps: Closing, record: RestoreRecord, signal: AbortSignal): Promise<RestoreOutcome> =>
  (await closeAs(deps, { record, outcome: 'aborted' }, signal)) ?? 'aborted';

type Closed = { readonly record: RestoreRecord; readonly outcome: 'aborted' | 'returned' };

const closeAs = async (
  { register, clock, selfName }: Closing,
  { record, outcome }: Closed,
  signal: AbortSignal,
): Promise<RestoreOutcome | null> =>
  (await register.close(endOf(record, { outcome, replica: selfName, atMs: clock.now(), counts: null }), signal))
    ?.outcome ?? null;

/** What is decided and was taken back here was taken back by all. */
const tellAborted = async (deps: FollowMoreDeps, record: RestoreRecord, signal: AbortSignal): Promise<void> => {
  if ((await giveUp(deps, record, signal)) === 'decided') await closeAs(deps, { record, outcome: 'returned' }, signal);
  await deps.journal.told(record.operation.id, {});
};
