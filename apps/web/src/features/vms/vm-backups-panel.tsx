'use client';

// The list of VM backups, shown on the VM backups page and on the Backups tab of a VM.

import type { VmBackup } from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { Archive, CalendarClock } from 'lucide-react';
import { useState } from 'react';
import {
  ColumnHeads,
  ComputeFailure,
  JobNotice,
  LINK_CLASSES,
  RowButton,
  VmLink,
} from '../../components/compute-components';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { RelativeTime, TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation, useVmBackups } from '../../lib/compute-queries';
import { capitalizeSentence, formatBytes } from '../../lib/format';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import {
  BACKUP_KIND,
  CreateBackupDialog,
  DeleteBackupDialog,
  RestoreBackupDialog,
  ScheduleBackupsDialog,
} from './backup-dialogs';
import { getBlockedReason } from './describe-vm';

type OpenDialog =
  | { readonly action: 'restore' | 'delete'; readonly backup: VmBackup }
  | { readonly action: 'create' | 'schedule' };
/** The most recent job that the user started from this panel, with the text to show while the job runs. */
type TrackedJob = { readonly jobId: string; readonly title: string };

/**
 * Lists the backups of one VM, with actions to create, schedule, verify, restore and delete them. If `vm` is null, the
 * panel lists the backups of all VMs, including deleted VMs.
 */
export const VmBackupsPanel = ({ vm }: { readonly vm: Vm | null }) => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('operator');
  const query = useVmBackups(vm?.name);
  const [openDialog, setOpenDialog] = useState<OpenDialog | null>(null);
  const [trackedJob, setTrackedJob] = useState<TrackedJob | null>(null);
  const trackJob = (label: string) => (task: { readonly jobId: string }) =>
    setTrackedJob({ jobId: task.jobId, title: label });
  const verify = useComputeMutation({
    run: (id: string, idempotency) => api.vmBackups.verify.mutate({ id }, idempotency),
    onSuccess: trackJob('Verifying the backup'),
  });
  const backups = query.data?.backups ?? [];
  const unauthenticated = query.data?.unauthenticated ?? [];
  const onClose = (): void => setOpenDialog(null);
  const scan = useComputeMutation({
    run: (_input: undefined, idempotency) => api.vmBackups.scan.mutate(undefined, idempotency),
    onSuccess: trackJob('Scanning for backups'),
  });
  const actions =
    vm === null ? (
      <Button size="small" disabledReason={disabledReason} busy={scan.isPending} onClick={() => scan.mutate(undefined)}>
        Scan storage for backups
      </Button>
    ) : (
      <>
        <Button
          size="small"
          icon={CalendarClock}
          disabledReason={disabledReason}
          onClick={() => setOpenDialog({ action: 'schedule' })}
        >
          Schedule…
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
    );
  const renderTable = (label: string, rows: readonly VmBackup[]) => (
    <Table
      label={label}
      head={
        <ColumnHeads
          names={['Created', ...(vm ? [] : ['VM']), 'Size', 'Location', 'Verification (boot test)']}
          actions
        />
      }
    >
      {rows.map((backup) => (
        <BackupRow
          key={backup.id}
          backup={backup}
          showVmName={vm === null}
          onAction={(action) => (action === 'verify' ? verify.mutate(backup.id) : setOpenDialog({ action, backup }))}
        />
      ))}
    </Table>
  );
  const empty = (
    <Empty icon={Archive} title="No VM backups yet">
      <p className="max-w-prose">
        A VM backup is a copy of all of a VM's disks, stored on a node or in an object store (S3). You can back up a
        running VM. Restoring a backup creates a new VM.{' '}
        {vm === null && 'To create a backup, open a VM and select its Backups tab.'}
      </p>
    </Empty>
  );
  return (
    <>
      {trackedJob && trackedJob.jobId !== vm?.task?.jobId && <JobNotice key={trackedJob.jobId} {...trackedJob} />}
      <ComputeFailure failure={scan.failure} errorTitle="Failed to scan for backups" />
      <ComputeFailure failure={verify.failure} errorTitle="Failed to verify the backup" />
      <Panel
        title={vm ? 'Backups' : 'All VM backups'}
        note={vm ? <BackupSchedules name={vm.name} /> : undefined}
        actions={actions}
        flush
      >
        <ListState query={query} subject="The VM backups" isEmpty={backups.length === 0} empty={empty}>
          {renderTable('Backups', backups)}
        </ListState>
      </Panel>
      {unauthenticated.length > 0 && (
        <Panel
          title="Unauthenticated backups"
          note="These backups have no valid signature and could be forged. The retention policy ignores them."
          flush
        >
          {renderTable('Unauthenticated backups', unauthenticated)}
        </Panel>
      )}
      {openDialog?.action === 'create' && vm && (
        <CreateBackupDialog vm={vm} onStarted={trackJob('Creating the backup')} onClose={onClose} />
      )}
      {openDialog?.action === 'schedule' && vm && <ScheduleBackupsDialog vm={vm} onClose={onClose} />}
      {openDialog?.action === 'restore' && <RestoreBackupDialog backup={openDialog.backup} onClose={onClose} />}
      {openDialog?.action === 'delete' && (
        <DeleteBackupDialog backup={openDialog.backup} onStarted={trackJob('Deleting the backup')} onClose={onClose} />
      )}
    </>
  );
};

/** Shows the time of the next backup for each schedule that backs up the VM. */
const BackupSchedules = ({ name }: { readonly name: string }) => {
  const trpc = useTRPC();
  const { data } = useQuery(trpc.schedules.list.queryOptions({ search: BACKUP_KIND, limit: 200 }, ABORT_ON_UNMOUNT));
  if (!data) return null;
  const schedules = data.schedules.filter(({ job }) => job.kind === BACKUP_KIND && job.payload['vm'] === name);
  if (schedules.length === 0) return 'No backups are scheduled.';
  return schedules.map(({ name: schedule, next: [next] }) => (
    <span key={schedule} className="mr-3">
      {next ? (
        <>
          Next backup <RelativeTime at={next} />
        </>
      ) : (
        'Scheduled backups are paused'
      )}{' '}
      (schedule{' '}
      <PageLink href={`/jobs?tab=schedules&search=${schedule}`} className={LINK_CLASSES}>
        {schedule}
      </PageLink>
      )
    </span>
  ));
};

type RowProps = {
  readonly backup: VmBackup;
  readonly showVmName: boolean;
  readonly onAction: (action: 'restore' | 'verify' | 'delete') => void;
};

const BackupRow = ({ backup, showVmName, onAction }: RowProps) => {
  const disabledReason = usePageContext().disabledReasonFor('operator');
  const restoreDisabledReason = usePageContext().disabledReasonFor(backup.isAuthenticated ? 'operator' : 'admin');
  const { vm, takenAt, place, verification } = backup;
  const name = `backup of ${vm} from ${takenAt.slice(0, 16).replace('T', ' ')} UTC`;
  return (
    <tr>
      <RowHead>
        <TimeText at={takenAt} />
        <span className="block text-xs whitespace-nowrap text-soft">
          {backup.wasRunning ? 'VM was running' : 'VM was stopped'}
          {backup.wasFrozen && ', file systems frozen'}
        </span>
      </RowHead>
      {showVmName && (
        <Cell>
          <span className="whitespace-nowrap">
            <VmLink name={vm} />
          </span>
        </Cell>
      )}
      <Cell>
        <span className="whitespace-nowrap">{formatBytes(backup.sizeBytes)}</span>
      </Cell>
      <Cell>
        <span className="block min-w-32">
          {place.kind === 'node'
            ? `Pool ${place.pool} on ${place.node}`
            : `Object store (S3)${place.isEncrypted ? ', encrypted' : ''}`}
        </span>
      </Cell>
      <Cell>
        <VerificationMark backup={backup} />
        {verification && (
          <span className="block min-w-48 text-xs text-soft">{capitalizeSentence(verification.message)}</span>
        )}
        {verification?.consoleText && (
          <details className="text-xs">
            <summary className="w-fit rounded-sm py-1 text-soft select-none">Console output</summary>
            <pre className="max-w-xl font-mono whitespace-pre-wrap wrap-anywhere">{verification.consoleText}</pre>
          </details>
        )}
      </Cell>
      <ActionsCell>
        <RowButton
          verb="Restore…"
          name={name}
          disabledReason={restoreDisabledReason}
          onClick={() => onAction('restore')}
        />
        <ActionMenu
          name={name}
          actions={[
            { label: 'Verify', disabledReason, onSelect: () => onAction('verify') },
            { label: 'Delete…', disabledReason, isDanger: true, onSelect: () => onAction('delete') },
          ]}
        />
      </ActionsCell>
    </tr>
  );
};

/** Shows the result of a backup's boot test. */
export const VerificationMark = ({ backup: { verification } }: { readonly backup: VmBackup }) => {
  if (verification === null) return <StatusLabel tone="neutral">not verified</StatusLabel>;
  return verification.outcome === 'passed' ? (
    <StatusLabel tone="ok">verified</StatusLabel>
  ) : (
    <StatusLabel tone="critical">verification failed</StatusLabel>
  );
};
