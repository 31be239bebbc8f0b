import type { RestoreStatus } from '@quorate/core/api/restore';
import { capitalize, formatCount } from '../../lib/format';
import { Notice } from '../../ui/notice';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { describeRestoredCounts, type RestoreStage } from './describe-restore';

/**
 * Shows the result of a finished or aborted cluster restore, including any record counts that differ from the backup.
 */
export const RestoreReport = ({
  restore,
  stage,
}: {
  readonly restore: RestoreStatus;
  readonly stage: RestoreStage;
}) => {
  if (stage === 'aborted')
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
            ? 'Every replica keeps its previous data until the next restore, so you can undo this operation.'
            : 'The previous data is no longer available, so this operation cannot be undone.'}
        </li>
      </ul>
      {differences.length > 0 && (
        <div className="rounded-xl border border-line">
          <Table
            label="Record counts that differ from the backup"
            head={
              <>
                <Head>Type</Head>
                <Head align="right">In backup</Head>
                <Head align="right">Restored</Head>
              </>
            }
          >
            {differences.map(({ kind, inSnapshot, restored }) => (
              <tr key={kind}>
                <RowHead>{kind}</RowHead>
                <Cell align="right">{formatCount(inSnapshot)}</Cell>
                <Cell align="right">{formatCount(restored)}</Cell>
              </tr>
            ))}
          </Table>
        </div>
      )}
    </div>
  );
};
