// Converts the audit log's filter from the URL's query string, and to and from the values of date and time inputs.

import type { ListAuditInput } from '@quorate/core/api/audit';
import { AUDIT_CLASSES, type AuditClass, type AuditEntry } from '@quorate/core/audit/entry';
import type { TimeZone } from '../../lib/time-zone';

export type AuditFilter = Omit<ListAuditInput, 'limit' | 'cursor'>;
export const AUDIT_RESULTS = [
  'done',
  'refused',
  'failed',
  'unknown',
] as const satisfies readonly AuditFilter['result'][];

export const AUDIT_CLASS_LABELS = {
  security: 'Security and configuration',
  data: 'Jobs and keys',
  'data-denied': 'Denied jobs and keys',
} as const satisfies Record<AuditClass, string>;

/** Identifies an entry in the list and in the URL. Each class has its own sequence numbers. */
export const toEntryId = (entry: AuditEntry): string =>
  entry.class === 'security' ? String(entry.seq) : `${entry.class}-${entry.seq}`;

/** Parses the filter from the query string. Values that the server would reject are dropped or truncated. */
export const readAuditFilter = (query: Pick<URLSearchParams, 'get'>): AuditFilter => {
  const text = (name: string, maxLength: number) => query.get(name)?.slice(0, maxLength) || undefined;
  const time = (name: string) => {
    const time = Date.parse(query.get(name) ?? '');
    return Number.isNaN(time) ? undefined : new Date(time).toISOString();
  };
  return {
    class: AUDIT_CLASSES.find((name) => name === query.get('class')),
    actor: text('actor', 80),
    action: text('action', 80),
    target: text('target', 128),
    result: AUDIT_RESULTS.find((result) => result === query.get('result')),
    text: text('q', 128),
    since: time('since'),
    until: time('until'),
  };
};

export const isEmptyAuditFilter = (filter: AuditFilter): boolean =>
  Object.values(filter).every((value) => value === undefined);

const FIELD_TIME = /^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}/;

/** Converts an ISO 8601 time to the value of a `datetime-local` input in the given zone, such as "2026-03-01T12:00". */
export const toFieldTime = (iso: string | undefined, zone: TimeZone): string => {
  if (iso === undefined) return '';
  const time = new Date(iso);
  const shiftMs = zone === 'utc' ? 0 : time.getTimezoneOffset() * 60_000;
  return new Date(time.getTime() - shiftMs).toISOString().slice(0, 16);
};

/** Converts the value of a `datetime-local` input to ISO 8601. Returns null if the value is empty or incomplete. */
export const fromFieldTime = (text: string, zone: TimeZone): string | null => {
  const time = FIELD_TIME.test(text) ? Date.parse(zone === 'utc' ? `${text}Z` : text) : Number.NaN;
  return Number.isNaN(time) ? null : new Date(time).toISOString();
};
