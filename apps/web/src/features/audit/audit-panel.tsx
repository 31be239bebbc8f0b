'use client';

import { useInfiniteQuery } from '@tanstack/react-query';
import { Download, RefreshCw, ShieldCheck, X } from 'lucide-react';
import { useEffect, useMemo, useRef, useState } from 'react';
import { useApi, useTRPC } from '../../lib/api-context';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { formatCount } from '../../lib/format';
import { useProjectOptions } from '../../lib/project-context';
import { saveFile } from '../../lib/save-file';
import { useApiMutation } from '../../lib/use-api-mutation';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { AuditDrawer } from './audit-drawer';
import { type AuditFilter, isEmptyAuditFilter, readAuditFilter, toEntryId } from './audit-filter';
import { AuditFilters } from './audit-filters';
import { AuditList } from './audit-list';
import { auditQuery, exportAudit } from './audit-queries';
import { AuditReports } from './audit-reports';

/** The audit log, with filters, hash chain verification and export. It requires the operator or admin role. */
export const AuditPanel = () => {
  const api = useApi();
  const trpc = useTRPC();
  const [params, updateQuery] = useQueryParams();
  const search = withoutEntry(params);
  const { project } = useProjectOptions().trpc.context;
  const filter = useMemo(() => ({ ...readAuditFilter(new URLSearchParams(search)), project }), [search, project]);
  const query = useInfiniteQuery(auditQuery(trpc, filter));
  const [exportFailure, setExportFailure] = useState<ApiFailure | null>(null);
  const verify = useApiMutation({
    run: (_: undefined, idempotency) => api.audit.verify.mutate(undefined, idempotency),
  });

  const entries = query.data?.pages.flatMap((page) => page.entries) ?? [];
  const searched = query.data?.pages.reduce((sum, page) => sum + page.searched, 0) ?? 0;
  const isUnfiltered = isEmptyAuditFilter(filter);
  const openId = params.get('entry');
  const openEntry = entries.find((entry) => toEntryId(entry) === openId);
  return (
    <Panel
      title="Audit log"
      flush
      note={
        query.data && !isUnfiltered
          ? `${formatCount(entries.length)} matching, ${formatCount(searched)} searched`
          : undefined
      }
      actions={
        <>
          <Button
            size="small"
            icon={RefreshCw}
            busy={query.isRefetching && !query.isFetchingNextPage}
            onClick={() => void query.refetch()}
          >
            Refresh
          </Button>
          <AuditExport filter={filter} isUnfiltered={isUnfiltered} onFailure={setExportFailure} />
          <Button size="small" icon={ShieldCheck} busy={verify.isPending} onClick={() => verify.mutate(undefined)}>
            Verify
          </Button>
        </>
      }
    >
      <AuditReports verify={verify} exportFailure={exportFailure} />
      <AuditFilters filter={filter} onChange={updateQuery} />
      <AuditList key={`${search} ${project}`} query={query} isUnfiltered={isUnfiltered} onChange={updateQuery} />
      {openEntry && <AuditDrawer entry={openEntry} onClose={() => updateQuery({ entry: null })} />}
    </Panel>
  );
};

/** Returns the query string without `entry`, so that opening an entry does not reset the list. */
const withoutEntry = (params: URLSearchParams): string => {
  const rest = new URLSearchParams(params);
  rest.delete('entry');
  return rest.toString();
};

type AuditExportProps = {
  readonly filter: AuditFilter;
  readonly isUnfiltered: boolean;
  readonly onFailure: (failure: ApiFailure | null) => void;
};

/** A button that downloads the matching entries as NDJSON. It shows the progress and can cancel the export. */
const AuditExport = ({ filter, isUnfiltered, onFailure }: AuditExportProps) => {
  const api = useApi();
  const [searched, setSearched] = useState<number | null>(null);
  const running = useRef<AbortController | null>(null);
  useEffect(() => () => running.current?.abort(), []);

  const start = async (): Promise<void> => {
    const stop = new AbortController();
    running.current = stop;
    setSearched(0);
    onFailure(null);
    try {
      save(await exportAudit(api, filter, { signal: stop.signal, onProgress: setSearched }));
    } catch (error) {
      if (!stop.signal.aborted) onFailure(toApiFailure(error));
    } finally {
      setSearched(null);
    }
  };
  if (searched !== null)
    return (
      <Button size="small" icon={X} onClick={() => running.current?.abort()}>
        Cancel export ({formatCount(searched)} entries read)
      </Button>
    );
  return (
    <Button size="small" icon={Download} onClick={() => void start()}>
      {isUnfiltered ? 'Export' : 'Export results'}
    </Button>
  );
};

const save = (blob: Blob): void => saveFile(`audit-${new Date().toISOString().slice(0, 10)}.ndjson`, blob);
