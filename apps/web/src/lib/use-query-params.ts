// Hooks that keep UI state in the URL's query string, so that a view can be bookmarked and shared.

import { useSearchParams } from 'next/navigation';
import { createContext, useContext, useState } from 'react';
import { replaceQuery } from './navigate';

/** Changes to query parameters. A value of null or "" removes the parameter. */
export type QueryChanges = Readonly<Record<string, string | null>>;

/** The parameter with the comma-separated cursors that lead to the current page of a list. */
export const CURSORS_PARAM = 'after';

const updateQuery = (changes: QueryChanges): void => {
  const next = new URLSearchParams(location.search);
  for (const [name, value] of Object.entries(changes)) {
    if (value === null || value === '') next.delete(name);
    else next.set(name, value);
  }
  replaceQuery(next.toString());
};

/** Changes the filters or the order of a list, and returns to its first page, because the cursors no longer apply. */
export const updateListQuery = (changes: QueryChanges): void => updateQuery({ ...changes, [CURSORS_PARAM]: null });

/** Returns the page's query parameters and a function that updates some of them. */
export const useQueryParams = (): readonly [URLSearchParams, (changes: QueryChanges) => void] => [
  useSearchParams(),
  updateQuery,
];

/** The name of the surrounding `PageSection`. It is undefined on a page without sections. */
export const SectionName = createContext<string | null | undefined>(undefined);

/**
 * Returns the value of a parameter that belongs to the selected `PageSection`, and a function that builds the changes
 * for a new value. These changes also select the caller's section.
 */
export const useSectionParam = (name: string): readonly [string | null, (value: string | null) => QueryChanges] => {
  const query = useSearchParams();
  const section = useContext(SectionName);
  if (section === undefined || section === query.get('tab')) return [query.get(name), (value) => ({ [name]: value })];
  return [null, (value) => ({ tab: section, search: null, [name]: value })];
};

/**
 * Returns whether a query parameter is present, and a setter. Use it for a dialog that a link or the command palette
 * can open.
 */
export const useQueryFlag = (name: string): readonly [boolean, (isOn: boolean) => void] => {
  const [value, toChanges] = useSectionParam(name);
  return [value !== null, (isOn) => updateQuery(toChanges(isOn ? '1' : null))];
};

/** Returns which dialog of a panel is open, and a setter. `?new=1` in the URL opens `createDialog`. */
export const useOpenDialog = <DialogState>(
  createDialog: DialogState,
): readonly [DialogState | null, (dialog: DialogState | null) => void] => {
  const [dialog, setDialog] = useState<DialogState | null>(null);
  const [isNew, setIsNew] = useQueryFlag('new');
  const set = (next: DialogState | null): void => {
    if (isNew) setIsNew(false);
    setDialog(next);
  };
  return [isNew ? createDialog : dialog, set];
};
