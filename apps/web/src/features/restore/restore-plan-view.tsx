import type { RestorePlan } from '@quorate/core/api/restore';
import { getChangedKinds } from '@quorate/core/browse/restore-changes';
import { CheckList } from '../../components/check-list';
import { Consequences } from '../../components/consequences';
import { TimeText } from '../../components/time-text';
import { formatBytes, formatCount, formatList, formatPlural } from '../../lib/format';
import { DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { ChangeList } from './change-list';

const CHECK_TITLES = {
  file: 'File',
  verified: 'Verification',
  etcd: 'etcd version',
  ca: 'Cluster CA',
  quorum: 'Quorum',
  joins: 'Joins',
  replica: 'Host',
  changes: 'List of changes',
};

/** Shows the plan of a cluster restore: the preflight checks, the records that would be lost and the consequences. */
export const RestorePlanView = ({ plan }: { readonly plan: RestorePlan }) => (
  <>
    {!plan.isAllowed && (
      <Notice tone="critical" role="alert" title="The restore cannot start because some checks failed">
        <p>No data has been changed. Fix the problems below, then click “Check again”.</p>
      </Notice>
    )}
    <p>
      The data on {formatList(plan.replicas)} will be replaced with the backup from <TimeText at={plan.takenAt} />
      {plan.revision === null ? '' : `, revision ${plan.revision}`} ({formatBytes(plan.sizeBytes)} on{' '}
      {formatPlural(plan.replicas.length, 'host')}).
    </p>
    <CheckList label="Checks" checks={plan.checks} titles={CHECK_TITLES} />
    {plan.preview !== null && (
      <ChangeList summary={plan.preview} source={{ name: plan.name }} firstPage={plan.preview} />
    )}
    <RestoreChanges plan={plan} />
    <Consequences lines={plan.consequences} />
  </>
);

/** Shows how many records of each type would be lost or recovered. */
const RestoreChanges = ({ plan }: { readonly plan: RestorePlan }) => {
  const changedKinds = getChangedKinds(plan);
  const unchangedCount = plan.changes.length - changedKinds.length;
  if (plan.changes.length === 0)
    return (
      <p className="text-soft">
        The records in this backup have not been counted. Verify the backup to see which records would be lost.
      </p>
    );
  if (changedKinds.length === 0)
    return <p className="text-soft">The restore would not add, change or delete any records.</p>;
  return (
    <div className="flex flex-col gap-1">
      <div className="rounded-xl border border-line">
        <DataTable
          label="Changes by record type"
          rows={changedKinds}
          getRowId={({ kind }) => kind}
          columns={[
            { header: 'Type', cell: ({ kind }) => kind, sortValue: ({ kind }) => kind },
            {
              header: 'Lost',
              align: 'right',
              cell: ({ lost }) => formatOptionalCount(lost),
              sortValue: ({ lost }) => lost,
              isDescendingFirst: true,
            },
            {
              header: 'Recovered',
              align: 'right',
              cell: ({ returning }) => formatOptionalCount(returning),
              sortValue: ({ returning }) => returning,
              isDescendingFirst: true,
            },
            {
              header: 'Current',
              align: 'right',
              cell: ({ now }) => formatCount(now),
              sortValue: ({ now }) => now,
              isDescendingFirst: true,
            },
            {
              header: 'After restore',
              align: 'right',
              cell: ({ inSnapshot }) => formatCount(inSnapshot),
              sortValue: ({ inSnapshot }) => inSnapshot,
              isDescendingFirst: true,
            },
          ]}
        />
      </div>
      <p className="text-xs text-faint">
        Records that were created or modified after the backup count as lost. Records that were deleted after the backup
        count as recovered.
        {unchangedCount > 0 &&
          ` ${formatPlural(unchangedCount, 'other record type')} ${unchangedCount === 1 ? 'is' : 'are'} unchanged.`}
      </p>
    </div>
  );
};

const formatOptionalCount = (count: number | null): string => (count === null ? 'Unknown' : formatCount(count));
