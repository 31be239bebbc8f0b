// Reads the audit log for display and for export.

import type { AuditEntry } from '@quorate/core/audit/entry';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { LIVE, PAGINATED } from '../../lib/query-options';
import type { AuditFilter } from './audit-filter';

const PAGE_SIZE = 100;
const EXPORT_PAGE_SIZE = 200;

/** Returns the options of the infinite query for the audit log, newest first. */
export const auditQuery = (trpc: Trpc, filter: AuditFilter) =>
  trpc.audit.list.infiniteQueryOptions({ limit: PAGE_SIZE, ...filter }, { ...PAGINATED, ...LIVE, gcTime: 0 });

/**
 * Returns all matching entries as NDJSON, oldest first, in the format of `quorate cluster audit export`. `onProgress` receives
 * the number of entries searched so far.
 *
 * The entries are fetched page by page, because a plain download cannot carry the session's token, and because each
 * page request can fail over to another replica.
 */
export const exportAudit = async (
  api: ApiClient,
  filter: AuditFilter,
  { signal, onProgress }: { readonly signal: AbortSignal; readonly onProgress: (searched: number) => void },
): Promise<Blob> => {
  const pages: (readonly AuditEntry[])[] = [];
  let searched = 0;
  let cursor: string | undefined;
  do {
    const page = await api.audit.list.query({ limit: EXPORT_PAGE_SIZE, ...filter, cursor }, { signal });
    pages.push(page.entries);
    searched += page.searched;
    onProgress(searched);
    cursor = page.nextCursor ?? undefined;
  } while (cursor !== undefined);
  const lines = pages.flat().reverse();
  return new Blob(
    lines.map((entry) => `${JSON.stringify(entry)}\n`),
    { type: 'application/x-ndjson' },
  );
};
