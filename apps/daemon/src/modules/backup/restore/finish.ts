/**
 * The first time that a replica serves what was put in place: what happened since is carried over, what must not come back is dropped, its end is told, and
 * the operation is over here.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { errorChain } from '@quorate/core/errors/app-error';
import { compareCounts, describeCounts, type RestoreCounts } from '@quorate/core/restore/counts';
import type { RestoreRecord } from '@quorate/core/restore/operation';
import { pluralize } from '@quorate/core/text/format';
import { readNewestFirst } from '@quorate/etcd/database-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { OTHER_FAMILY } from '../../../platform/store/key-families';
import { isTrace } from './carry-traces';
import type { Journal } from './journal';
import { endOf } from './news';
import { isRetryableRestoreError } from './participant';
import type { Register } from './register';
import type { RestoreStore } from './store';
import { asideOf, discardEarlier } from './swap';

export type FinishDeps = {
  readonly journal: Journal;
  readonly store: Pick<RestoreStore, 'count' | 'countUpTo' | 'carry'>;
  readonly register: Pick<Register, 'close'>;
  /** Waits while another replica does it, for a moment. True: that one has told the end. */
  readonly untilTurn: (id: string, signal: AbortSignal) => Promise<boolean>;
  readonly etcdDir: string;
  readonly selfName: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly report: (line: string) => void;
};

/** Before this replica writes anything of its own. Cleans, counts and tells once for all replicas; later ones find that it was done. */
export const settleRestored = async (deps: FinishDeps, signal: AbortSignal): Promise<void> => {
  const record = deps.journal.current();
  if (record?.phase !== 'switched') return;
  const { id, kind } = record.operation;
  const outcome = kind === 'undo' ? 'undone' : 'restored';
  const isDone = await deps.untilTurn(id, signal);
  const counts = kind === 'restore' && !isDone ? await countRestored(deps, record, signal) : null;
  // Once the data are in use, what only this replica had heard of is added to them while it serves.
  if (!isDone) await carry(deps, id, signal);
  const standing = await deps.register.close(
    endOf(record, { outcome, replica: deps.selfName, atMs: deps.clock.now(), counts }),
    signal,
  );
  const told = standing?.counts ?? null;
  await deps.journal.told(id, { counts: told });
  if (isDone) await carry(deps, id, signal);
  if (told !== null) await deps.journal.note(id, describeCounts(told));
};

/**
 * Events and audit entries of the time in between lie in the data that were set aside. Those that cannot be read keep nobody from serving: that is told, and
 * they stay there.
 */
const carry = async (
  { journal, store, etcdDir, logger }: FinishDeps,
  id: string,
  signal: AbortSignal,
): Promise<void> => {
  const database = join(asideOf(etcdDir, id), 'snap', 'db');
  const isThere = await stat(database).then(
    () => true,
    () => false,
  );
  if (!isThere) return;
  try {
    const { entries, events } = await store.carry(id, () => readNewestFirst(database, isTrace), { signal });
    await journal.note(
      id,
      `preserved ${pluralize(entries, 'audit log entry', 'audit log entries')} and ${pluralize(events, 'event')} recorded after the backup`,
    );
  } catch (error) {
    if (signal.aborted || isRetryableRestoreError(error)) throw error;
    logger.error(
      { id, database, chain: errorChain(error) },
      'failed to preserve the events and audit log entries recorded after the backup',
    );
    await journal.note(
      id,
      `failed to preserve the events and audit log entries recorded after the backup (${errorChain(error).join(': ')}); they remain in ${database}`,
    );
  }
};

/** Before anything is dropped or written. That it cannot be counted is no reason to keep the data from being served. */
const countRestored = async (
  { store, logger }: FinishDeps,
  { operation }: RestoreRecord,
  signal: AbortSignal,
): Promise<RestoreCounts | null> => {
  try {
    const counts = await countAsOf(store, operation, signal);
    if (counts !== null && counts.differences.length > 0)
      logger.warn({ id: operation.id, differences: counts.differences }, describeOdd);
    return counts;
  } catch (error) {
    if (!signal.aborted)
      logger.warn({ id: operation.id, chain: errorChain(error) }, 'failed to count the restored records');
    return null;
  }
};

/** A worker may have written already that it is here: where there is another number than expected, only what is as old as the snapshot counts. */
const countAsOf = async (
  store: FinishDeps['store'],
  { source }: RestoreRecord['operation'],
  signal: AbortSignal,
): Promise<RestoreCounts | null> => {
  const now = await store.count(signal);
  const compared = compareCounts(source?.keys ?? null, now);
  if (compared === null || source?.revision == null) return compared;
  const old: Record<string, number> = { ...now };
  for (const { kind } of compared.differences)
    if (kind !== OTHER_FAMILY) old[kind] = await store.countUpTo(kind, BigInt(source.revision), signal);
  return compareCounts(source.keys, Object.fromEntries(Object.entries(old).filter(([, count]) => count > 0)));
};

const describeOdd = 'the number of restored records does not match the backup';

/** Once this replica has served with the data: the operation is over here, and what an earlier one left goes. */
export const finishRestore = async (deps: Pick<FinishDeps, 'journal' | 'etcdDir' | 'report'>): Promise<void> => {
  const record = deps.journal.current();
  if (record?.phase !== 'switched') return;
  const { id, kind } = record.operation;
  await deps.journal.advance(id, 'done', { text: 'the cluster has quorum and is serving the restored data' });
  await discardEarlier(deps.etcdDir, id);
  deps.report(`${kind} ${id} completed`);
};
