'use client';

// The list of VM backups, shown on the VM backups page and on the Backups tab of a VM.

import type { VmBackup } from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { Archive, CalendarClock } from 'lucide-react';
import { useState } from 'react';
import { ComputeFailure, JobNotice } from '../../../components/compute-components';
import { ListState } from '../../../components/list-state';
import { usePageContext } from '../../../components/page-context';
import { useApi } from '../../../lib/api-context';
import { useComputeMutation, useVmBackups } from '../../../lib/compute-queries';
import { ProjectScope, useIsMember } from '../../../lib/project-context';
import { Button } from '../../../ui/button';
import { Empty } from '../../../ui/empty';
import { Notice } from '../../../ui/notice';
import { Panel } from '../../../ui/panel';
import { getBlockedReason } from '../describe-vm';
import { VmPolicyNote } from './backup-coverage-panel';
import {
  CopyBackupDialog,
  CreateBackupDialog,
  DeleteBackupDialog,
  RestoreBackupDialog,
  ScheduleBackupsDialog,
} from './backup-dialogs';
import { type BackupAction, BackupTable } from './backup-table';
import { DeletedBackupsPanel } from './deleted-backups-panel';
import { RestoreInPlaceDialog } from './restore-in-place-dialog';

type OpenDialog =
  | { readonly action: Exclude<BackupAction, 'verify'>; readonly backup: VmBackup }
  | { readonly action: 'create' | 'schedule' };
/** The most recent job that the user started from this panel, with the text to show while the job runs. */
type TrackedJob = { readonly jobId: string; readonly title: string };

/**
 * Lists the backups of one VM, with actions to create, schedule, verify, restore and delete them. If `vm` is null, the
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
  const backups = query.data?.backups ?? [];
  const failure = vm?.status.conditions.find(({ type, status }) => type === 'BackedUp' && status === 'false');
  const onClose = (): void => setOpenDialog(null);
  const scan = useComputeMutation({
    run: (_input: undefined, idempotency) => api.vmBackups.scan.mutate({}, idempotency),
    onSuccess: trackJob('Scanning for backups'),
  });
  const actions =
    vm === null ? (
      !isMember && (
        <Button
          size="small"
          disabledReason={operatorReason}
          busy={scan.isPending}
          onClick={() => scan.mutate(undefined)}
        >
          Scan storage for backups
        </Button>
      )
    ) : (
      <>
        {!isMember && (
          <Button
            size="small"
            icon={CalendarClock}
            disabledReason={operatorReason}
            onClick={() => setOpenDialog({ action: 'schedule' })}
          >
            Schedule…
          </Button>
        )}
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
    );
  const table = (
    <BackupTable
      backups={backups}
      showVmName={vm === null}
      onAction={(action, backup) =>
        action === 'verify' ? verify.mutate(backup.id) : setOpenDialog({ action, backup })
      }
    />
  );
  const empty = (
    <Empty icon={Archive} title={failure ? 'This VM has no usable backup' : 'No VM backups yet'}>
      <p className="max-w-prose">
        A VM backup is a copy of all of a VM's disks, stored on a node or in an object store (S3). You can back up a
        running VM. You can restore a backup as a new VM or in place.{' '}
        {vm === null && 'To create backups, add a policy, or open the Backups tab of a VM.'}
      </p>
    </Empty>
  );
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
        title={vm ? 'Backups' : 'All VM backups'}
        note={vm ? <VmPolicyNote name={vm.metadata.fullName} /> : query.data && `${backups.length} listed`}
        actions={actions}
        flush
      >
        <ListState query={query} subject="The VM backups" isEmpty={backups.length === 0} empty={empty}>
          {table}
        </ListState>
      </Panel>
      <DeletedBackupsPanel vm={vm?.metadata.fullName} />
      {openDialog?.action === 'create' && vm && (
        <CreateBackupDialog vm={vm} onStarted={trackJob('Creating the backup')} onClose={onClose} />
      )}
      {openDialog?.action === 'schedule' && vm && <ScheduleBackupsDialog vm={vm} onClose={onClose} />}
      {openDialog?.action === 'restore' && (
        <ProjectScope value={openDialog.backup.project}>
          <RestoreBackupDialog backup={openDialog.backup} onClose={onClose} />
        </ProjectScope>
      )}
      {openDialog?.action === 'restore-in-place' && (
        <RestoreInPlaceDialog backup={openDialog.backup} onClose={onClose} />
      )}
      {openDialog?.action === 'copy' && (
        <ProjectScope value={openDialog.backup.project}>
          <CopyBackupDialog backup={openDialog.backup} onStarted={trackJob('Copying the backup')} onClose={onClose} />
        </ProjectScope>
      )}
      {openDialog?.action === 'delete' && (
        <DeleteBackupDialog backup={openDialog.backup} onStarted={trackJob('Deleting the backup')} onClose={onClose} />
      )}
    </>
  );
};
