import type { AuditEntry } from '@quorate/core/api/audit';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { PAGINATED } from '../../lib/query-options';
import type { AuditFilter } from './audit-filter';

const PAGE = 100;
const EXPORT_PAGE = 200;

/** The audit log, page by page, newest first. */
export const auditQuery = (trpc: Trpc, filter: AuditFilter) =>
  trpc.audit.list.infiniteQueryOptions({ limit: PAGE, ...filter }, { ...PAGINATED, gcTime: 0 });

/**
 * Every entry that fits, oldest first, one JSON object a line: the form of `quorate audit export`. Page by page, because the browser cannot send the
 * session with a plain download, and because each page may come from whichever replica answers. `onProgress`: how many entries were looked at.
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
    const page = await api.audit.list.query({ limit: EXPORT_PAGE, ...filter, cursor }, { signal });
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
