// Components that render the loading, error and empty states of lists.

import type { ReactNode } from 'react';
import { Button } from '../ui/button';
import { Skeleton } from '../ui/skeleton';
import { ReadFailure } from './failure-notice';

type ListStateProps = {
  /** The list's query, which is an infinite query if the list is paginated. */
  readonly query: {
    readonly isPending: boolean;
    readonly error: unknown;
    readonly data: unknown;
    readonly hasNextPage?: boolean;
    readonly isFetchingNextPage?: boolean;
    readonly fetchNextPage?: () => unknown;
  };
  /** The name of the list for error messages, such as "The workers". */
  readonly subject: string;
  readonly isEmpty: boolean;
  /** The content to show instead of an empty list. */
  readonly empty?: ReactNode;
  /** The label of the button that loads the next page, such as "Show older tokens". */
  readonly loadMoreLabel?: string;
  /** The list. */
  readonly children: ReactNode;
};

/** Wraps a list in a `flush` panel, and adds its loading, error and empty states and a button for the next page. */
export const ListState = ({ query, subject, isEmpty, empty, loadMoreLabel, children }: ListStateProps) => (
  <>
    {query.isPending && <Skeleton className="m-4 h-24" />}
    {query.error !== null && (
      <div className="p-4">
        <ReadFailure error={query.error} subject={subject} hasStaleData={query.data !== undefined} />
      </div>
    )}
    {isEmpty ? query.data !== undefined && empty && <div className="p-4">{empty}</div> : children}
    {query.hasNextPage && (
      <div className="border-t border-line px-4 py-3">
        <Button size="small" busy={query.isFetchingNextPage === true} onClick={() => void query.fetchNextPage?.()}>
          {loadMoreLabel}
        </Button>
      </div>
    )}
  </>
);

type ListFailureProps = {
  /** The query's error, or null if there is none. */
  readonly error: unknown;
  /** The name of the data for the error message, such as "Further jobs". */
  readonly subject: string;
  /** Shows a retry button. Omit it if the query retries automatically. */
  readonly onRetry?: (() => void) | undefined;
};

/** Shows why an infinitely scrolling list failed to load more items. */
export const ListFailure = ({ error, subject, onRetry }: ListFailureProps) =>
  error !== null && (
    <div className="flex flex-col items-start gap-3 p-4">
      <ReadFailure error={error} subject={subject} />
      {onRetry && <Button onClick={onRetry}>Try again</Button>}
    </div>
  );
