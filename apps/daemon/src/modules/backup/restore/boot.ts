/** What the start of a replica does about a restore that was interrupted, or that it was restarted for: before anything looks at etcd's data. */
import type { RestoreRecord } from '@quorate/core/restore/operation';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Journal } from './journal';
import { discardPrepared, swapBack, swapForward } from './swap';

export type BootDeps = {
  readonly journal: Journal;
  readonly etcdDir: string;
  readonly selfName: string;
  readonly failpoint: Failpoint;
  /** Writes this generation into the identity of this replica. */
  readonly setGeneration: (generation: number, sinceMs: number | null) => Promise<void>;
  readonly report: (line: string) => void;
};

/**
 * Goes forward where it was decided, back where it cannot have been, since nothing is decided before every replica is prepared. A replica that is
 * prepared starts with the data it has, also the one that was to decide: `follow.ts` then asks the others and etcd.
 */
export const settleAtBoot = async (deps: BootDeps): Promise<void> => {
  const record = deps.journal.current();
  if (record === null) return;
  if (record.phase === 'committed') return goForward(deps, record);
  if (record.phase === 'returning') return goBack(deps, record);
  if (record.phase === 'failed')
    return deps.journal.advance(record.operation.id, 'switched', {
      text: 'trying again to start etcd with the restored data',
    });
  if (record.phase !== 'preparing') return;
  const { id } = record.operation;
  await deps.journal.advance(id, 'aborted', {
    text: 'aborted without changing any data',
    reason: `${deps.selfName} was interrupted while preparing the restore`,
  });
  await discardPrepared(deps.etcdDir, id);
  deps.report(`restore ${id} was interrupted before this replica was prepared; continuing with the existing data`);
};

const goForward = async (deps: BootDeps, { operation }: RestoreRecord): Promise<void> => {
  await swapForward(deps.etcdDir, operation, deps.failpoint);
  await deps.setGeneration(operation.toGeneration, operation.beganAtMs);
  deps.failpoint('restore:identity');
  await deps.journal.advance(operation.id, 'switched', {
    text: `switched to the restored data (generation ${operation.toGeneration})`,
  });
  deps.report(`${operation.kind} ${operation.id}: switched to the restored data`);
};

const goBack = async (deps: BootDeps, { operation }: RestoreRecord): Promise<void> => {
  await swapBack(deps.etcdDir, operation);
  await deps.setGeneration(operation.fromGeneration, null);
  await deps.journal.advance(operation.id, 'aborted', { text: 'rolled back to the previous data' });
  deps.report(`${operation.kind} ${operation.id} was aborted by the other replicas; rolled back to the previous data`);
};
