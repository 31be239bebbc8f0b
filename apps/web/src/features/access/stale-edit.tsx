'use client';

import type { User } from '@quorate/core/api/access';
import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { userQuery } from './access-queries';
import { divergencesOf, type UserEdit } from './user-edit';

type StaleEditProps = {
  /** As it was when the form was opened. */
  readonly was: User;
  readonly mine: UserEdit;
  /** Goes on with what is there now, and drops the edit. */
  readonly onTake: (now: User) => void;
  /** Makes the edit upon what is there now. */
  readonly onOverwrite: (now: User) => void;
};

/** Somebody changed the user meanwhile: shows what is there now beside the edit, and lets the reader choose. */
export const StaleEdit = ({ was, mine, onTake, onOverwrite }: StaleEditProps) => {
  const query = useQuery(userQuery(useTRPC(), was.id));
  if (query.isError)
    return (
      <FailureNotice
        failure={readFailure(query.error)}
        what="This user was modified concurrently, and the current values could not be loaded"
      />
    );
  const now = query.data?.user;
  if (!now || query.isFetching) return <Skeleton className="h-40 w-full" />;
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
          {divergencesOf(was, now, mine).map((row) => (
            <tr key={row.what} aria-label={row.what}>
              <RowHead>{row.what}</RowHead>
              <Cell>
                <span className="wrap-break-word">{row.was}</span>
              </Cell>
              <Cell>
                <span className={`wrap-break-word ${row.now === row.was ? '' : 'font-semibold'}`}>{row.now}</span>
              </Cell>
              <Cell>
                <span className={`wrap-break-word ${row.mine === row.was ? '' : 'font-semibold'}`}>{row.mine}</span>
              </Cell>
            </tr>
          ))}
        </Table>
      </div>
      <div className="flex flex-wrap gap-2">
        <Button size="small" onClick={() => onTake(now)}>
          Discard my changes
        </Button>
        <Button size="small" look="primary" onClick={() => onOverwrite(now)}>
          Overwrite
        </Button>
      </div>
    </Notice>
  );
};
