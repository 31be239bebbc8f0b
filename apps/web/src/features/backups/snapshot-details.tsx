import { roleAllows } from '@quorate/core/access/role-allows';
import { isOffSite } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { CloudDownload, Download, FolderSearch, GitCompare, ShieldCheck, TimerReset, Trash2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useApi, useServing, useTRPC } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { downloadUrl } from '../../lib/save-file';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { DataTable } from '../../ui/data-table';
import { DrawerSection } from '../../ui/drawer';
import { backupStatusQuery, operationsKey } from './backup-queries';
import { DeleteSnapshotDialog } from './delete-snapshot-dialog';
import { getDownloadDisabledReason } from './download-disabled-reason';
import { snapshotCommands } from './snapshot-commands';
import { SnapshotCopies } from './snapshot-copies';
import { SnapshotFacts } from './snapshot-facts';
import { describeSnapshotState } from './snapshot-labels';

type SnapshotDetailsProps = {
  readonly snapshot: Snapshot;
  readonly onJobStarted: (jobId: string) => void;
  readonly onDeleted: (message: string) => void;
};

/** The body of the backup drawer: the backup's status, actions, copies, metadata, record counts and CLI commands. */
export const SnapshotDetails = ({ snapshot, onJobStarted, onDeleted }: SnapshotDetailsProps) => {
  const { disabledReasonFor } = usePageContext();
  const [isDeleting, setIsDeleting] = useState(false);
  return (
    <>
      <div className="flex flex-col gap-3">
        <p className="wrap-anywhere">{describeVerification(snapshot)}</p>
        <div role="group" aria-label="Actions" className="flex flex-wrap gap-2">
          <BrowseButtons name={snapshot.name} />
          {needsFetch(snapshot) && <JobButton action="fetch" name={snapshot.name} onJobStarted={onJobStarted} />}
          <JobButton action="verify" name={snapshot.name} onJobStarted={onJobStarted} />
          <RestoreClusterButton name={snapshot.name} isBroken={snapshot.state === 'failed'} />
          <DownloadButton snapshot={snapshot} disabledReason={disabledReasonFor('admin')} />
          <Button icon={Trash2} disabledReason={disabledReasonFor('admin')} onClick={() => setIsDeleting(true)}>
            Delete…
          </Button>
        </div>
      </div>
      <DrawerSection title="Copies and verification">
        <SnapshotCopies copies={snapshot.copies} />
      </DrawerSection>
      <SnapshotFacts snapshot={snapshot} />
      <DrawerSection title="Records by type">
        <SnapshotKeys keys={snapshot.keys} />
      </DrawerSection>
      <DrawerSection title="Without a running cluster">
        <SnapshotCommandList snapshot={snapshot} />
      </DrawerSection>
      <p className="flex flex-wrap gap-x-4 text-xs">
        <JobsLink kind="backup.snapshot">View backup jobs</JobsLink>
        <JobsLink kind="backup.verify">View verification jobs</JobsLink>
      </p>
      {isDeleting && (
        <DeleteSnapshotDialog
          snapshot={snapshot}
          disabledReason={disabledReasonFor('admin')}
          onClose={() => setIsDeleting(false)}
          onDone={onDeleted}
        />
      )}
    </>
  );
};

const describeVerification = (snapshot: Snapshot): string => {
  const reason = describeSnapshotState(snapshot);
  if (snapshot.state === 'verified') return `This backup is verified: ${reason}.`;
  if (snapshot.state === 'failed') return `Do not rely on this backup. Verification failed: ${reason}.`;
  return `This backup is not verified yet: ${reason}.`;
};

const JobsLink = ({ kind, children }: { readonly kind: string; readonly children: ReactNode }) => (
  <PageLink
    href={pageLink('/jobs', { kind })}
    className="text-soft underline decoration-field underline-offset-4 hover:text-ink"
  >
    {children}
  </PageLink>
);

/** Opens the dialog for restoring the whole cluster (`?restore=`). */
const RestoreClusterButton = ({ name, isBroken }: { readonly name: string; readonly isBroken: boolean }) => {
  const { disabledReasonFor, status } = usePageContext();
  const isRestoreRunning = status.healthChecks.some(({ code }) => code === 'RESTORE_RUNNING');
  const reason =
    disabledReasonFor('admin') ??
    (isRestoreRunning ? 'A restore is in progress.' : null) ??
    (isBroken ? 'This backup cannot be restored because all of its copies failed verification.' : null);
  return (
    <Button icon={TimerReset} disabledReason={reason} onClick={() => navigate(pageLink('/backups', { restore: name }))}>
      Restore cluster…
    </Button>
  );
};

/** Shows the CLI commands for this backup, ready to copy. */
const SnapshotCommandList = ({ snapshot }: { readonly snapshot: Snapshot }) => {
  const status = useQuery(backupStatusQuery(useTRPC())).data?.status;
  return (
    <>
      {snapshotCommands(snapshot, status?.replicas ?? []).map(({ label, hint, text }) => (
        <CopyBlock key={label} label={label} hint={hint} text={text} />
      ))}
    </>
  );
};

/** The Browse and Compare buttons. Browsing does not require quorum, so only the user's role can disable them. */
const BrowseButtons = ({ name }: { readonly name: string }) => {
  const { currentUser } = usePageContext();
  const disabledReason = roleAllows(currentUser.role, 'operator')
    ? null
    : `This action requires the operator role. Your role is ${currentUser.role}.`;
  return (
    <>
      <Button
        icon={FolderSearch}
        disabledReason={disabledReason}
        onClick={() => navigate(pageLink('/backups', { browse: name }))}
      >
        Browse
      </Button>
      <Button
        icon={GitCompare}
        disabledReason={disabledReason}
        onClick={() => navigate(pageLink('/backups', { browse: name, view: 'compare' }))}
      >
        Compare
      </Button>
    </>
  );
};

/** Returns whether the object store has the backup and no reachable replica has an intact copy. */
const needsFetch = ({ copies }: Snapshot): boolean =>
  copies.some(({ replica }) => isOffSite(replica)) &&
  !copies.some(
    ({ replica, isReachable, verification }) => !isOffSite(replica) && isReachable && verification?.state !== 'failed',
  );

const JOB_BUTTONS = {
  verify: { label: 'Verify', icon: ShieldCheck, errorTitle: 'Failed to start the verification' },
  fetch: { label: 'Fetch to a host', icon: CloudDownload, errorTitle: 'Failed to fetch the backup' },
};

type JobButtonProps = {
  readonly action: keyof typeof JOB_BUTTONS;
  readonly name: string;
  readonly onJobStarted: (jobId: string) => void;
};

/** Starts a job that verifies the backup in a temporary etcd instance, or downloads it from the object store. */
const JobButton = ({ action, name, onJobStarted }: JobButtonProps) => {
  const { label, icon, errorTitle } = JOB_BUTTONS[action];
  const { backups } = useApi();
  const { disabledReasonFor } = usePageContext();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const mutation = useApiMutation({
    run: (input: { readonly name: string }, idempotency) =>
      action === 'verify'
        ? backups.verify.mutate(input, idempotency)
        : backups.fetch.mutate({ ...input, replica: null }, idempotency),
    onSuccess: ({ jobId }) => {
      void queryClient.invalidateQueries({ queryKey: operationsKey(trpc) });
      onJobStarted(jobId);
    },
  });
  return (
    <>
      <Button
        icon={icon}
        disabledReason={disabledReasonFor('operator')}
        busy={mutation.isPending}
        onClick={() => mutation.mutate({ name })}
      >
        {label}
      </Button>
      {mutation.failure && (
        <div className="order-last basis-full">
          <FailureNotice failure={mutation.failure} errorTitle={errorTitle} />
        </div>
      )}
    </>
  );
};

/**
 * Requests a download ticket and lets the browser download the file directly, so that the page never holds the file in
 * memory.
 */
const DownloadButton = ({
  snapshot,
  disabledReason,
}: {
  readonly snapshot: Snapshot;
  readonly disabledReason: string | null;
}) => {
  const { backups } = useApi();
  const serving = useServing();
  const mutation = useApiMutation({
    run: backups.download.mutate,
    onSuccess: ({ file }) => downloadUrl(snapshot.name, serving.url + file),
  });
  return (
    <>
      <Button
        icon={Download}
        disabledReason={disabledReason ?? getDownloadDisabledReason(snapshot)}
        busy={mutation.isPending}
        onClick={() => mutation.mutate({ name: snapshot.name })}
      >
        Download
      </Button>
      {mutation.failure && (
        <div className="order-last basis-full">
          <FailureNotice failure={mutation.failure} errorTitle="Failed to download the file" />
        </div>
      )}
    </>
  );
};

/** A table of a backup's record counts by type, largest first. `keys` is null until the backup is verified. */
const SnapshotKeys = ({ keys }: { readonly keys: Readonly<Record<string, number>> | null }) => {
  if (keys === null) return <p className="text-soft">Records are counted when the backup is verified.</p>;
  const rows = Object.entries(keys).toSorted(
    ([kindA, countA], [kindB, countB]) => countB - countA || kindA.localeCompare(kindB),
  );
  if (rows.length === 0) return <p className="text-soft">The backup contains no records.</p>;
  return (
    <div className="rounded-xl border border-line">
      <DataTable
        label="Records by type"
        rows={rows}
        getRowId={([kind]) => kind}
        columns={[
          { header: 'Type', cell: ([kind]) => kind, sortValue: ([kind]) => kind },
          {
            header: 'Records',
            align: 'right',
            cell: ([, count]) => formatCount(count),
            sortValue: ([, count]) => count,
            isDescendingFirst: true,
          },
        ]}
      />
    </div>
  );
};
