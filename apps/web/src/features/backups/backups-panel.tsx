'use client';

import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { useQuery } from '@tanstack/react-query';
import { Suspense, useState } from 'react';
import { ReadFailure } from '../../components/failure-notice';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { type QueryError, useTRPC } from '../../lib/api-context';
import { createLazyComponent } from '../../lib/lazy-component';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { BackupBanner, BackupHealthNotices } from './backup-banner';
import { backupStatusQuery } from './backup-queries';
import { BackupTiles } from './backup-tiles';
import { getBackupVerdict } from './backup-verdict';
import { CoverageCalendar } from './coverage-calendar';
import { OperationsPanel } from './operations-panel';
import { ContinuousPanel, ObjectLockPanel, ReplicaBackupsPanel } from './replica-backups-panel';
import { readSnapshotFilter } from './snapshot-filter';
import { SnapshotListPanel } from './snapshot-list-panel';
import { useSnapshots } from './use-snapshots';

const policyPanel = createLazyComponent(() => import('./policy-panel').then((file) => file.PolicyPanel));
const deletedPanel = createLazyComponent(() =>
  import('./deleted-snapshots-panel').then((file) => file.DeletedSnapshotsPanel),
);

/**
 * The main content of the Backups page: backup health, running operations, the backup list and the policy. In the URL,
 * `?job=` tracks a job that the user started, and `?state=` and `?day=` filter the list.
 */
export const BackupsPanel = () => {
  const [searchParams, updateSearchParams] = useQueryParams();
  const query = useQuery(backupStatusQuery(useTRPC()));
  const list = useSnapshots();
  const [message, setMessage] = useState<string | null>(null);
  const status = query.data?.status ?? null;
  const snapshots = list.snapshots ?? [];
  const openSnapshot = (name: string): void => updateSearchParams({ name });
  return (
    <>
      {message !== null && <SuccessNotice text={message} onDismiss={() => setMessage(null)} />}
      <BackupsHeader status={status} snapshots={snapshots} error={query.error} />
      <OperationsPanel
        trackedJobId={searchParams.get('job')}
        onDismiss={() => updateSearchParams({ job: null })}
        onOpen={openSnapshot}
      />
      <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-[minmax(0,1fr)_24rem]">
        <SnapshotListPanel
          filter={readSnapshotFilter(searchParams)}
          onFilter={updateSearchParams}
          onOpen={openSnapshot}
        />
        <div className="flex min-w-0 flex-col gap-4">
          <CoverageCalendar
            snapshots={snapshots}
            selectedDay={searchParams.get('day')}
            onSelect={(day) => updateSearchParams({ day })}
          />
          <Suspense fallback={<Skeleton className="h-48" />}>
            <policyPanel.Component />
          </Suspense>
          {status?.continuous && <ContinuousPanel copy={status.continuous} />}
          {status?.objectLock && <ObjectLockPanel status={status.objectLock} />}
          {status && <ReplicaBackupsPanel replicas={status.replicas} />}
        </div>
      </div>
      <Suspense fallback={null}>
        <deletedPanel.Component onMessage={setMessage} />
      </Suspense>
      <BackupsDialogs snapshots={snapshots} onMessage={setMessage} />
    </>
  );
};

const SuccessNotice = ({ text, onDismiss }: { readonly text: string; readonly onDismiss: () => void }) => (
  <Notice
    tone="ok"
    role="status"
    title={text}
    actions={
      <Button size="small" variant="quiet" onClick={onDismiss}>
        Dismiss
      </Button>
    }
  />
);

type BackupsHeaderProps = {
  /** Null until the first response arrives. */ readonly status: BackupStatus | null;
  readonly snapshots: readonly Snapshot[];
  readonly error: QueryError | null;
};

/** Shows the warning banners and the summary tiles. */
const BackupsHeader = ({ status, snapshots, error }: BackupsHeaderProps) => {
  const { status: cluster } = usePageContext();
  const replicaCount = cluster.members.length;
  return (
    <>
      <ReadFailure error={error} subject="The backup status" hasStaleData={status !== null} />
      {status && <BackupBanner verdict={getBackupVerdict(status, snapshots)} />}
      {status && <BackupHealthNotices replicas={status.replicas} />}
      <BackupTiles status={status} replicaCount={replicaCount} />
    </>
  );
};

const importDialog = createLazyDialog(() =>
  import('./import-snapshot-dialog').then((file) => file.ImportSnapshotDialog),
);
const takeDialog = createLazyDialog(() => import('./take-snapshot-dialog').then((file) => file.TakeSnapshotDialog));
const policyDialog = createLazyDialog(() => import('./policy-dialog').then((file) => file.PolicyDialog));
const policyResetDialog = createLazyDialog(() =>
  import('./policy-reset-dialog').then((file) => file.PolicyResetDialog),
);
const snapshotDrawer = createLazyDialog(() => import('./snapshot-drawer').then((file) => file.SnapshotDrawer));

type BackupsDialogsProps = {
  /** All backups that have been loaded. */ readonly snapshots: readonly Snapshot[];
  readonly onMessage: (message: string) => void;
};

/**
 * Renders the dialogs that URL parameters open: `?name=` for a backup's details, `?take=1` to create a backup,
 * `?import=1` to import one, `?policy=edit` to edit the policy and `?policy=files` to reset it.
 */
const BackupsDialogs = ({ snapshots, onMessage }: BackupsDialogsProps) => {
  const [searchParams, updateSearchParams] = useQueryParams();
  usePreloadDialogs(snapshotDrawer, takeDialog, importDialog, policyDialog);
  const name = searchParams.get('name');
  const policy = searchParams.get('policy');
  const policyProps = {
    onClose: () => updateSearchParams({ policy: null }),
    onDone: (message: string) => {
      onMessage(message);
      updateSearchParams({ policy: null });
    },
  };
  return (
    <>
      {name !== null && (
        <snapshotDrawer.Component
          key={name}
          name={name}
          allSnapshots={snapshots}
          onJobStarted={(job) => updateSearchParams({ job, name: null })}
          onMessage={onMessage}
          onClose={() => updateSearchParams({ name: null })}
        />
      )}
      {searchParams.has('take') && <takeDialog.Component />}
      {policy === 'edit' && <policyDialog.Component {...policyProps} />}
      {policy === 'files' && <policyResetDialog.Component {...policyProps} />}
      {searchParams.get('import') !== null && (
        <importDialog.Component
          onClose={() => updateSearchParams({ import: null })}
          onDone={(importedName) => {
            onMessage(`${importedName} was imported and will now be verified.`);
            updateSearchParams({ import: null, name: importedName });
          }}
        />
      )}
    </>
  );
};
