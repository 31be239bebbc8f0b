import type { CompareRecordOutput } from '@quorate/core/api/browse';
import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { BrowseFailure } from './browse-failure';
import { compareRecordQuery } from './browse-queries';
import { formatSideName } from './change-styles';
import { sideBySide } from './side-by-side';
import { SideBySideView } from './side-by-side-view';
import { findRedactedChanges, summarizeComparison } from './summarize-comparison';

type RecordComparisonProps = { readonly snapshot: string; readonly path: string; readonly against: string };

/** Compares a record in a backup side by side with its version in the live data or another backup. */
export const RecordComparison = ({ snapshot, path, against }: RecordComparisonProps) => {
  const query = useQuery(compareRecordQuery(useTRPC(), { snapshot, against, path }));
  if (query.isPending) return <Skeleton className="h-24" />;
  if (query.isError) {
    if (toApiFailure(query.error).code === 'NOT_FOUND')
      return <p className="text-soft">{formatNotFoundMessage(against)}</p>;
    return (
      <BrowseFailure error={query.error} title="Failed to compare the record" onRetry={() => void query.refetch()} />
    );
  }
  return <ComparisonResult data={query.data} isBusy={query.isFetching} onRefresh={() => void query.refetch()} />;
};

const formatNotFoundMessage = (against: string): string =>
  `The record does not exist in this backup or in ${formatSideName(against)}.`;

const ComparisonResult = ({
  data,
  isBusy,
  onRefresh,
}: {
  readonly data: CompareRecordOutput;
  readonly isBusy: boolean;
  readonly onRefresh: () => void;
}) => {
  const { before, after, records, fields } = data;
  const existsOnBothSides = records.before !== null && records.after !== null;
  const lines = useMemo(
    () => sideBySide({ before: records.before?.value, after: records.after?.value }, findRedactedChanges(fields)),
    [records, fields],
  );
  const { tone, label } = summarizeComparison(data);
  return (
    <div className="flex flex-col gap-2">
      <div className="flex flex-wrap items-center gap-x-3 gap-y-1">
        <StatusLabel tone={tone}>{label}</StatusLabel>
        <span className="text-xs text-faint tabular-nums">
          as of revision {formatCount(after.revision)} of {formatSideName(after.name)}
        </span>
        {after.name === 'live' && (
          <Button size="small" busy={isBusy} onClick={onRefresh}>
            Refresh
          </Button>
        )}
      </div>
      {fields.length > 0 && (
        <>
          <SideBySideView lines={lines} names={{ before: before.name, after: formatSideName(after.name) }} />
          {existsOnBothSides && (
            <p className="text-xs text-faint">
              {formatPlural(fields.length, 'field')} {fields.length === 1 ? 'differs' : 'differ'}.
            </p>
          )}
        </>
      )}
    </div>
  );
};
