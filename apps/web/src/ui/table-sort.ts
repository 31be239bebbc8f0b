// The sort order of a table, and how the URL stores it.

import { createContext, useContext, useState } from 'react';
import { SORT_PARAM_PREFIX } from '../lib/navigate';
import { useQueryParams } from '../lib/use-query-params';

export type Sort = { readonly id: string; readonly desc: boolean };

/** True inside a dialog or a drawer, whose tables keep their order out of the URL. */
export const IsInDialog = createContext(false);

/** Parses a column ID, which has a leading "-" if the order is descending. Null is the default order. */
export const parseSort = (text: string | null): Sort | null =>
  text ? { id: text.replace(/^-/, ''), desc: text.startsWith('-') } : null;

export const formatSort = (sort: Sort | null): string | null => sort && `${sort.desc ? '-' : ''}${sort.id}`;

/**
 * Returns the order of a table that the browser sorts, and a setter. The URL stores the order under the table's label,
 * as in `sort.storage-pools=-Used`, so that each table of a page has its own parameter.
 */
export const useTableSort = (label: string): readonly [Sort | null, (sort: Sort | null) => void] => {
  const isInDialog = useContext(IsInDialog);
  const [query, updateQuery] = useQueryParams();
  const param = SORT_PARAM_PREFIX + label.toLowerCase().replaceAll(/[^a-z0-9]+/g, '-');
  const inUrl = isInDialog ? null : query.get(param);
  // Next.js reports a changed URL with a delay. The state lets a quick second click continue from the first one.
  const [state, setState] = useState({ inUrl, sort: parseSort(inUrl) });
  if (state.inUrl !== inUrl) setState({ inUrl, sort: parseSort(inUrl) });
  const setSort = (sort: Sort | null): void => {
    setState({ inUrl, sort });
    if (!isInDialog) updateQuery({ [param]: formatSort(sort) });
  };
  return [state.sort, setSort];
};
