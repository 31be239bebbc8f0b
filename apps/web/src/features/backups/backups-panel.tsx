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
import { BackupBanner, BackupHealthNotices } from './backup-banner';
import { backupStatusQuery } from './backup-queries';
import { BackupTiles } from './backup-tiles';
import { getBackupVerdict } from './backup-verdict';
import { CoverageCalendar } from './coverage-calendar';
import { OperationsPanel } from './operations-panel';
import { readSnapshotFilter } from './snapshot-filter';
import { SnapshotListPanel } from './snapshot-list-panel';
import { useSnapshots } from './use-snapshots';

const deletedPanel = createLazyComponent(() =>
  import('./deleted-snapshots-panel').then((file) => file.DeletedSnapshotsPanel),
);

/**
 * The cluster backups with their health and running operations. In the URL, `?job=` tracks a job that the user started,
 * and `?state=` and `?day=` filter the list.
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
      <div className="grid grid-cols-1 items-start gap-3 xl:grid-cols-[minmax(0,1fr)_20rem]">
        <SnapshotListPanel
          filter={readSnapshotFilter(searchParams)}
          onFilter={updateSearchParams}
          onOpen={openSnapshot}
        />
        <CoverageCalendar
          snapshots={snapshots}
          selectedDay={searchParams.get('day')}
          onSelect={(day) => updateSearchParams({ day })}
        />
      </div>
      <Suspense fallback={null}>
        <deletedPanel.Component onMessage={setMessage} />
      </Suspense>
      <BackupsDialogs onMessage={setMessage} />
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

/**
 * Renders the dialogs that URL parameters open: `?name=` for a backup's details, `?take=1` to create a backup,
 * and `?import=1` to import one.
 */
const BackupsDialogs = ({ onMessage }: { readonly onMessage: (message: string) => void }) => {
  const [searchParams, updateSearchParams] = useQueryParams();
  usePreloadDialogs(snapshotDrawer, takeDialog, importDialog);
  const name = searchParams.get('name');
  return (
    <>
      {name !== null && (
        <snapshotDrawer.Component
          key={name}
          name={name}
          onJobStarted={(job) => updateSearchParams({ job, name: null })}
          onMessage={onMessage}
          onClose={() => updateSearchParams({ name: null })}
        />
      )}
      {searchParams.has('take') && <takeDialog.Component />}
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

/** `?policy=edit` opens the dialog that edits the policy of cluster backups, and `?policy=files` the one that resets it. */
export const PolicyDialogs = () => {
  const [searchParams, updateSearchParams] = useQueryParams();
  const [message, setMessage] = useState<string | null>(null);
  usePreloadDialogs(policyDialog);
  const policy = searchParams.get('policy');
  const onClose = (): void => updateSearchParams({ policy: null });
  const onDone = (text: string): void => {
    setMessage(text);
    onClose();
  };
  return (
    <>
      {message !== null && <SuccessNotice text={message} onDismiss={() => setMessage(null)} />}
      {policy === 'edit' && <policyDialog.Component onClose={onClose} onDone={onDone} />}
      {policy === 'files' && <policyResetDialog.Component onClose={onClose} onDone={onDone} />}
    </>
  );
};
