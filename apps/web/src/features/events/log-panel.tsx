import type { VerifyAuditOutput } from '@quorate/core/audit/chain';
import { ArrowUp, Download, History, Pause, Play, ShieldCheck, X } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { useEffect, useRef, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { SearchHalted, useInfiniteScroll } from '../../components/infinite-scroll';
import { ListFailure } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { formatCount } from '../../lib/format';
import { saveFile } from '../../lib/save-file';
import { type ApiMutation, useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { VirtualList } from '../../ui/virtual-list';
import { AuditDrawer } from './audit-drawer';
import { AUDIT_CLASS_LABELS, type AuditFilter, isEmptyAuditFilter } from './audit-filter';
import { exportAudit } from './audit-queries';
import { describeVerification } from './describe-verification';
import { LogFilters } from './log-filters';
import { LogHeader, LogLine } from './log-line';
import { type Log, useLog } from './use-log';

type AuditExportProps = {
  readonly filter: AuditFilter;
  readonly onFailure: (failure: ApiFailure | null) => void;
};

type AuditReportsProps = {
  readonly verify: ApiMutation<undefined, VerifyAuditOutput>;
  readonly exportFailure: ApiFailure | null;
};

const ROW_HEIGHT = 33;

/** The events and the audit log in one live list, newest first. `?entry=` opens an entry of the audit log. */
export const LogPanel = () => {
  const api = useApi();
  const log = useLog();
  const { waiting, isPaused, stream } = log;
  const [exportFailure, setExportFailure] = useState<ApiFailure | null>(null);
  const verify = useApiMutation({
    run: (_: undefined, idempotency) => api.audit.verify.mutate(undefined, idempotency),
  });
  const openId = useSearchParams().get('entry');
  const openItem = log.shown.find(({ id }) => id === openId);
  return (
    <Panel
      title="Log"
      flush
      note={
        <span role="status" aria-label="Event stream">
          <StatusLabel tone={isPaused ? 'neutral' : stream.isLive ? 'ok' : 'warning'}>
            {isPaused ? 'Paused' : stream.isLive ? 'Live' : 'Reconnecting'}
          </StatusLabel>
        </span>
      }
      actions={
        <>
          {waiting > 0 && (
            <Button size="small" variant="primary" icon={ArrowUp} onClick={log.showNew}>
              Show {formatCount(waiting)} new
            </Button>
          )}
          <Button size="small" icon={isPaused ? Play : Pause} onClick={isPaused ? log.showNew : log.pause}>
            {isPaused ? 'Resume' : 'Pause'}
          </Button>
          {log.filter.only !== 'events' && (
            <>
              <AuditExport filter={log.auditFilter} onFailure={setExportFailure} />
              <Button size="small" icon={ShieldCheck} busy={verify.isPending} onClick={() => verify.mutate(undefined)}>
                Verify audit log
              </Button>
            </>
          )}
        </>
      }
    >
      <AuditReports verify={verify} exportFailure={exportFailure} />
      <LogFilters log={log} />
      <LogFailure log={log} />
      <LogList log={log} />
      {openItem && 'entry' in openItem && (
        <AuditDrawer entry={openItem.entry} onClose={() => log.changeFilter({ entry: null })} />
      )}
    </Panel>
  );
};

const LogFailure = ({ log: { queries, stream } }: { readonly log: Log }) => {
  const failed = queries.find(({ isError }) => isError);
  return (
    <ListFailure
      error={failed?.error ?? stream.error}
      subject="The log"
      onRetry={failed && (() => void (failed.isFetchNextPageError ? failed.fetchNextPage() : failed.refetch()))}
    />
  );
};

const LogList = ({ log }: { readonly log: Log }) => {
  const { queries, shown, listKey } = log;
  const unfinished = queries.filter(({ hasNextPage }) => hasNextPage);
  const hasNextPage = unfinished.length > 0;
  const isError = queries.some((query) => query.isError);
  const scroll = useInfiniteScroll(
    {
      hasNextPage,
      isError,
      isFetching: queries.some(({ isFetching }) => isFetching),
      fetchNextPage: () => Promise.all(unfinished.map((query) => query.fetchNextPage())),
    },
    { sizes: log.pageSizes, listKey },
  );
  if (queries.some(({ isPending }) => isPending)) return <Skeleton className="m-4 h-40" />;
  if (shown.length === 0 && !hasNextPage)
    return isError ? null : (
      <div className="p-4">
        <Empty icon={History} title="No matching entries" />
      </div>
    );
  const end = hasNextPage ? 'Loading older entries…' : 'End of the log. Events are kept for up to 30 days.';
  return (
    <>
      <LogHeader />
      <VirtualList
        key={listKey}
        label="Log"
        items={shown}
        getKey={({ id }) => id}
        estimateHeight={ROW_HEIGHT}
        renderItem={(item) => <LogLine item={item} onChange={log.changeFilter} />}
        onEndNear={scroll.loadMore}
        onTopChange={log.onTopChange}
        footer={
          scroll.isHalted ? (
            <SearchHalted onContinue={scroll.continueSearch}>Older entries have not been searched yet.</SearchHalted>
          ) : (
            end
          )
        }
      />
    </>
  );
};

/** Shows the result of the audit log verification and any export error. */
const AuditReports = ({ verify, exportFailure }: AuditReportsProps) => {
  const { readBlockedReason } = usePageContext();
  const verdict = verify.data && !verify.isPending ? describeVerification(verify.data) : null;
  if (verdict === null && verify.failure === null && exportFailure === null) return null;
  return (
    <div className="flex flex-col gap-3 border-b border-line p-4">
      {verdict && (
        <Notice tone={verdict.tone} role={verdict.tone === 'critical' ? 'alert' : 'status'} title={verdict.title}>
          <p>{verdict.text}</p>
          {verify.data?.chains.map(
            ({ class: name, lastHash }) =>
              lastHash && (
                <p key={name} className="font-mono text-xs wrap-anywhere text-soft">
                  {name === 'security' ? 'Latest hash' : AUDIT_CLASS_LABELS[name]}: {lastHash}
                </p>
              ),
          )}
        </Notice>
      )}
      {verify.failure && (
        <FailureNotice failure={verify.failure} hint={readBlockedReason} errorTitle="Failed to verify the audit log" />
      )}
      {exportFailure && (
        <FailureNotice failure={exportFailure} hint={readBlockedReason} errorTitle="Failed to export the audit log" />
      )}
    </div>
  );
};

/** A button that downloads the matching entries as NDJSON. It shows the progress and can cancel the export. */
const AuditExport = ({ filter, onFailure }: AuditExportProps) => {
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
      {isEmptyAuditFilter(filter) ? 'Export audit log' : 'Export matching changes'}
    </Button>
  );
};

const save = (blob: Blob): void => saveFile(`audit-${new Date().toISOString().slice(0, 10)}.ndjson`, blob);
