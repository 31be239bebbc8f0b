/** Lists the VMs, rules and credentials that a restore or an undo would change. Nothing is written to etcd. */
import {
  type ForwardedPreview,
  PLAN_PAGE_SIZE,
  type RestoreChangesPage,
  type RestoreChangesQuery,
  type RestorePlan,
  type RestorePreview,
  type UndoPlan,
} from '@quorate/core/api/restore';
import type { RestoreOperation } from '@quorate/core/cluster-restore/restore/operation';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { readRevision } from '@quorate/etcd/database-file';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { type SnapshotDecodeDeps, withPlainSnapshot } from '@quorate/etcd/stored-snapshot';
import { createMutex } from '@quorate/kit/mutex';
import { type PageOptions, takePage } from '../review/change-list';
import { type DataSet, readFileData, readLiveData } from '../review/data-sets';
import { planReview, type ReviewPlan } from '../review/plan-review';
import { canUndoRestore, type RestoreServiceDeps } from './restore-context';
import { downloadPath, memberDatabasePath, setAsideDirPath, sourceDirPath } from './swap';

export type PreviewDeps = Pick<
  RestoreServiceDeps,
  'etcdDir' | 'findReplicaWithBackup' | 'getSnapshotPath' | 'inspect' | 'journal' | 'selfName'
> & {
  readonly etcd: Pick<EtcdClient, 'range'>;
  readonly snapshots: SnapshotDecodeDeps;
  /** Returns the plan without its preview. */
  readonly planChecks: (name: string, signal: AbortSignal) => Promise<RestorePlan>;
  readonly fetchPreview: (replicaUrl: string, query: ForwardedPreview, signal: AbortSignal) => Promise<RestorePreview>;
  /** Returns a page of the stored review. */
  readonly listReviewed: (options: PageOptions, signal: AbortSignal) => Promise<RestoreChangesPage>;
};
type ReadOptions = Pick<PageOptions, 'showsCredentials'> & { readonly signal: AbortSignal };
type Comparison = Pick<ReviewPlan, 'summary' | 'changes'>;
/** The data that an operation switches to. `id` identifies it among the cached comparisons. */
type Source = { readonly id: string; readonly read: () => Promise<{ target: DataSet; targetRevision: bigint | null }> };

/** The failed checks with which a comparison is impossible. */
const BLOCKING_CHECKS = ['file', 'ca', 'quorum'];
const UNDO_CONSEQUENCES = [
  'Every control plane host returns to the data that it had before. The newer data is moved to the set-aside directory, and you can switch back to it until the next restore.',
  'VMs, images, hosts and settings keep their current state. So does everything that needs a decision, including what you rolled back after the restore, unless you roll it back in the review of the undo.',
  'All users are signed out and must sign in with their current passwords and two-factor settings. Credentials that were deleted or revoked since the restore stay revoked.',
  'The cluster is on hold until every host has reported. If something needs a decision, the hold lasts until an administrator accepts the review.',
  'Writes are unavailable for a few seconds while Quorate restarts.',
];

const toPreview = async ({ summary, changes }: Comparison, page: PageOptions): Promise<RestorePreview> => ({
  ...summary,
  ...(await takePage(changes, page)),
});

/** Creates the function that compares a source with the live data. Later pages come from the list of the first page. */
const createComparer = ({ etcd }: PreviewDeps) => {
  // One comparison runs at a time, because each one reads a whole database.
  const withLock = createMutex();
  let cached: { readonly id: string; readonly comparison: Comparison } | null = null;
  return (source: Source, page: PageOptions, signal: AbortSignal): Promise<RestorePreview> =>
    withLock(async () => {
      if (cached?.id !== source.id || page.cursor === undefined) {
        const { summary, changes } = planReview({
          ...(await source.read()),
          current: await readLiveData(etcd, signal),
        });
        cached = { id: source.id, comparison: { summary, changes } };
      }
      const preview = await toPreview(cached.comparison, page);
      if (preview.nextCursor === null) cached = null;
      return preview;
    }, signal);
};

/** Creates the plans of a restore and of an undo, and the pages of their changes. */
export const createPreviews = (deps: PreviewDeps) => {
  const { etcdDir, journal } = deps;
  const compare = createComparer(deps);

  const previewLocally = ({ name, ...page }: ForwardedPreview, signal: AbortSignal): Promise<RestorePreview> => {
    const read = async () => {
      const file = deps.getSnapshotPath(name);
      // This throws `NOT_FOUND` for a backup that does not exist.
      await deps.inspect(file, signal);
      return withPlainSnapshot(
        deps.snapshots,
        { file, tempPath: downloadPath(etcdDir, 'preview'), signal },
        async (plain) => ({
          target: await readFileData(plain),
          targetRevision: await readRevision(plain),
        }),
      );
    };
    return compare({ id: name, read }, page, signal);
  };
  const previewRestore = async (query: ForwardedPreview, signal: AbortSignal): Promise<RestorePreview> => {
    const url = await deps.findReplicaWithBackup(query.name, signal);
    return url === null ? previewLocally(query, signal) : deps.fetchPreview(url, query, signal);
  };
  const previewUndo = async (id: string, page: PageOptions, signal: AbortSignal): Promise<RestorePreview> => {
    const record = journal.current();
    if (record?.operation.id !== id || !(await canUndoRestore(deps, record)))
      throw new AppError('RESTORE_REFUSED', {
        message: `host ${deps.selfName} cannot undo restore ${id}: the previous data is no longer available, or the restore never finished`,
      });
    const database = memberDatabasePath(setAsideDirPath(etcdDir, id));
    return compare(
      { id, read: async () => ({ target: await readFileData(database), targetRevision: null }) },
      page,
      signal,
    );
  };

  return {
    previewLocally,
    /**
     * Plans the restore on a replica that has the backup.
     * @throws AppError `NOT_FOUND` if no replica has it.
     */
    plan: async (name: string, { showsCredentials, signal }: ReadOptions): Promise<RestorePlan> => {
      const plan = await deps.planChecks(name, signal);
      if (plan.checks.some(({ id, verdict }) => verdict === 'fail' && BLOCKING_CHECKS.includes(id))) return plan;
      try {
        return { ...plan, preview: await previewRestore({ name, limit: PLAN_PAGE_SIZE, showsCredentials }, signal) };
      } catch (error) {
        signal.throwIfAborted();
        const detail = `the changes cannot be listed before the restore: ${toAppError(error).message}`;
        const fix = 'The review after the restore lists them.';
        return {
          ...plan,
          checks: [...plan.checks, { id: 'changes', verdict: 'warn', detail, fix }],
        };
      }
    },
    /** @throws AppError `RESTORE_REFUSED` if this replica cannot undo the restore. */
    planUndo: async (id: string, { showsCredentials, signal }: ReadOptions): Promise<UndoPlan> => ({
      id,
      preview: await previewUndo(id, { limit: PLAN_PAGE_SIZE, showsCredentials }, signal),
      consequences: UNDO_CONSEQUENCES,
    }),
    /** Returns a page of the changes of a planned restore, of a planned undo, or else of the latest restore. */
    changes: async (
      query: RestoreChangesQuery,
      { showsCredentials, signal }: ReadOptions,
    ): Promise<RestoreChangesPage> => {
      const { name, undo, ...filter } = query;
      const page = { ...filter, showsCredentials };
      if (name !== undefined && undo !== undefined)
        throw new AppError('INVALID_INPUT', { message: 'specify either a backup or a restore to undo, but not both' });
      if (name !== undefined) return previewRestore({ ...page, name }, signal);
      return undo === undefined ? deps.listReviewed(page, signal) : previewUndo(undo, page, signal);
    },
  };
};

/**
 * Lists all changes of an undo on a host whose daemon is stopped. Returns null if the host has not reviewed the
 * restored data, or if either database is unreadable.
 */
export const previewOfflineUndo = async (etcdDir: string, undo: RestoreOperation): Promise<RestorePreview | null> => {
  if (undo.undoesUnreviewed) return null;
  const files = [databaseFilePath(etcdDir), memberDatabasePath(sourceDirPath(etcdDir, undo))];
  const [current, target] = await Promise.all(files.map((file) => readFileData(file).catch(() => null)));
  if (!current || !target) return null;
  const { summary, changes } = planReview({ current, target });
  return { ...summary, changes: changes.map(({ change }) => change), nextCursor: null };
};
