'use client';

import { useInfiniteQuery } from '@tanstack/react-query';
import { Download, RefreshCw, ShieldCheck, X } from 'lucide-react';
import { useEffect, useMemo, useRef, useState } from 'react';
import { useApi, useTRPC } from '../../lib/api-context';
import { type ApiFailure, readFailure } from '../../lib/api-failure';
import { formatCount } from '../../lib/format';
import { saveFile } from '../../lib/save-file';
import { useAddressQuery } from '../../lib/use-address-query';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { AuditDrawer } from './audit-drawer';
import { type AuditFilter, isWholeLog, readAuditFilter } from './audit-filter';
import { AuditFilters } from './audit-filters';
import { AuditList } from './audit-list';
import { auditQuery, exportAudit } from './audit-queries';
import { AuditReports } from './audit-reports';

/** Who changed what, newest first; whether the log is whole; a copy of it. For operators and administrators. */
export const AuditPanel = () => {
  const api = useApi();
  const trpc = useTRPC();
  const [address, change] = useAddressQuery();
  const search = withoutEntry(address);
  const filter = useMemo(() => readAuditFilter(new URLSearchParams(search)), [search]);
  const query = useInfiniteQuery(auditQuery(trpc, filter));
  const [exportFailure, setExportFailure] = useState<ApiFailure | null>(null);
  const verify = useChange({ run: (_: undefined, once) => api.audit.verify.mutate(undefined, once) });

  const entries = query.data?.pages.flatMap((page) => page.entries) ?? [];
  const searched = query.data?.pages.reduce((sum, page) => sum + page.searched, 0) ?? 0;
  const isWhole = isWholeLog(filter);
  const openSeq = address.get('entry');
  const open = entries.find(({ seq }) => String(seq) === openSeq);
  return (
    <Panel
      title="Audit log"
      flush
      note={
        query.data && !isWhole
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
          <AuditExport filter={filter} isWhole={isWhole} onFailure={setExportFailure} />
          <Button size="small" icon={ShieldCheck} busy={verify.isPending} onClick={() => verify.mutate(undefined)}>
            Verify
          </Button>
        </>
      }
    >
      <AuditReports verify={verify} exportFailure={exportFailure} />
      <AuditFilters filter={filter} onChange={change} />
      <AuditList key={search} query={query} isWhole={isWhole} onChange={change} />
      {open && <AuditDrawer entry={open} onClose={() => change({ entry: null })} />}
    </Panel>
  );
};

/** Opening an entry leaves the list as it is. */
const withoutEntry = (address: URLSearchParams): string => {
  const rest = new URLSearchParams(address);
  rest.delete('entry');
  return rest.toString();
};

type AuditExportProps = {
  readonly filter: AuditFilter;
  readonly isWhole: boolean;
  readonly onFailure: (failure: ApiFailure | null) => void;
};

/** Saves what fits the filter as a file, one JSON object a line. Says how far it is, and can be stopped. */
const AuditExport = ({ filter, isWhole, onFailure }: AuditExportProps) => {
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
      if (!stop.signal.aborted) onFailure(readFailure(error));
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
      {isWhole ? 'Export' : 'Export results'}
    </Button>
  );
};

const save = (blob: Blob): void => saveFile(`audit-${new Date().toISOString().slice(0, 10)}.ndjson`, blob);
