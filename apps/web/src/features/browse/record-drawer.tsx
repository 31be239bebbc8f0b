import type { RecordHead } from '@quorate/core/api/browse';
import { useQuery } from '@tanstack/react-query';
import { Search, Square } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatBytes, formatCount } from '../../lib/format';
import { Button } from '../../ui/button';
import { CopyButton } from '../../ui/copy-button';
import { Drawer, DrawerSection } from '../../ui/drawer';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { BrowseFailure } from './browse-failure';
import { type BrowseParams, browseHref } from './browse-params';
import { recordQuery, snapshotNamesQuery } from './browse-queries';
import { OpeningProgress } from './opening-progress';
import { RecordComparison } from './record-comparison';
import { describeSearch, outcomeLabels } from './record-search';
import { RecordValue } from './record-value';
import { RestoreButton } from './restore-button';
import type { RestoreDialogComponent } from './restore-dialog-types';
import { useFindRecord } from './use-find-record';

type RecordDrawerProps = {
  readonly params: BrowseParams;
  readonly path: string;
  readonly restoreDialog: RestoreDialogComponent;
  readonly onClose: () => void;
};

/**
 * A drawer for one record of a backup. It shows the value and a comparison, and can search other backups for the
 * record.
 */
export const RecordDrawer = ({ params, path, restoreDialog, onClose }: RecordDrawerProps) => {
  const { snapshot } = params;
  const query = useQuery(recordQuery(useTRPC(), snapshot, path));
  const isMissing = query.isError && toApiFailure(query.error).code === 'NOT_FOUND';
  const record = query.data?.record;
  const comparison = (
    <DrawerSection title="Comparison">
      <RecordComparison snapshot={snapshot} path={path} against={params.against} />
    </DrawerSection>
  );
  return (
    <Drawer
      open
      wide
      onClose={onClose}
      title="Record"
      description={
        <span className="inline-flex items-center gap-1 font-mono text-xs wrap-anywhere">
          {path}
          <CopyButton text={path} description="record path" />
        </span>
      }
    >
      {query.isPending && <OpeningProgress title="Loading the record" typicalMs={null} />}
      {isMissing && (
        <Notice tone="neutral" role="status" title="Record not found in this backup">
          <p className="text-soft">
            The record may have been created after the backup or deleted before it. Also check that the path is correct.
          </p>
        </Notice>
      )}
      {query.isError && !isMissing && (
        <BrowseFailure error={query.error} title="Failed to load the record" onRetry={() => void query.refetch()} />
      )}
      {record && (
        <div role="group" aria-label="Actions" className="flex flex-wrap gap-2 empty:hidden">
          <RestoreButton dialog={restoreDialog} snapshot={snapshot} paths={[path]}>
            Restore record…
          </RestoreButton>
        </div>
      )}
      {params.view === 'compare' && comparison}
      {record && (
        <DrawerSection title="Value in this backup">
          <RecordValue key={`${snapshot} ${path}`} snapshot={snapshot} record={record} />
        </DrawerSection>
      )}
      {params.view === 'records' && comparison}
      {record && <RecordFacts record={record} />}
      <DrawerSection title="Other backups">
        <FindRecord key={path} path={path} />
      </DrawerSection>
    </Drawer>
  );
};

/** Searches for the latest backup that contains a record, which helps to recover a deleted record. */
const FindRecord = ({ path }: { readonly path: string }) => {
  const newest = useQuery(snapshotNamesQuery(useTRPC())).data?.[0]?.name ?? null;
  const search = useFindRecord(path);
  const isSearching = search.phase === 'searching';
  const startName = search.phase === 'idle' ? newest : search.nextName;
  return (
    <div className="flex flex-col gap-3">
      <div className="flex flex-wrap items-center gap-3">
        {isSearching ? (
          <Button icon={Square} onClick={search.stop}>
            Stop
          </Button>
        ) : (
          <Button
            icon={Search}
            disabledReason={startName === null ? 'There are no more backups to search.' : null}
            onClick={() => startName !== null && search.start(startName)}
          >
            {search.phase === 'idle' ? 'Find latest backup with this record' : 'Search older backups'}
          </Button>
        )}
        {search.phase === 'idle' && (
          <span className="text-xs text-faint">
            Backups are searched from newest to oldest. Searching each backup takes a few seconds.
          </span>
        )}
      </div>
      {isSearching && <ProgressBar label="Searching backups" percent={null} />}
      <p role="status" className="wrap-anywhere empty:hidden">
        {describeSearch(search)}
      </p>
      {search.failure && <FailureNotice failure={search.failure} errorTitle="Failed to search the backups" />}
      {search.found && (
        <PageLink
          href={browseHref({ snapshot: search.found.name, record: path })}
          className="self-start rounded-sm font-medium underline decoration-field underline-offset-4 hover:decoration-current"
        >
          Open the record in that backup
        </PageLink>
      )}
      {search.searched.length > 0 && (
        <ul
          aria-label="Searched backups"
          className="flex flex-col divide-y divide-line rounded-lg border border-line text-xs"
        >
          {search.searched.map(({ name, outcome }) => (
            <li key={name} className="flex flex-wrap gap-x-3 px-3 py-1.5">
              <span className="font-mono wrap-anywhere">{name}</span>
              <span className={outcome === 'found' ? 'font-medium' : 'text-soft'}>{outcomeLabels[outcome]}</span>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
};

/** Shows a record's metadata: its type, size, etcd revisions and lease. */
const RecordFacts = ({ record }: { readonly record: RecordHead }) => (
  <dl className="grid grid-cols-2 gap-x-6 gap-y-3">
    <Fact name="Type">{record.kind}</Fact>
    <Fact name="Size">{formatBytes(record.sizeBytes)}</Fact>
    <Fact name="Created at revision">{formatCount(record.createRevision)}</Fact>
    <Fact name="Modified at revision">{formatCount(record.modRevision)}</Fact>
    {record.isLeased && (
      <Fact name="Lease" wide>
        This record is temporary, and is deleted when it expires. The value shown is from the time of the backup.
      </Fact>
    )}
  </dl>
);
