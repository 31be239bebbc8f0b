import type { RestoreStatus } from '@quorate/core/api/restore';
import { capitalize, formatCount } from '../../lib/format';
import { DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { describeRestoredCounts } from './describe-restore';

/**
 * Shows the result of a finished or aborted cluster restore, including any record counts that differ from the backup.
 */
export const RestoreReport = ({ restore }: { readonly restore: RestoreStatus }) => {
  if (restore.phase === 'aborted')
    return (
      <Notice tone="warning" title="No data was changed">
        <p className="wrap-anywhere">{capitalize(restore.reason ?? 'the restore was aborted')}.</p>
        <p className="text-soft">
          Fix the cause and start the restore again. The restore plan lists any remaining problems.
        </p>
      </Notice>
    );
  const countsSummary = describeRestoredCounts(restore);
  const differences = restore.counts?.differences ?? [];
  return (
    <div className="flex flex-col gap-3">
      <ul aria-label="Report" className="flex list-disc flex-col gap-1 pl-5">
        {restore.kind === 'restore' && (
          <li>
            {countsSummary ??
              'The restored records were not checked, because the backup does not include record counts.'}
          </li>
        )}
        <li>All sessions were revoked. Users sign in with their current passwords.</li>
        <li>
          {restore.canUndo
            ? 'Every host keeps its previous data until the next restore, so you can undo this operation.'
            : 'The previous data is no longer available, so this operation cannot be undone.'}
        </li>
      </ul>
      {differences.length > 0 && (
        <div className="rounded-xl border border-line">
          <DataTable
            label="Record counts that differ from the backup"
            rows={differences}
            getRowId={({ kind }) => kind}
            columns={[
              { header: 'Type', cell: ({ kind }) => kind, sortValue: ({ kind }) => kind },
              {
                header: 'In backup',
                align: 'right',
                cell: ({ inSnapshot }) => formatCount(inSnapshot),
                sortValue: ({ inSnapshot }) => inSnapshot,
                isDescendingFirst: true,
              },
              {
                header: 'Restored',
                align: 'right',
                cell: ({ restored }) => formatCount(restored),
                sortValue: ({ restored }) => restored,
                isDescendingFirst: true,
              },
            ]}
          />
        </div>
      )}
    </div>
  );
};
