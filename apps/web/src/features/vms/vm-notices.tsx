// The notices at the top of a VM's page.

import type { Vm } from '@quorate/core/api/vms';
import { toBytes } from '@quorate/core/resources/size';
import { describeFailedJob, describeRunningJob } from '@quorate/core/tasks/job-titles';
import { describeImportResult, type VmImportState } from '@quorate/core/vms/import-confirmation';
import { listPendingChanges, type PendingChange } from '@quorate/core/vms/pending-changes';
import { findRestartProblem, findUnmetSpec } from '@quorate/core/vms/unmet-spec';
import { hasProcess, isProcessState } from '@quorate/core/vms/vm';
import { formatVmSetting } from '@quorate/core/vms/vm-settings';
import { Check, Clock, LoaderCircle } from 'lucide-react';
import { useState } from 'react';
import { JobFailure, JobNotice } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Help } from '../../components/help';
import { capitalizeSentence, formatBytes } from '../../lib/format';
import { useLive } from '../../lib/live/live-context';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { RestoreNotice } from './backups/restore-notice';
import { describeUnreachableVm, VM_STATE_DISPLAY } from './describe-vm';
import { ActionButton, type VmPanelProps } from './vm-values';

const UnmetSpecNotice = ({ vm, actions }: VmPanelProps) => {
  const unmet = findUnmetSpec(vm.status);
  if (unmet === null) return null;
  const { isFailed, reason, summary, message } = unmet;
  const canPowerOff = reason === 'ShuttingDown' || reason === 'ShutdownTimeout';
  return (
    <Notice
      {...(isFailed ? { tone: 'critical' } : { tone: 'info', icon: LoaderCircle })}
      role="status"
      title={capitalizeSentence(summary)}
    >
      <p className="wrap-anywhere">{capitalizeSentence(message).replace(/\.$/, '')}.</p>
      {canPowerOff && (
        <div className="flex">
          <ActionButton size="small" action={actions.getAction(vm, 'stop')} />
        </div>
      )}
    </Notice>
  );
};

const describeSilence = ({ spec, status: { state, detail } }: Vm, isHostDown: boolean): string | undefined => {
  if (state === 'unknown' || (isProcessState(state) && hasProcess(state)))
    return describeUnreachableVm(spec, isHostDown);
  return detail ? `${capitalizeSentence(detail).replace(/\.$/, '')}.` : undefined;
};

export const VmNotices = ({ vm, actions }: VmPanelProps) => {
  const { task, failure, detail } = vm.status;
  const { label, tone, meaning } = VM_STATE_DISPLAY[vm.status.state];
  const restartProblem = findRestartProblem(vm.status);
  const checks = useLive().status?.healthChecks ?? [];
  const isHostDown = checks.some(({ code, subject }) => code === 'HOST_DOWN' && subject === vm.status.node);
  if (task) return <JobNotice key={task.jobId} jobId={task.jobId} title={describeRunningJob(task.kind)} hideFailure />;
  return (
    <>
      {vm.status.isStale && (
        <Notice tone="warning" role="status" title={`Host ${vm.status.node} is not responding`}>
          <p>
            Last known state: {label}. {describeSilence(vm, isHostDown)}
          </p>
        </Notice>
      )}
      {restartProblem && (
        <Notice tone="critical" title="High availability has not restarted this VM">
          <p className="wrap-anywhere">{capitalizeSentence(restartProblem)}</p>
        </Notice>
      )}
      {meaning && !vm.status.isStale && (
        <Notice tone={tone} role="status" title={`State of ${vm.metadata.fullName}: ${label}`}>
          <p className="wrap-anywhere">
            {detail && `${capitalizeSentence(detail).replace(/\.$/, '')}. `}
            {meaning}
          </p>
        </Notice>
      )}
      <UnmetSpecNotice vm={vm} actions={actions} />
      {vm.status.imported && vm.status.task === null && <ImportNotice vm={vm} imported={vm.status.imported} />}
      {vm.status.restore && <RestoreNotice vm={vm} restore={vm.status.restore} />}
      {failure && (
        <JobFailure title={describeFailedJob(failure.kind)} jobId={failure.jobId} error={failure}>
          {failure.code === 'VM_SHUTDOWN_TIMEOUT' && (
            <ActionButton size="small" action={actions.getAction(vm, 'stop')} />
          )}
        </JobFailure>
      )}
      {vm.spec.isolated && (
        <Notice
          tone={vm.status.isolationProblem ? 'warning' : 'info'}
          title={vm.status.isolationProblem ? 'The isolation of this VM is not confirmed' : 'This VM is isolated'}
          actions={<ActionButton size="small" action={actions.getAction(vm, 'endIsolation')} />}
        >
          <p className="wrap-anywhere">
            {vm.status.isolationProblem ??
              'It has no connection to other VMs, load balancers or the outside. Its console works, and in an overlay network also SSH through Quorate and its port forwards.'}
          </p>
        </Notice>
      )}
      {vm.status.placementProblem && (
        <Notice tone="warning" title="This VM violates a placement rule">
          <p className="wrap-anywhere">{vm.status.placementProblem}</p>
        </Notice>
      )}
      {vm.status.isRestartNeeded && <PendingChangesNotice vm={vm} actions={actions} />}
    </>
  );
};

const describePendingChange = ({ field, label, running, next }: PendingChange): string => {
  const format = (value: unknown) =>
    field === 'memory' ? formatBytes(toBytes(String(value))) : formatVmSetting(value);
  return `${label}: ${format(running)} → ${format(next)}`;
};

const PendingChangesNotice = ({ vm, actions }: VmPanelProps) => {
  const changes = listPendingChanges(vm.spec, vm.status.running);
  return (
    <Notice
      tone="info"
      icon={Clock}
      role="status"
      title={
        <>
          Pending until the next reboot{' '}
          <Help
            topic="pending changes"
            text="A reset does not apply them. Revert undoes changes of vCPUs, memory and settings, but not of disks, NICs or devices."
          />
        </>
      }
      actions={changes.length > 0 && <ActionButton size="small" action={actions.getAction(vm, 'revert')} />}
    >
      <p>{changes.map(describePendingChange).join(', ') || 'A disk, a NIC or a device was changed.'}</p>
    </Notice>
  );
};

/** Explains why an imported VM cannot start yet, and offers to confirm that its source is off. */
const ImportNotice = ({ vm, imported }: { readonly vm: Vm; readonly imported: VmImportState }) => {
  const [isConfirming, setIsConfirming] = useState(false);
  const name = vm.metadata.fullName;
  if (imported.isSourceOff) return null;
  return (
    <Notice tone="warning" title="This imported VM cannot start until you confirm that its source is off">
      <p className="wrap-anywhere">{describeImportResult(imported)}</p>
      <p>If the source and this copy run at the same time, they use the same addresses and their data diverges.</p>
      <div>
        <Button size="small" icon={Check} onClick={() => setIsConfirming(true)}>
          Confirm that the source is off
        </Button>
      </div>
      {isConfirming && (
        <ConfirmDialog
          title={`Is the source of ${name} off?`}
          verb="Confirm"
          variant="primary"
          icon={Check}
          rule="developer"
          request={(api) => api.vms.confirmImport.mutate}
          input={{ name }}
          refresh="compute"
          errorTitle="Failed to confirm the import"
          onClose={() => setIsConfirming(false)}
        >
          <p>
            Shut down the source VM, and disable its automatic start and HA. After you confirm, you can start this VM.
          </p>
        </ConfirmDialog>
      )}
    </Notice>
  );
};
