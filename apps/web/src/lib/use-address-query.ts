'use client';

import { useSearchParams } from 'next/navigation';
import { useCallback, useState } from 'react';
import { replaceQuery } from './navigate';

/** What to change in the query string; null or "" takes a name out. */
export type QueryChanges = Readonly<Record<string, string | null>>;

/** The query string of the page, and how to change a part of it: what is shown can be opened again, and sent to somebody. */
export const useAddressQuery = (): readonly [URLSearchParams, (changes: QueryChanges) => void] => {
  const query = useSearchParams();
  const change = useCallback((changes: QueryChanges) => {
    const next = new URLSearchParams(location.search);
    for (const [name, value] of Object.entries(changes)) {
      if (value === null || value === '') next.delete(name);
      else next.set(name, value);
    }
    replaceQuery(next.toString());
  }, []);
  return [query, change];
};

/** Whether `?name=` is in the address, and how to say so: for a dialog that a link, or the palette, may open. */
export const useAddressFlag = (name: string): readonly [boolean, (isOn: boolean) => void] => {
  const [query, change] = useAddressQuery();
  return [query.has(name), (isOn) => change({ [name]: isOn ? '1' : null })];
};

/** Which dialog of a panel is open; `?new=1` in the address opens the one that makes something. */
export const useDoing = <Doing>(making: Doing): readonly [Doing | null, (doing: Doing | null) => void] => {
  const [doing, setDoing] = useState<Doing | null>(null);
  const [isNew, setIsNew] = useAddressFlag('new');
  const set = (next: Doing | null): void => {
    if (isNew) setIsNew(false);
    setDoing(next);
  };
  return [isNew ? making : doing, set];
};
