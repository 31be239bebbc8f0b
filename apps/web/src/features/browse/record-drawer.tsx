'use client';

import { useQuery } from '@tanstack/react-query';
import { Search, Square } from 'lucide-react';
import type { ReactNode } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { CopyButton } from '../../ui/copy-button';
import { Drawer } from '../../ui/drawer';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { type BrowseAddress, browseHref } from './browse-address';
import { BrowseFailure } from './browse-failure';
import { recordQuery, snapshotNamesQuery } from './browse-queries';
import { findWords, outcomeWords } from './find-search';
import { OpeningNotice } from './opening-notice';
import { RecordComparison } from './record-comparison';
import { RecordFacts } from './record-facts';
import { RecordValue } from './record-value';
import { RestoreButton } from './restore-button';
import type { RestorePart } from './restore-part';
import { useFindRecord } from './use-find-record';

type RecordDrawerProps = {
  readonly at: BrowseAddress;
  readonly path: string;
  readonly restore: RestorePart;
  readonly onClose: () => void;
};

/** One record: what it says in the snapshot, what it says elsewhere, and which snapshot still has it. */
export const RecordDrawer = ({ at, path, restore, onClose }: RecordDrawerProps) => {
  const { snapshot } = at;
  const query = useQuery(recordQuery(useTRPC(), snapshot, path));
  const isMissing = query.isError && readFailure(query.error).code === 'NOT_FOUND';
  const record = query.data?.record;
  const comparison = (
    <Part title="Comparison">
      <RecordComparison snapshot={snapshot} path={path} against={at.against} />
    </Part>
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
          <CopyButton text={path} what="record path" />
        </span>
      }
    >
      {query.isPending && <OpeningNotice what="Loading the record" usualMs={null} />}
      {isMissing && (
        <Notice tone="neutral" role="status" title="Record not found in this backup">
          <p className="text-soft">
            The record may have been created after the backup or deleted before it. Also check that the path is correct.
          </p>
        </Notice>
      )}
      {query.isError && !isMissing && (
        <BrowseFailure error={query.error} what="Failed to load the record" onRetry={() => void query.refetch()} />
      )}
      {record && (
        <div role="group" aria-label="Actions" className="flex flex-wrap gap-2 empty:hidden">
          <RestoreButton part={restore} snapshot={snapshot} paths={[path]}>
            Restore record…
          </RestoreButton>
        </div>
      )}
      {at.view === 'compare' && comparison}
      {record && (
        <Part title="Value in this backup">
          <RecordValue key={`${snapshot} ${path}`} snapshot={snapshot} record={record} />
        </Part>
      )}
      {at.view === 'records' && comparison}
      {record && <RecordFacts record={record} />}
      <Part title="Other backups">
        <FindRecord key={path} path={path} />
      </Part>
    </Drawer>
  );
};

const Part = ({ title, children }: { readonly title: string; readonly children: ReactNode }) => (
  <section aria-label={title} className="flex flex-col gap-2">
    <h3 className="text-sm font-semibold">{title}</h3>
    {children}
  </section>
);

/** Which snapshot is the newest that has a record: for what is gone now. */
const FindRecord = ({ path }: { readonly path: string }) => {
  const newest = useQuery(snapshotNamesQuery(useTRPC())).data?.[0]?.name ?? null;
  const search = useFindRecord(path);
  const isSearching = search.phase === 'searching';
  const from = search.phase === 'idle' ? newest : search.nextName;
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
            disabledReason={from === null ? 'There are no more backups to search.' : null}
            onClick={() => from !== null && search.begin(from)}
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
        {findWords(search)}
      </p>
      {search.failure && <FailureNotice failure={search.failure} what="Failed to search the backups" />}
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
              <span className={outcome === 'there' ? 'font-medium' : 'text-soft'}>{outcomeWords[outcome]}</span>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
};
