'use client';

import { toClientError } from '@quorate/client/client-error';
import type { RecordRestore } from '@quorate/core/api/record-restore';
import { matchQuery, useQuery, useQueryClient } from '@tanstack/react-query';
import { ArchiveRestore } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi, useTRPC } from '../../lib/api-context';
import { type ApiFailure, isOutcomeUnknown, readFailure } from '../../lib/api-failure';
import { formatPlural } from '../../lib/format';
import { ABORT_ON_UNMOUNT, derivedQueryKey } from '../../lib/query-options';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import { earlierWords, inputOf, type RestoreWish, wishWords, writesOf } from './describe-plan';
import { PlanPanel } from './plan-panel';
import { UndoNotice } from './undo-notice';

/** Shows what restoring these records would do, does it, and offers the way back. */
export const RestoreRecordsDialog = ({ onClose, ...wish }: RestoreWish & { readonly onClose: () => void }) => {
  const { recordRestore } = useApi();
  const { refusalFor } = useFrame();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  // Everything else on the page may show what was just written; here the words about it stay.
  const readAgain = () =>
    queryClient.invalidateQueries({ predicate: (query) => !matchQuery(trpc.recordRestore.pathFilter(), query) });
  const plan = useQuery({
    queryKey: derivedQueryKey(trpc.recordRestore.plan.mutationKey(), { snapshot: wish.snapshot, paths: wish.paths }),
    queryFn: ({ signal }) => recordRestore.plan.mutate(inputOf(wish), { signal }),
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
    retry: false,
  });
  const apply = useChange({
    run: (revision: string, once) => recordRestore.start.mutate({ ...inputOf(wish), revision }, once),
    onSettled: readAgain,
  });
  const count = plan.data === undefined ? 0 : writesOf(plan.data);
  const refusal = notNow(plan.data === undefined ? null : count, apply.failure) ?? refusalFor('admin');
  const cutOff = apply.isError ? writtenIn(apply.error) : null;
  const restored = apply.data?.restore ?? null;
  const afterUndo = (): void => {
    void readAgain();
    void plan.refetch();
  };
  const planAgain = (): void => {
    apply.reset();
    void plan.refetch();
  };
  return (
    <Dialog
      open
      sticky={apply.isPending}
      onClose={onClose}
      title="Restore records"
      description={`Restore ${wishWords(wish)} from ${wish.snapshot}. Existing records that are not in the backup are kept.`}
      footer={
        <>
          <Button onClick={onClose}>{restored === null ? 'Cancel' : 'Close'}</Button>
          {restored === null && (
            <Button
              look="primary"
              icon={ArchiveRestore}
              disabledReason={refusal}
              busy={apply.isPending || plan.isFetching}
              onClick={() => plan.data && apply.mutate(plan.data.live.revision)}
            >
              {count === 0 ? 'Restore' : `Restore ${formatPlural(count, 'record')}`}
            </Button>
          )}
        </>
      }
    >
      {restored !== null && <UndoNotice restore={restored} onUndone={readAgain} />}
      {apply.failure && <FailureNotice failure={apply.failure} what={whatFailed(apply.failure, cutOff !== null)} />}
      {cutOff !== null && <UndoNotice restore={cutOff} onUndone={readAgain} />}
      {apply.failure && (
        <div>
          <Button busy={plan.isFetching} onClick={planAgain}>
            Refresh preview
          </Button>
        </div>
      )}
      {plan.isError && <FailureNotice failure={readFailure(plan.error)} what="Failed to preview the restore" />}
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

/** Why this plan cannot be carried out. One of which nobody knows what became is tried again as it is: it happens once. */
const notNow = (count: number | null, failure: ApiFailure | null): string | null => {
  if (count === null) return 'The restore preview is still loading.';
  if (failure !== null && !isOutcomeUnknown(failure)) return 'Refresh the preview first.';
  return count === 0 ? 'There are no changes to restore.' : null;
};

const whatFailed = (failure: ApiFailure, isCutOff: boolean): string => {
  if (isCutOff) return 'Only some records were restored';
  return isOutcomeUnknown(failure) ? 'The result of the restore is unknown' : 'Failed to restore the records';
};

/** What was written before it was stopped; null: nothing. */
const writtenIn = (error: unknown): Pick<RecordRestore, 'id' | 'written' | 'planned' | 'undoUntil'> | null => {
  const { restoreId, written, planned } = toClientError(error).data;
  if (typeof restoreId !== 'string' || typeof written !== 'number' || typeof planned !== 'number') return null;
  return { id: restoreId, written, planned, undoUntil: null };
};

/** More are listed at the command line. */
const SHOWN = 3;

/** What was put back before and can still be undone, newest first. Whether there is any is not worth a failure. */
const EarlierRestores = ({ onUndone }: { readonly onUndone: () => void }) => {
  const trpc = useTRPC();
  const { data } = useQuery(
    trpc.recordRestore.list.queryOptions(undefined, { ...ABORT_ON_UNMOUNT, gcTime: 0, retry: false }),
  );
  const earlier = data?.restores.filter(({ undoUntil }) => undoUntil !== null).slice(0, SHOWN) ?? [];
  if (earlier.length === 0) return null;
  return (
    <section aria-label="Recent restores" className="flex flex-col gap-2 border-t border-line pt-4">
      <h3 className="text-xs font-medium text-faint">Recent restores that can be undone</h3>
      {earlier.map((restore) => (
        <UndoNotice key={restore.id} restore={restore} title={earlierWords(restore)} onUndone={onUndone} />
      ))}
    </section>
  );
};
