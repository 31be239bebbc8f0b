// The search field for lists. The search text is stored in the URL's `search` parameter.

import { SearchX } from 'lucide-react';
import type { ReactNode } from 'react';
import { formatCount } from '../lib/format';
import { updateListQuery, useSectionParam } from '../lib/use-query-params';
import { Empty } from '../ui/empty';
import { FilterField } from '../ui/filter-field';

/** The maximum length that the API accepts. */
const MAX_SEARCH_LENGTH = 128;

/** Returns the search text from `?search=`, or an empty string. */
export const useSearch = (): string => (useSectionParam('search')[0] ?? '').trim().slice(0, MAX_SEARCH_LENGTH);

/** Returns the `search` property for an API request. An empty search is omitted. */
export const searchInput = (search: string): { readonly search?: string } => (search === '' ? {} : { search });

/** The search input. `placeholder` should name the fields that are searched. */
export const SearchField = ({ placeholder }: { readonly placeholder: string }) => {
  const value = useSearch();
  const [, toChanges] = useSectionParam('search');
  return (
    <FilterField
      type="search"
      label="Search"
      isLabelHidden
      placeholder={`Search: ${placeholder}`}
      maxLength={MAX_SEARCH_LENGTH}
      value={value}
      onValue={(search) => updateListQuery(toChanges(search))}
    />
  );
};

/**
 * A toolbar above a list, with the search input and any other filters as children. `itemsName` is the plural name of
 * the items, such as "users".
 */
export const ListSearch = ({
  itemsName,
  placeholder,
  children,
}: {
  readonly itemsName: string;
  readonly placeholder: string;
  readonly children?: ReactNode;
}) => (
  <search aria-label={`Search ${itemsName}`} className="flex flex-wrap items-end gap-3 border-b border-line px-4 py-2">
    <div className="min-w-0 grow basis-56 sm:max-w-96">
      <SearchField placeholder={placeholder} />
    </div>
    {children}
  </search>
);

/** The empty state of a search without results. */
export const NothingFound = ({ search }: { readonly search: string }) => (
  <Empty icon={SearchX} title={`No results for “${search}”`} />
);

type PagedData = {
  readonly pages: readonly { readonly total?: number | undefined; readonly nextCursor: string | null }[];
};

/**
 * Formats the item count for a list's heading. It prefers the server's total to `read`, the number of items loaded so
 * far. Returns undefined while the list is loading.
 */
export const formatListCount = (
  data: PagedData | undefined,
  { read, search }: { readonly read: number; readonly search: string },
): string | undefined => {
  if (data === undefined) return undefined;
  const total = data.pages[0]?.total;
  if (total === undefined && data.pages.at(-1)?.nextCursor !== null) return `${formatCount(read)} or more`;
  return `${formatCount(total ?? read)} ${search === '' ? 'total' : 'found'}`;
};
