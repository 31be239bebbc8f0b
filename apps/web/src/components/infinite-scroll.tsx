// Infinite scrolling for filtered lists, which pauses when a search keeps returning empty pages.

import { useState } from 'react';
import { Button } from '../ui/button';

/**
 * The number of empty pages after which the user must confirm to continue. A replica scans about 2,000 records per
 * page.
 */
const MAX_EMPTY_PAGES = 3;

type PagedQuery = {
  readonly hasNextPage: boolean;
  readonly isFetching: boolean;
  readonly isError: boolean;
  readonly fetchNextPage: () => unknown;
};

export type InfiniteScroll = {
  /** Loads the next page if possible. Call it when the end of the list is near. */
  readonly loadMore: () => void;
  /** True if more pages exist, but loading is paused until the user continues. */
  readonly isHalted: boolean;
  readonly continueSearch: () => void;
};

/**
 * Loads more pages of a list as the user scrolls. `sizes` is the number of rows in each loaded page. `listKey`
 * identifies the search, and a confirmation to continue applies only to that key.
 */
export const useInfiniteScroll = (
  query: PagedQuery,
  { sizes, listKey }: { readonly sizes: readonly number[]; readonly listKey: string },
): InfiniteScroll => {
  const [confirmedKey, setConfirmedKey] = useState<string | null>(null);
  const isHalted =
    query.hasNextPage && confirmedKey !== listKey && sizes.filter((size) => size === 0).length >= MAX_EMPTY_PAGES;
  return {
    isHalted,
    continueSearch: () => setConfirmedKey(listKey),
    loadMore: () => {
      if (query.hasNextPage && !query.isFetching && !query.isError && !isHalted) void query.fetchNextPage();
    },
  };
};

/** The footer of a paused search, with a button to continue. `children` describes how far the search has progressed. */
export const SearchHalted = ({
  onContinue,
  children,
}: {
  readonly onContinue: () => void;
  readonly children: string;
}) => (
  <div className="flex flex-wrap items-center gap-3 text-sm text-soft">
    <span role="status">{children}</span>
    <Button size="small" onClick={onContinue}>
      Continue searching
    </Button>
  </div>
);
