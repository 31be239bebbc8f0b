// Decides which of the two logs the URL asks for, and merges their pages.

import type { AuditEntry } from '@quorate/core/audit/entry';
import type { QuorateEvent } from '@quorate/core/events/event';
import { type EventFilter, expandTypes } from '@quorate/core/events/event-filter';
import { type AuditFilter, readAuditFilter, toEntryId } from './audit-filter';

/** The parameters that only one log can evaluate. Each of them excludes the other log. */
export const EVENT_PARAMS = ['type', 'subject', 'replica'] as const;
export const AUDIT_PARAMS = ['class', 'actor', 'action', 'target', 'result', 'since', 'until'] as const;

export type LogSource = '' | 'requests' | 'events';
export type LogFilter = { readonly only: LogSource; readonly events: EventFilter; readonly audit: AuditFilter };

/** Parses the filters from the query string. Values that the server would reject are dropped or truncated. */
export const readLogFilter = (query: Pick<URLSearchParams, 'get'>, canReadAudit: boolean): LogFilter => {
  const read = (name: string) => query.get(name)?.slice(0, 128) || undefined;
  const isChosen = (source: LogSource, params: readonly string[]) => read('only') === source || params.some(read);
  const type = read('type');
  const events = {
    type: type?.split(',').every((name) => expandTypes(name).length > 0) ? type : undefined,
    subject: read('subject'),
    replica: read('replica'),
    text: read('q'),
  };
  const audit = readAuditFilter(query);
  if (!canReadAudit || isChosen('events', EVENT_PARAMS)) return { only: 'events', events, audit };
  return { only: isChosen('requests', AUDIT_PARAMS) ? 'requests' : '', events, audit };
};

export type LogItem = { readonly id: string; readonly at: string } & (
  | { readonly event: QuorateEvent }
  | { readonly entry: AuditEntry }
);

export const toEventItem = (event: QuorateEvent): LogItem => ({ id: event.id, at: event.at, event });
export const toAuditItem = (entry: AuditEntry): LogItem => ({ id: toEntryId(entry), at: entry.at, entry });

/**
 * Merges logs, newest first. Items that are older than the loaded part of another log are omitted, because the next
 * page of that log would otherwise insert rows above them.
 */
export const mergeLogs = (logs: readonly { readonly items: readonly LogItem[]; readonly hasMore: boolean }[]) => {
  const limits = logs.map(({ items, hasMore }) => (hasMore ? (items.at(-1)?.at ?? '') : ''));
  return logs
    .flatMap(({ items }, own) => items.filter(({ at }) => limits.every((limit, other) => other === own || at >= limit)))
    .sort((a, b) => (a.at < b.at ? 1 : a.at > b.at ? -1 : 0));
};

/** Hides the items that are newer than `heldAt`, so that a paused list does not move. Null shows all items. */
export const holdBack = (items: readonly LogItem[], heldAt: string | null) => {
  const shown = heldAt === null ? items : items.filter(({ at }) => at <= heldAt);
  return { shown, waiting: items.length - shown.length };
};
