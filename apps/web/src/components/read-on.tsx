'use client';

import { useState } from 'react';
import { Button } from '../ui/button';

/** A replica looks through some 2,000 records for a page. After so many pages in vain the reader is asked. */
const EMPTY_PAGES = 3;

type Paged = {
  readonly hasNextPage: boolean;
  readonly isFetching: boolean;
  readonly isError: boolean;
  readonly fetchNextPage: () => unknown;
};

export type ReadOn = {
  /** For the end of the list coming near. */
  readonly readMore: () => void;
  /** More follows, and is not read until somebody asks. */
  readonly isHalted: boolean;
  readonly goOn: () => void;
};

/** Reads a list on as it is scrolled; a search that finds nothing stops by itself. `sizes`: rows of each page. Another `listKey` is another search. */
export const useReadOn = (
  query: Paged,
  { sizes, listKey }: { readonly sizes: readonly number[]; readonly listKey: string },
): ReadOn => {
  const [askedFor, setAskedFor] = useState<string | null>(null);
  const isHalted =
    query.hasNextPage && askedFor !== listKey && sizes.filter((size) => size === 0).length >= EMPTY_PAGES;
  return {
    isHalted,
    goOn: () => setAskedFor(listKey),
    readMore: () => {
      if (query.hasNextPage && !query.isFetching && !query.isError && !isHalted) void query.fetchNextPage();
    },
  };
};

/** Below a list whose search has stopped; `children` say how far it came. */
export const SearchHalted = ({ onGoOn, children }: { readonly onGoOn: () => void; readonly children: string }) => (
  <div className="flex flex-wrap items-center gap-3 text-sm text-soft">
    <span role="status">{children}</span>
    <Button size="small" onClick={onGoOn}>
      Continue searching
    </Button>
  </div>
);
