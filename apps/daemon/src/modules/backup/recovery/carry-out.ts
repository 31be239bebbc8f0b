/** Carries out what was asked of the running daemon: the long part beside the replica that still answers, the moving of data at its next start. */
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import type { AskedJournal, AskedRecovery } from './asked';
import { proveRecovery, type RecoverDeps, recoverMember, undoRecovery } from './recover-member';
import { readRecoveryState, refuseUnfinishedRecovery } from './recovery-state';

export type CarryDeps = { readonly journal: AskedJournal; readonly hands: RecoverDeps };

/** With etcd stopped and the listeners open: makes the new member and proves it. Resolves to false when that was given up; throws when this replica stops. */
export const prepareAsked = async ({ journal, hands }: CarryDeps): Promise<boolean> => {
  const asked = openOf(journal);
  try {
    await proveRecovery(hands, asked.wish);
    return true;
  } catch (thrown) {
    if (hands.signal.aborted) throw thrown;
    await giveUp({ journal, hands }, thrown);
    return false;
  }
};

/**
 * At the start of a replica, before anything looks at its data: goes on with what was asked, to its end. What was begun by a command is left to the
 * command: throws RECOVERY_UNFINISHED. `hands` are made only when they are needed.
 */
export const settleAsked = async (
  journal: AskedJournal,
  on: { readonly dataDir: string; readonly hands: () => Promise<RecoverDeps> },
): Promise<void> => {
  const asked = journal.current();
  if (asked?.outcome !== 'open') return refuseUnfinishedRecovery(on.dataDir);
  const before = await readRecoveryState(on.dataDir);
  // A kill between the last step and the note of it: nothing is begun twice.
  if (before?.toGeneration === asked.wish.toGeneration) {
    if (before.phase === 'done' && asked.kind === 'recover') return journal.end('done', null);
    if (before.phase === 'undone')
      return asked.kind === 'undo' ? journal.end('done', null) : journal.end('failed', 'the recovery was undone');
  }
  const hands = await on.hands();
  if (asked.kind === 'recover' && (before?.phase === 'undoing' || before?.phase === 'returning')) {
    await undoRecovery(hands);
    return journal.end('failed', 'the recovery was undone');
  }
  try {
    if (asked.kind === 'undo') await undoRecovery(hands);
    else await recoverMember(hands, asked.wish);
  } catch (thrown) {
    if (hands.signal.aborted || (await hasMoved(on.dataDir))) throw thrown;
    return asked.kind === 'undo'
      ? journal.end('failed', toAppError(thrown).message)
      : giveUp({ journal, hands }, thrown);
  }
  await journal.end('done', null);
};

/** From here on only going forward leads to data that are whole. */
const hasMoved = async (dataDir: string): Promise<boolean> => {
  const phase = (await readRecoveryState(dataDir))?.phase ?? 'begun';
  return phase === 'clearing' || phase === 'cleared' || phase === 'undoing' || phase === 'returning';
};

/** Nothing has moved yet: what was made is thrown away. */
const giveUp = async ({ journal, hands }: CarryDeps, thrown: unknown): Promise<void> => {
  const state = await readRecoveryState(hands.paths.dataDir);
  if (state?.phase === 'begun' || state?.phase === 'proven') await undoRecovery(hands);
  await journal.end(
    'failed',
    thrown instanceof AppError ? `${thrown.message}. ${thrown.hint}` : errorChain(thrown).join(': '),
  );
};

const openOf = (journal: AskedJournal): AskedRecovery => {
  const asked = journal.current();
  if (asked?.outcome === 'open') return asked;
  throw new AppError('INTERNAL', { message: 'no recovery has been requested' });
};
