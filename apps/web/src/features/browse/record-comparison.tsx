'use client';

import type { CompareRecordOutput } from '@quorate/core/api/browse';
import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Skeleton } from '../../ui/skeleton';
import { ToneMark } from '../../ui/tone-mark';
import { BrowseFailure } from './browse-failure';
import { compareRecordQuery } from './browse-queries';
import { sideWords } from './change-looks';
import { hiddenFields, judgeComparison } from './judge-comparison';
import { sideBySide } from './side-by-side';
import { SideBySideView } from './side-by-side-view';

type RecordComparisonProps = { readonly snapshot: string; readonly path: string; readonly against: string };

/** The record in the snapshot and in what it is compared with, side by side. */
export const RecordComparison = ({ snapshot, path, against }: RecordComparisonProps) => {
  const query = useQuery(compareRecordQuery(useTRPC(), { snapshot, against, path }));
  if (query.isPending) return <Skeleton className="h-24" />;
  if (query.isError) {
    if (readFailure(query.error).code === 'NOT_FOUND') return <p className="text-soft">{neither(against)}</p>;
    return (
      <BrowseFailure error={query.error} what="Failed to compare the record" onRetry={() => void query.refetch()} />
    );
  }
  return <Compared data={query.data} isBusy={query.isFetching} onAgain={() => void query.refetch()} />;
};

const neither = (against: string): string => `The record does not exist in this backup or in ${sideWords(against)}.`;

const Compared = ({
  data,
  isBusy,
  onAgain,
}: {
  readonly data: CompareRecordOutput;
  readonly isBusy: boolean;
  readonly onAgain: () => void;
}) => {
  const { before, after, records, fields } = data;
  const isOnBoth = records.before !== null && records.after !== null;
  const lines = useMemo(
    () => sideBySide({ before: records.before?.value, after: records.after?.value }, hiddenFields(fields)),
    [records, fields],
  );
  const { tone, words } = judgeComparison(data);
  return (
    <div className="flex flex-col gap-2">
      <div className="flex flex-wrap items-center gap-x-3 gap-y-1">
        <ToneMark tone={tone}>{words}</ToneMark>
        <span className="text-xs text-faint tabular-nums">
          as of revision {formatCount(after.revision)} of {sideWords(after.name)}
        </span>
        {after.name === 'live' && (
          <Button size="small" busy={isBusy} onClick={onAgain}>
            Refresh
          </Button>
        )}
      </div>
      {fields.length > 0 && (
        <>
          <SideBySideView lines={lines} names={{ before: before.name, after: sideWords(after.name) }} />
          {isOnBoth && (
            <p className="text-xs text-faint">
              {formatPlural(fields.length, 'field')} {fields.length === 1 ? 'differs' : 'differ'}.
            </p>
          )}
        </>
      )}
    </div>
  );
};
