// The list of VM backups, shown on the Backups page and on the Backups tab of a VM.

import type { VmBackup } from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { getBlockedReason } from '@quorate/core/descriptions/blocked-operations';
import { Archive, ShieldCheck } from 'lucide-react';
import { useState } from 'react';
import { ComputeFailure, JobNotice } from '../../../components/compute-components';
import { ListState } from '../../../components/list-state';
import { usePageContext } from '../../../components/page-context';
import { ProtectDialog } from '../../../components/protect-dialog';
import { useApi } from '../../../lib/api-context';
import { useComputeMutation, useVmBackups } from '../../../lib/compute-queries';
import { ProjectScope, useIsMember } from '../../../lib/project-context';
import { useQueryParams } from '../../../lib/use-query-params';
import { Button } from '../../../ui/button';
import { Empty } from '../../../ui/empty';
import { FilterField } from '../../../ui/filter-field';
import { Notice } from '../../../ui/notice';
import { Panel } from '../../../ui/panel';
import { VmPolicyNote } from './backup-coverage-panel';
import { CopyBackupDialog, CreateBackupDialog, DeleteBackupDialog } from './backup-dialogs';
import { type BackupAction, BackupDrawer, BackupTable } from './backup-table';
import { DeletedBackupsPanel } from './deleted-backups-panel';
import { RestoreBackupDialog } from './restore-dialog';

type OpenDialog =
  | { readonly action: Exclude<BackupAction, 'verify'>; readonly backup: VmBackup }
  | { readonly action: 'create' | 'protect' };
/** The most recent job that the user started from this panel, with the text to show while the job runs. */
type TrackedJob = { readonly jobId: string; readonly title: string };

const ROWS_OF_ONE_VM = 50;
const ROWS_ABOVE_CLUSTER_BACKUPS = 10;

/**
 * Lists the backups of one VM, with actions to create, verify, restore and delete them. If `vm` is null, the
 * panel lists the backups of all VMs, including deleted VMs.
 */
export const VmBackupsPanel = ({ vm }: { readonly vm: Vm | null }) => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('developer');
  const operatorReason = usePageContext().disabledReasonFor('operator');
  const isMember = useIsMember();
  const query = useVmBackups(vm?.metadata.fullName);
  const [openDialog, setOpenDialog] = useState<OpenDialog | null>(null);
  const [trackedJob, setTrackedJob] = useState<TrackedJob | null>(null);
  const trackJob = (label: string) => (task: { readonly jobId: string }) =>
    setTrackedJob({ jobId: task.jobId, title: label });
  const verify = useComputeMutation({
    run: (id: string, idempotency) => api.vmBackups.verify.mutate({ id }, idempotency),
    onSuccess: trackJob('Verifying the backup'),
  });
  const [params, updateParams] = useQueryParams();
  const filter = vm ? '' : (params.get('vm') ?? '');
  const backups = (query.data?.backups ?? []).filter((backup) => backup.vm.includes(filter));
  const [limit, setLimit] = useState(vm ? ROWS_OF_ONE_VM : ROWS_ABOVE_CLUSTER_BACKUPS);
  const pages = { hasNextPage: backups.length > limit, fetchNextPage: () => setLimit(limit * 4) };
  const failure = vm?.status.conditions.find(({ type, status }) => type === 'BackedUp' && status === 'false');
  const scan = useComputeMutation({
    run: (_input: undefined, idempotency) => api.vmBackups.scan.mutate({}, idempotency),
    onSuccess: trackJob('Scanning for backups'),
  });
  const actions = vm ? (
    <>
      <Button
        size="small"
        icon={ShieldCheck}
        disabledReason={disabledReason}
        onClick={() => setOpenDialog({ action: 'protect' })}
      >
        Protect…
      </Button>
      <Button
        size="small"
        variant="primary"
        icon={Archive}
        disabledReason={disabledReason ?? getBlockedReason(vm, 'snapshot')}
        onClick={() => setOpenDialog({ action: 'create' })}
      >
        Back up now…
      </Button>
    </>
  ) : (
    <>
      {!isMember && (
        <Button
          size="small"
          disabledReason={operatorReason}
          busy={scan.isPending}
          onClick={() => scan.mutate(undefined)}
        >
          Scan storage
        </Button>
      )}
      <Button
        size="small"
        variant="primary"
        icon={ShieldCheck}
        disabledReason={disabledReason}
        onClick={() => setOpenDialog({ action: 'protect' })}
      >
        Protect VMs…
      </Button>
    </>
  );
  const table = (
    <BackupTable
      backups={backups}
      showVmName={vm === null}
      limit={limit}
      onAction={(action, backup) =>
        action === 'verify' ? verify.mutate(backup.id) : setOpenDialog({ action, backup })
      }
    />
  );
  const empty = <Empty icon={Archive} title={failure ? 'This VM has no usable backup' : 'No VM backups'} />;
  return (
    <>
      {trackedJob && trackedJob.jobId !== vm?.status.task?.jobId && (
        <JobNotice key={trackedJob.jobId} {...trackedJob} />
      )}
      {failure && (
        <Notice tone="warning" title="The latest backup of this VM failed or could not be verified">
          <p className="wrap-anywhere">{failure.message}</p>
        </Notice>
      )}
      <ComputeFailure failure={scan.failure} errorTitle="Failed to scan for backups" />
      <ComputeFailure failure={verify.failure} errorTitle="Failed to verify the backup" />
      <Panel
        title={vm ? 'Backups' : 'VM backups'}
        note={vm ? <VmPolicyNote name={vm.metadata.fullName} /> : query.data && backups.length}
        actions={actions}
        flush
      >
        {!vm && (filter !== '' || backups.length > ROWS_ABOVE_CLUSTER_BACKUPS) && (
          <div className="max-w-xs px-4 py-2">
            <FilterField label="Filter by VM" value={filter} onValue={(text) => updateParams({ vm: text })} />
          </div>
        )}
        <ListState
          query={{ ...query, ...pages }}
          loadMoreLabel="Show more VM backups"
          subject="The VM backups"
          isEmpty={backups.length === 0}
          empty={empty}
        >
          {table}
        </ListState>
      </Panel>
      <DeletedBackupsPanel vm={vm?.metadata.fullName} />
      {openDialog && (
        <BackupDialog vm={vm} dialog={openDialog} trackJob={trackJob} onClose={() => setOpenDialog(null)} />
      )}
    </>
  );
};

type BackupDialogProps = {
  readonly vm: Vm | null;
  readonly dialog: OpenDialog;
  readonly trackJob: (title: string) => (task: { readonly jobId: string }) => void;
  readonly onClose: () => void;
};

const BackupDialog = ({ vm, dialog, trackJob, onClose }: BackupDialogProps) => (
  <>
    {dialog.action === 'create' && vm && (
      <CreateBackupDialog vm={vm} onStarted={trackJob('Creating the backup')} onClose={onClose} />
    )}
    {dialog.action === 'protect' && <ProtectDialog names={vm ? [vm.metadata.fullName] : undefined} onClose={onClose} />}
    {dialog.action === 'restore' && (
      <ProjectScope value={dialog.backup.project}>
        <RestoreBackupDialog backup={dialog.backup} onClose={onClose} />
      </ProjectScope>
    )}
    {dialog.action === 'details' && <BackupDrawer backup={dialog.backup} onClose={onClose} />}
    {dialog.action === 'copy' && (
      <ProjectScope value={dialog.backup.project}>
        <CopyBackupDialog backup={dialog.backup} onStarted={trackJob('Copying the backup')} onClose={onClose} />
      </ProjectScope>
    )}
    {dialog.action === 'delete' && (
      <DeleteBackupDialog backup={dialog.backup} onStarted={trackJob('Deleting the backup')} onClose={onClose} />
    )}
  </>
);
