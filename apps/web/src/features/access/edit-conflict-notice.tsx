'use client';

import type { User } from '@quorate/core/api/access';
import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { Cell, Head, RowHead, Table } from '../../ui/table';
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
        <Table
          label="Changes"
          head={
            <>
              <Head>
                <span className="sr-only">Field</span>
              </Head>
              <Head>Original</Head>
              <Head>Current</Head>
              <Head>Your changes</Head>
            </>
          }
        >
          {compareUserVersions(original, current, edited).map((row) => (
            <tr key={row.label} aria-label={row.label}>
              <RowHead>{row.label}</RowHead>
              <Cell>
                <span className="wrap-break-word">{row.original}</span>
              </Cell>
              <Cell>
                <span className={`wrap-break-word ${row.current === row.original ? '' : 'font-semibold'}`}>
                  {row.current}
                </span>
              </Cell>
              <Cell>
                <span className={`wrap-break-word ${row.edited === row.original ? '' : 'font-semibold'}`}>
                  {row.edited}
                </span>
              </Cell>
            </tr>
          ))}
        </Table>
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
