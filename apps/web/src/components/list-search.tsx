'use client';

import { SearchX } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import type { ReactNode } from 'react';
import { formatCount } from '../lib/format';
import { useAddressQuery } from '../lib/use-address-query';
import { Empty } from '../ui/empty';
import { FilterField } from '../ui/filter-field';

/** More the API does not take. */
const MOST_LETTERS = 128;

/** What the list of this page is searched for: `?search=`. Empty: nothing. */
export const useSearch = (): string => (useSearchParams().get('search') ?? '').trim().slice(0, MOST_LETTERS);

/** As a part of what is asked; nothing without a search, which an older replica would refuse. */
export const searchInput = (search: string): { readonly search?: string } => (search === '' ? {} : { search });

/** The field for it; `placeholder` says what is looked through. */
export const SearchField = ({ placeholder }: { readonly placeholder: string }) => {
  const [, changeAddress] = useAddressQuery();
  return (
    <FilterField
      type="search"
      label="Search"
      placeholder={placeholder}
      maxLength={MOST_LETTERS}
      value={useSearch()}
      onValue={(search) => changeAddress({ search })}
    />
  );
};

/** The same in a row of its own above a list, with whatever else narrows that. `what`: "users". */
export const ListSearch = ({
  what,
  placeholder,
  children,
}: {
  readonly what: string;
  readonly placeholder: string;
  readonly children?: ReactNode;
}) => (
  <search aria-label={`Search ${what}`} className="flex flex-wrap items-end gap-3 border-b border-line px-4 py-3">
    <div className="min-w-0 grow basis-56 sm:max-w-96">
      <SearchField placeholder={placeholder} />
    </div>
    {children}
  </search>
);

/** In place of a list in which the search found nothing. */
export const NothingFound = ({ search }: { readonly search: string }) => (
  <Empty icon={SearchX} title={`No results for “${search}”`} />
);

type Counted = {
  readonly pages: readonly { readonly total?: number | undefined; readonly nextCursor: string | null }[];
};

/** Beside the heading: how many there are, not how many were read. */
export const countWords = (
  data: Counted | undefined,
  { read, search }: { readonly read: number; readonly search: string },
): string | undefined => {
  if (data === undefined) return undefined;
  const total = data.pages[0]?.total;
  if (total === undefined && data.pages.at(-1)?.nextCursor !== null) return `${formatCount(read)} or more`;
  return `${formatCount(total ?? read)} ${search === '' ? 'total' : 'found'}`;
};
