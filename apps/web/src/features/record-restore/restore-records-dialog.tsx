import { toClientError } from '@quorate/client/client-error';
import type { RecordRestore } from '@quorate/core/api/record-restore';
import { matchQuery, useQuery, useQueryClient } from '@tanstack/react-query';
import { ArchiveRestore } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { type ApiFailure, isOutcomeUnknown, toApiFailure } from '../../lib/api-failure';
import { formatPlural } from '../../lib/format';
import { ABORT_ON_UNMOUNT, derivedQueryKey } from '../../lib/query-options';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import {
  countWrites,
  describePastRestore,
  describeSelection,
  type RestoreRequest,
  toRestoreInput,
} from './describe-plan';
import { PlanPanel } from './plan-panel';
import { UndoNotice } from './undo-notice';

/** Previews the restore of records from a cluster backup, performs it, and offers to undo it. */
export const RestoreRecordsDialog = ({ onClose, ...request }: RestoreRequest & { readonly onClose: () => void }) => {
  const { recordRestore } = useApi();
  const { disabledReasonFor } = usePageContext();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  // Any other query may be affected by the restored records. The record restore queries are kept, so that this dialog
  // does not change.
  const invalidateOtherQueries = () =>
    queryClient.invalidateQueries({ predicate: (query) => !matchQuery(trpc.recordRestore.pathFilter(), query) });
  const plan = useQuery({
    queryKey: derivedQueryKey(trpc.recordRestore.plan.mutationKey(), {
      snapshot: request.snapshot,
      paths: request.paths,
    }),
    queryFn: ({ signal }) => recordRestore.plan.mutate(toRestoreInput(request), { signal }),
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
    retry: false,
  });
  const apply = useApiMutation({
    run: (revision: string, idempotency) =>
      recordRestore.start.mutate({ ...toRestoreInput(request), revision }, idempotency),
    onSettled: invalidateOtherQueries,
  });
  const count = plan.data === undefined ? 0 : countWrites(plan.data);
  const disabledReason =
    getApplyDisabledReason(plan.data === undefined ? null : count, apply.failure) ?? disabledReasonFor('admin');
  const partialRestore = apply.isError ? getPartialRestore(apply.error) : null;
  const restored = apply.data?.restore ?? null;
  const afterUndo = (): void => {
    void invalidateOtherQueries();
    void plan.refetch();
  };
  const refreshPlan = (): void => {
    apply.reset();
    void plan.refetch();
  };
  return (
    <Dialog
      open
      sticky={apply.isPending}
      onClose={onClose}
      title="Restore records"
      description={`Restore ${describeSelection(request)} from ${request.snapshot}. Existing records that are not in the backup are kept.`}
      footer={
        <>
          <Button onClick={onClose}>{restored === null ? 'Cancel' : 'Close'}</Button>
          {restored === null && (
            <Button
              variant="primary"
              icon={ArchiveRestore}
              disabledReason={disabledReason}
              busy={apply.isPending || plan.isFetching}
              onClick={() => plan.data && apply.mutate(plan.data.live.revision)}
            >
              {count === 0 ? 'Restore' : `Restore ${formatPlural(count, 'record')}`}
            </Button>
          )}
        </>
      }
    >
      {restored !== null && <UndoNotice restore={restored} onUndone={invalidateOtherQueries} />}
      {apply.failure && (
        <FailureNotice failure={apply.failure} errorTitle={getFailureTitle(apply.failure, partialRestore !== null)} />
      )}
      {partialRestore !== null && <UndoNotice restore={partialRestore} onUndone={invalidateOtherQueries} />}
      {apply.failure && (
        <div>
          <Button busy={plan.isFetching} onClick={refreshPlan}>
            Refresh preview
          </Button>
        </div>
      )}
      {plan.isError && <FailureNotice failure={toApiFailure(plan.error)} errorTitle="Failed to preview the restore" />}
      {plan.isPending && (
        <div role="status" className="flex flex-col gap-3">
          <p className="text-soft">Comparing the backup with the live data…</p>
          <Skeleton className="h-24" />
        </div>
      )}
      {plan.data && restored === null && apply.failure === null && <PlanPanel plan={plan.data} />}
      {restored === null && apply.failure === null && <EarlierRestores onUndone={afterUndo} />}
    </Dialog>
  );
};

/**
 * Returns the reason why the plan cannot be applied, or null. A request with an unknown outcome may be retried
 * unchanged, because its idempotency key prevents a second restore.
 */
const getApplyDisabledReason = (count: number | null, failure: ApiFailure | null): string | null => {
  if (count === null) return 'The restore preview is still loading.';
  if (failure !== null && !isOutcomeUnknown(failure)) return 'Refresh the preview first.';
  return count === 0 ? 'There are no changes to restore.' : null;
};

const getFailureTitle = (failure: ApiFailure, isPartial: boolean): string => {
  if (isPartial) return 'Only some records were restored';
  return isOutcomeUnknown(failure) ? 'The result of the restore is unknown' : 'Failed to restore the records';
};

/** Extracts the progress of an interrupted restore from its error. Returns null if no records were written. */
const getPartialRestore = (error: unknown): Pick<RecordRestore, 'id' | 'written' | 'planned' | 'undoUntil'> | null => {
  const { restoreId, written, planned } = toClientError(error).data;
  if (typeof restoreId !== 'string' || typeof written !== 'number' || typeof planned !== 'number') return null;
  return { id: restoreId, written, planned, undoUntil: null };
};

/** The maximum number of past restores to list. The CLI lists more. */
const MAX_LISTED_RESTORES = 3;

/**
 * Lists the recent record restores that can still be undone, newest first. The list is optional, so a failure to load
 * it is not shown.
 */
const EarlierRestores = ({ onUndone }: { readonly onUndone: () => void }) => {
  const trpc = useTRPC();
  const { data } = useQuery(
    trpc.recordRestore.list.queryOptions(undefined, { ...ABORT_ON_UNMOUNT, gcTime: 0, retry: false }),
  );
  const earlier = data?.restores.filter(({ undoUntil }) => undoUntil !== null).slice(0, MAX_LISTED_RESTORES) ?? [];
  if (earlier.length === 0) return null;
  return (
    <section aria-label="Recent restores" className="flex flex-col gap-2 border-t border-line pt-4">
      <h3 className="text-xs font-medium text-faint">Recent restores that can be undone</h3>
      {earlier.map((restore) => (
        <UndoNotice key={restore.id} restore={restore} title={describePastRestore(restore)} onUndone={onUndone} />
      ))}
    </section>
  );
};
