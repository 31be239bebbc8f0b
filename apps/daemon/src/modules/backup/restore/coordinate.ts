/**
 * The side that was asked: prepares everywhere, decides, tells the others, and goes last. The decision is a record in etcd (`register.ts`): until it
 * stands every replica goes back, from then on every replica goes forward, also when this one dies in the same moment.
 */
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import type { RestoreOperation, RestoreVoter } from '@quorate/core/restore/operation';
import type { RestoreOrder, RestoreProgress } from '@quorate/core/restore/wire';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import type { AskProgress } from './follow';
import type { Journal } from './journal';
import { isRetryableRestoreError, type Participant } from './participant';
import type { Register } from './register';

export type CoordinateDeps = {
  readonly journal: Journal;
  readonly participant: Participant;
  readonly selfName: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly failpoint: Failpoint;
  readonly register: Pick<Register, 'decide'>;
  readonly ask: AskProgress;
  readonly order: (replicaUrl: string, order: RestoreOrder, signal: AbortSignal) => Promise<RestoreProgress>;
  /** Takes a snapshot of the present data, so that they can be had even when what is set aside is lost. Its name. */
  readonly takeSafety: (signal: AbortSignal) => Promise<string>;
};

const LOOK_EVERY_MS = 100;
/** A gigabyte over a slow link, restored on a slow disk. */
const PREPARE_MS = 30 * 60_000;
/** Without a word for so long it is gone; one that restarts is back by then. */
const SILENT_MS = 15_000;
const TELL_TRIES = 3;
const TELL_MS = 500;

/** Runs an operation that this replica has taken on, up to its restart. Never throws: what comes of it is in the journal. */
export const coordinate = async (
  deps: CoordinateDeps,
  operation: RestoreOperation,
  signal: AbortSignal,
): Promise<void> => {
  const others = operation.voters.filter(({ name }) => name !== deps.selfName);
  const preparing = new AbortController();
  const until = AbortSignal.any([signal, preparing.signal]);
  try {
    const safety = async () => deps.journal.note(operation.id, `created safety backup ${await deps.takeSafety(until)}`);
    await Promise.all([
      ...others.map((other) => prepareAt(deps, { operation, other }, until)),
      deps.participant.settled(),
      ...(operation.kind === 'restore' ? [safety()] : []),
    ]);
    await deps.journal.note(operation.id, 'all replicas are prepared');
    const own = deps.participant.progress(operation.id);
    if (own.phase !== 'prepared')
      throw new AppError('RESTORE_REFUSED', {
        message: own.reason ?? `${deps.selfName} failed to prepare the restore`,
      });
  } catch (thrown) {
    preparing.abort();
    if (signal.aborted) return;
    return giveUp(deps, { id: operation.id, others, reason: toAppError(thrown).message }, signal);
  }
  const isDecided = await deps.register.decide(operation, signal).catch((error: unknown) => {
    // Perhaps it stands. Nothing is done here before that is known: `follow.ts` asks.
    if (!signal.aborted)
      deps.logger.warn(
        { id: operation.id, chain: errorChain(error) },
        'could not confirm yet whether the restore was committed',
      );
    return null;
  });
  if (isDecided === null) return;
  if (!isDecided)
    return giveUp(deps, { id: operation.id, others, reason: 'the restore was aborted during preparation' }, signal);
  deps.failpoint('restore:decided');
  await deps.journal.advance(operation.id, 'committed', {
    text: 'committed: all replicas will switch to the restored data',
  });
  // One that is silent is not waited for: the others cannot serve the new data before this one changes over as well.
  const enough = new AbortController();
  const told = tell(deps, { others, order: { order: 'commit', id: operation.id } }, signal).finally(() =>
    enough.abort(),
  );
  await Promise.race([told, deps.clock.sleep(TELL_MS, enough.signal).catch(() => undefined)]);
};

type GivenUp = { readonly id: string; readonly others: readonly RestoreVoter[]; readonly reason: string };

const giveUp = async (deps: CoordinateDeps, { id, others, reason }: GivenUp, signal: AbortSignal): Promise<void> => {
  deps.logger.warn({ id, reason }, 'the restore was aborted without changing any data');
  await deps.participant.abort(id, reason);
  await tell(deps, { others, order: { order: 'abort', id, reason: reason.slice(0, 500) } }, signal);
};

type At = { readonly operation: RestoreOperation; readonly other: RestoreVoter };

const prepareAt = async (deps: CoordinateDeps, { operation, other }: At, signal: AbortSignal): Promise<void> => {
  const { clock } = deps;
  const refused = (message: string) =>
    new AppError('RESTORE_REFUSED', { message: `${other.name}: ${message}`, data: { replica: other.name } });
  const until = clock.monotonic() + PREPARE_MS;
  let last: RestoreProgress | null = null;
  let heardAtMs = clock.monotonic();
  while (last === null || last.phase === 'preparing') {
    // An order whose answer is lost may have been taken: the same one once more changes nothing.
    const asked: Promise<RestoreProgress> =
      last === null
        ? deps.order(other.replicaUrl, { order: 'prepare', operation }, signal)
        : deps.ask(other.replicaUrl, operation.id, signal);
    const answer = await asked.catch((error: unknown) => {
      if (signal.aborted || (last === null && !isRetryableRestoreError(error))) throw error;
      return null;
    });
    if (answer !== null) {
      last = answer;
      heardAtMs = clock.monotonic();
    }
    if (answer !== null && answer.phase !== 'preparing') break;
    if (clock.monotonic() > until) throw refused('timed out while preparing the restore');
    if (clock.monotonic() - heardAtMs > SILENT_MS) throw refused('the replica is not responding');
    await clock.sleep(LOOK_EVERY_MS, signal);
  }
  if (last?.phase !== 'prepared')
    throw refused(last?.reason ?? `the replica is not prepared (restore phase: ${last?.phase ?? 'unknown'})`);
  await deps.journal.note(operation.id, `${other.name} is prepared`);
};

/** Whoever does not hear of it asks by itself. Never throws. */
const tell = async (
  deps: CoordinateDeps,
  { others, order }: { readonly others: readonly RestoreVoter[]; readonly order: RestoreOrder },
  signal: AbortSignal,
): Promise<void> => {
  await Promise.all(
    others.map(async ({ name, replicaUrl }) => {
      for (let left = TELL_TRIES; left > 0; left -= 1) {
        const isTold = await deps.order(replicaUrl, order, signal).then(
          () => true,
          () => false,
        );
        if (isTold || signal.aborted) return;
      }
      deps.logger.warn(
        { replica: name, order: order.order },
        'failed to notify a replica about the restore; the replica will poll for the outcome',
      );
    }),
  );
};
