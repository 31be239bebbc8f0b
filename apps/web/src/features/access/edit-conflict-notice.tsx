import type { User } from '@quorate/core/api/access';
import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { userQuery } from './access-queries';
import { compareUserVersions, type UserEdit } from './user-edit';

type EditConflictNoticeProps = {
  /** The version of the user that the edit is based on. */
  readonly original: User;
  readonly edited: UserEdit;
  /** Discards the edit and continues with the current version. */
  readonly onDiscard: (current: User) => void;
  /** Applies the edit on top of the current version. */
  readonly onOverwrite: (current: User) => void;
};

/**
 * Shown when the user record was modified concurrently. Compares the original, current and edited values, and offers to
 * discard the edit or to overwrite the current values.
 */
export const EditConflictNotice = ({ original, edited, onDiscard, onOverwrite }: EditConflictNoticeProps) => {
  const query = useQuery(userQuery(useTRPC(), original.id));
  if (query.isError)
    return (
      <FailureNotice
        failure={toApiFailure(query.error)}
        errorTitle="This user was modified concurrently, and the current values could not be loaded"
      />
    );
  const current = query.data?.user;
  if (!current || query.isFetching) return <Skeleton className="h-40 w-full" />;
  return (
    <Notice tone="warning" role="alert" title="This user was modified while you were editing">
      <p>Your changes were not saved. Compare them with the current values below.</p>
      <div className="my-2 rounded-lg border border-line bg-surface">
        <DataTable
          label="Changes"
          rows={compareUserVersions(original, current, edited)}
          getRowId={(row) => row.label}
          columns={[
            { header: 'Field', cell: (row) => row.label },
            { header: 'Original', cell: (row) => <span className="wrap-break-word">{row.original}</span> },
            {
              header: 'Current',
              cell: (row) => (
                <span className={`wrap-break-word ${row.current === row.original ? '' : 'font-semibold'}`}>
                  {row.current}
                </span>
              ),
            },
            {
              header: 'Your changes',
              cell: (row) => (
                <span className={`wrap-break-word ${row.edited === row.original ? '' : 'font-semibold'}`}>
                  {row.edited}
                </span>
              ),
            },
          ]}
          rowProps={(row) => ({ 'aria-label': row.label })}
        />
      </div>
      <div className="flex flex-wrap gap-2">
        <Button size="small" onClick={() => onDiscard(current)}>
          Discard my changes
        </Button>
        <Button size="small" variant="primary" onClick={() => onOverwrite(current)}>
          Overwrite
        </Button>
      </div>
    </Notice>
  );
};
