/** The indexes of the audit log and the events, which are too long to be gone through: which keys each is of, and what it tells in the terms of that log's list. */

import { searchTextOfEvent } from '../events/store';
import { keys } from './keys';
import { createSearchIndex, type IndexDeps, type SearchIndex, type Span } from './search-index';

export const telling = <A, B>(
  { find, want, coversRevision }: SearchIndex<A>,
  tell: (found: A) => B,
): SearchIndex<B> => ({
  want,
  coversRevision,
  find: (texts, signal) => find(texts, signal).then((found) => (found === null ? null : tell(found))),
});

/** Numbers of entries, both included; oldest first. */
export type AuditIndex = SearchIndex<readonly { readonly first: number; readonly last: number }[]>;

export const createAuditIndex = (deps: IndexDeps): AuditIndex => {
  // The head is written with each entry, and lies beside them.
  const log = {
    watched: keys.audit.slice(0, -1),
    prefixes: [keys.audit],
    pageSize: 200,
    newest: { prefix: keys.auditHead },
  };
  const seqOf = (key: string): number => Number(key.slice(keys.audit.length));
  return telling(createSearchIndex(deps, log), (below) =>
    below(keys.audit).map(({ first, last }) => ({ first: seqOf(first), last: seqOf(last) })),
  );
};

/** Newest first. An event that is written late, with an earlier time, may be missed for as long as a watch takes. */
export type EventsIndex = SearchIndex<readonly Span[]>;

export const createEventsIndex = (deps: IndexDeps): EventsIndex => {
  const log = {
    watched: keys.events,
    prefixes: [keys.events],
    pageSize: 1_000,
    newest: { prefix: keys.events, limit: 1 },
  };
  return telling(createSearchIndex(deps, { ...log, textOf: searchTextOfEvent }), (below) => below(keys.events));
};
