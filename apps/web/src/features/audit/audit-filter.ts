import type { ListAuditInput } from '@quorate/core/api/audit';
import type { TimeZone } from '../../lib/time-zone';

export type AuditFilter = Omit<ListAuditInput, 'limit' | 'cursor'>;
export const AUDIT_RESULTS = [
  'done',
  'refused',
  'failed',
  'unknown',
] as const satisfies readonly AuditFilter['result'][];

/** The names in the address; `q` is the text. */
export const NO_AUDIT_FILTER = {
  actor: null,
  action: null,
  target: null,
  result: null,
  q: null,
  since: null,
  until: null,
} as const;

/** From the query string; what the server would refuse is left out. */
export const readAuditFilter = (query: Pick<URLSearchParams, 'get'>): AuditFilter => {
  const text = (name: string, most: number) => query.get(name)?.slice(0, most) || undefined;
  const time = (name: string) => {
    const at = Date.parse(query.get(name) ?? '');
    return Number.isNaN(at) ? undefined : new Date(at).toISOString();
  };
  return {
    actor: text('actor', 80),
    action: text('action', 80),
    target: text('target', 128),
    result: AUDIT_RESULTS.find((result) => result === query.get('result')),
    text: text('q', 128),
    since: time('since'),
    until: time('until'),
  };
};

/** True when nothing is left out. */
export const isWholeLog = (filter: AuditFilter): boolean => Object.values(filter).every((part) => part === undefined);

const FIELD_TIME = /^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}/;

/** ISO → what a field for date and time holds, in the zone of the reader: "2026-03-01T12:00". */
export const toFieldTime = (iso: string | undefined, zone: TimeZone): string => {
  if (iso === undefined) return '';
  const at = new Date(iso);
  const shiftMs = zone === 'utc' ? 0 : at.getTimezoneOffset() * 60_000;
  return new Date(at.getTime() - shiftMs).toISOString().slice(0, 16);
};

/** The other way; null for an empty or half-filled field. */
export const fromFieldTime = (text: string, zone: TimeZone): string | null => {
  const at = FIELD_TIME.test(text) ? Date.parse(zone === 'utc' ? `${text}Z` : text) : Number.NaN;
  return Number.isNaN(at) ? null : new Date(at).toISOString();
};
