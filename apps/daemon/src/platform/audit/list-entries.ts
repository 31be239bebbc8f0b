// Searches the classes of the audit log, and merges their entries into one list by time.

import type { ListAuditInput, ListAuditOutput } from '@quorate/core/api/audit';
import { describeEntry, listStoredEntryWords } from '@quorate/core/audit/describe-action';
import { AUDIT_CLASSES, type AuditEntry } from '@quorate/core/audit/entry';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import * as z from 'zod';
import { type ByAuditClass, mayMatchClass } from './classes';
import type { AuditStore } from './store';

type SearchStore = Pick<AuditStore, 'anchor' | 'head' | 'search'>;
type ListDeps = { readonly stores: ByAuditClass<SearchStore> };

/** The result of searching one class. */
type Scan = {
  /** The matches, newest first. */
  readonly entries: readonly AuditEntry[];
  /** The search covered the sequence numbers from `lowSeq` up to, but not including, `endSeq`. */
  readonly lowSeq: number;
  readonly endSeq: number;
  /** The time of the oldest entry that was examined, or null if no older entry can match. */
  readonly stoppedAt: string | null;
};
const NO_SCAN: Scan = { entries: [], lowSeq: 0, endSeq: 0, stoppedAt: null };

/** The number of entries per read, which is at most about 3 MiB. */
export const BATCH_SIZE = 200;
/** The maximum number of entries of one class that are read for one page of results. */
const SEARCH_LIMIT = 2_000;

/**
 * Returns one page, newest first. The search is bounded, so a filtered page can be short without being the last.
 *
 * A cursor has one number for each class, before which that class continues. Zero or no number means that the class has
 * no more matches.
 */
export const listEntries = async (
  { stores }: ListDeps,
  input: ListAuditInput,
  signal: AbortSignal,
): Promise<ListAuditOutput> => {
  const positions = input.cursor?.split('-').map(Number);
  const scans = await Promise.all(
    AUDIT_CLASSES.map(async (name, index) => {
      const beforeSeq = positions === undefined ? Number.POSITIVE_INFINITY : (positions[index] ?? 0);
      if (beforeSeq === 0 || !mayMatchClass(name, input)) return NO_SCAN;
      return scanClass(stores[name], { input, beforeSeq }, signal);
    }),
  );
  return mergeScans(scans, input.limit);
};

/** Takes the newest entry of any class until the page is full, or until a class may have a newer, unexamined entry. */
const mergeScans = (scans: readonly Scan[], limit: number): ListAuditOutput => {
  const sources = scans.map((scan) => ({ ...scan, rest: [...scan.entries] }));
  const getNextTime = ({ rest, stoppedAt }: (typeof sources)[number]): string => rest[0]?.at ?? stoppedAt ?? '';
  const entries: AuditEntry[] = [];
  while (entries.length < limit) {
    const entry = sources.reduce((a, b) => (getNextTime(b) > getNextTime(a) ? b : a)).rest.shift();
    if (entry === undefined) break;
    entries.push(entry);
  }
  let searched = 0;
  const positions = sources.map(({ rest: [next], lowSeq, endSeq, stoppedAt }) => {
    const position = next === undefined ? lowSeq : next.seq + 1;
    searched += Math.max(0, endSeq - position);
    return next === undefined && stoppedAt === null ? 0 : position;
  });
  const cursor = positions.slice(0, positions.findLastIndex((position) => position > 0) + 1).join('-');
  return { entries, nextCursor: cursor === '' ? null : cursor, searched };
};

const scanClass = async (
  store: SearchStore,
  { input, beforeSeq }: { readonly input: ListAuditInput; readonly beforeSeq: number },
  signal: AbortSignal,
): Promise<Scan> => {
  const matches = createMatcher(input);
  const searchTexts = [...listStoredEntryWords(input.text), input.actor, input.action, input.target, input.result];
  const [head, { start }] = await Promise.all([store.head({ signal }), store.anchor({ signal })]);
  const newest = head?.seq ?? 0;
  const endSeq = Math.min(beforeSeq, newest + 1);
  const entries: AuditEntry[] = [];
  let examinedAt = '';
  const stopAt = (lowSeq: number, hasMore = lowSeq > start.firstSeq): Scan => ({
    entries,
    lowSeq,
    endSeq,
    stoppedAt: hasMore ? examinedAt : null,
  });
  let readCount = 0;
  for (let before = endSeq; before > start.firstSeq;) {
    if (readCount >= SEARCH_LIMIT) return stopAt(before);
    // Read only `limit` entries first, which fills the page if all of them match.
    const from = Math.max(
      start.firstSeq,
      before - Math.min(readCount === 0 ? input.limit : BATCH_SIZE, SEARCH_LIMIT - readCount),
    );
    for (const entry of (await store.search(from, before - from, { searchTexts, signal })).toReversed()) {
      examinedAt = entry.at;
      const verdict = matches(entry);
      if (verdict === 'stop') return stopAt(entry.seq, false);
      if (verdict === 'yes' && entries.push(entry) === input.limit) return stopAt(entry.seq);
    }
    readCount += before - from;
    before = from;
  }
  return stopAt(start.firstSeq);
};

/** Replica clocks differ, so entries are not strictly ordered by time. A search continues this far past `since`. */
const CLOCK_SLACK_MS = 3_600_000;

/** Whether an entry matches the filter. `stop` means that no older entry can match either. */
type Match = 'yes' | 'no' | 'stop';

const ProjectFieldsSchema = z.object({
  requestProject: z.string().default(DEFAULT_PROJECT),
  cutAt: z.number().optional(),
});

/**
 * Returns true if the request was made in this project, which the input records as `requestProject`. A truncated input
 * has lost that field, so its entry is listed in every project.
 */
const mayBelongTo = (entry: AuditEntry, project: string): boolean => {
  const fields = ProjectFieldsSchema.safeParse(JSON.parse(entry.input)).data;
  return fields?.cutAt !== undefined || (fields?.requestProject ?? DEFAULT_PROJECT) === project;
};

/** Returns true if the entry passes the filters that concern a single field. */
const hasFields = (entry: AuditEntry, input: ListAuditInput): boolean => {
  if (input.actor !== undefined && entry.actor.name !== input.actor) return false;
  if (input.action !== undefined && !entry.action.startsWith(input.action)) return false;
  if (input.target !== undefined && entry.target !== input.target) return false;
  if (input.project !== undefined && !mayBelongTo(entry, input.project)) return false;
  if (input.result !== undefined && entry.result !== input.result) return false;
  return true;
};

/** Creates the filter for entries that are visited newest first. */
const createMatcher = (input: ListAuditInput): ((entry: AuditEntry) => Match) => {
  const since = input.since === undefined ? null : Date.parse(input.since);
  const until = input.until === undefined ? null : Date.parse(input.until);
  const text = input.text?.toLowerCase();
  return (entry) => {
    const entryTimeMs = Date.parse(entry.at);
    if (since !== null && entryTimeMs < since - CLOCK_SLACK_MS) return 'stop';
    if (since !== null && entryTimeMs < since) return 'no';
    if (until !== null && entryTimeMs > until) return 'no';
    if (!hasFields(entry, input)) return 'no';
    if (text === undefined) return 'yes';
    return `${describeEntry(entry)} ${entry.target} ${JSON.stringify(entry)}`.toLowerCase().includes(text)
      ? 'yes'
      : 'no';
  };
};
