import type { RestoreChangesPage, RestoreChangesQuery } from '@quorate/core/api/restore';
import type { ChangeSummary, RestoreChange } from '@quorate/core/cluster-restore/restore/review';
import {
  describeAction,
  describeChangeCounts,
  describeRecord,
  listReviewWarnings,
  needsAcceptance,
} from '@quorate/core/cluster-restore/restore/review-text';
import { useInfiniteQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalize } from '../../lib/format';
import { PAGINATED } from '../../lib/query-options';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';

type ChangeListProps = {
  readonly summary: ChangeSummary;
  /** The backup to restore or the restore to undo. With neither, the list is that of the latest restore. */
  readonly source: Pick<RestoreChangesQuery, 'name' | 'undo'>;
  /** The first page, if a plan has already returned it. */
  readonly firstPage?: RestoreChangesPage;
  /** Adds a checkbox to each change that needs a decision. */
  readonly selection?: RollBackSelection | undefined;
};
/** The changes that an administrator wants to roll back. */
export type RollBackSelection = {
  readonly ids: 'all' | readonly string[];
  readonly onChange: (ids: readonly string[]) => void;
};

/** Lists how a restore or an undo differs from the newer data and the nodes. What needs a decision comes first. */
export const ChangeList = ({ summary, source, firstPage, selection }: ChangeListProps) => {
  const query = useInfiniteQuery({
    ...useTRPC().restore.changes.infiniteQueryOptions(source, PAGINATED),
    enabled: summary.counts.total > 0,
    gcTime: 0,
    // A plan is a point-in-time result that only the user refreshes.
    ...(firstPage && { staleTime: Number.POSITIVE_INFINITY, initialData: { pages: [firstPage], pageParams: [null] } }),
  });
  const changes = query.data?.pages.flatMap((page) => page.changes) ?? [];
  const warnings = listReviewWarnings(summary);
  return (
    <div className="flex flex-col gap-2">
      {warnings.length > 0 && (
        <Notice tone="warning" title="Check who has access after the restore">
          {warnings.map((warning) => (
            <p key={warning}>{warning}</p>
          ))}
        </Notice>
      )}
      <p>{describeChangeCounts(summary)}</p>
      {query.isLoading && <Skeleton className="h-16" />}
      {changes.length > 0 && (
        <section
          aria-label="Changes, scrollable"
          // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable with the keyboard
          tabIndex={0}
          className="max-h-72 overflow-y-auto rounded-md border border-line focus-visible:-outline-offset-2"
        >
          <ul aria-label="VMs, rules and credentials" className="divide-y divide-line">
            {changes.map((change, index) => (
              // biome-ignore lint/suspicious/noArrayIndexKey: two VMs can have one name, and pages are only appended
              <ChangeRow key={index} change={change} selection={selection} />
            ))}
          </ul>
        </section>
      )}
      {query.error && <FailureNotice failure={toApiFailure(query.error)} errorTitle="Failed to list the changes" />}
      {query.hasNextPage && (
        <div>
          <Button size="small" busy={query.isFetchingNextPage} onClick={() => void query.fetchNextPage()}>
            Show more changes
          </Button>
        </div>
      )}
    </div>
  );
};

type AcceptInAdvanceProps = {
  /** Null if the changes are not known. */
  readonly preview: ChangeSummary | null;
  readonly checked: boolean;
  readonly onChange: (checked: boolean) => void;
};

/** Offers to accept the changes together with the request, if they require acceptance. */
export const AcceptInAdvance = ({ preview, checked, onChange }: AcceptInAdvanceProps) =>
  (checked || (preview !== null && needsAcceptance(preview))) && (
    <Checkbox checked={checked} onChange={onChange}>
      Accept the review now, and keep the newer state of everything that needs a decision. Otherwise, the cluster stays
      on hold until an administrator accepts the review.
    </Checkbox>
  );

const ChangeRow = ({ change, selection }: Pick<ChangeListProps, 'selection'> & { readonly change: RestoreChange }) => (
  <li className="flex flex-col gap-0.5 px-3 py-2">
    <span className="flex flex-wrap items-center gap-x-3 gap-y-1">
      <span className="min-w-0 grow font-medium wrap-anywhere">{describeRecord(change)}</span>
      {change.rollBackId !== undefined && selection === undefined && (
        <StatusLabel tone="warning" pill>
          Needs a decision
        </StatusLabel>
      )}
      <span className="text-xs text-soft">{capitalize(describeAction(change))}</span>
    </span>
    <span className="text-xs whitespace-pre-line text-soft wrap-anywhere">{change.details.join('\n')}</span>
    {change.rollBackId !== undefined && selection && (
      <RollBackCheckbox id={change.rollBackId} name={describeRecord(change)} {...selection} />
    )}
  </li>
);

const RollBackCheckbox = ({ id, name, ids, onChange }: RollBackSelection & Record<'id' | 'name', string>) => (
  <Checkbox
    checked={ids === 'all' || ids.includes(id)}
    disabled={ids === 'all'}
    onChange={(checked) => ids !== 'all' && onChange(checked ? [...ids, id] : ids.filter((other) => other !== id))}
  >
    Roll back<span className="sr-only"> {name}</span>
  </Checkbox>
);
