/** Configures the search indexes of the audit log and the event log, which are too long to scan for each search. */

import type { AuditClass } from '@quorate/core/audit/entry';
import { keys, keysForAudit } from './keys';
import { createSearchIndex, type IndexDeps, type SearchIndex, type Span } from './search-index';

/** Returns a view of a search index whose results are converted by `map`. */
export const mapIndex = <A, B>(
  { find, requestBuild, coversRevision }: SearchIndex<A>,
  map: (found: A) => B,
): SearchIndex<B> => ({
  requestBuild,
  coversRevision,
  find: (texts, signal) => find(texts, signal).then((found) => (found === null ? null : map(found))),
});

/** Finds the inclusive ranges of sequence numbers that may contain matches, oldest first. */
export type AuditIndex = SearchIndex<readonly { readonly first: number; readonly last: number }[]>;

export const createAuditIndex = (deps: IndexDeps, auditClass: AuditClass): AuditIndex => {
  const { root, entries, head } = keysForAudit(auditClass);
  // The head is written with every entry.
  const log = { watched: root, prefixes: [entries], pageSize: 200, newest: { prefix: head } };
  const parseSeq = (key: string): number => Number(key.slice(entries.length));
  return mapIndex(createSearchIndex(deps, log), (getSpans) =>
    getSpans(entries).map(({ first, last }) => ({ first: parseSeq(first), last: parseSeq(last) })),
  );
};

/**
 * Finds the key ranges that may contain matches, newest first. An event that is written late with an earlier timestamp
 * may be missed until the index's watch delivers it.
 */
export type EventsIndex = SearchIndex<readonly Span[]>;

export const createEventsIndex = (deps: IndexDeps): EventsIndex => {
  const log = {
    watched: keys.events,
    prefixes: [keys.events],
    pageSize: 1_000,
    newest: { prefix: keys.events, limit: 1 },
  };
  return mapIndex(createSearchIndex(deps, log), (getSpans) => getSpans(keys.events));
};
