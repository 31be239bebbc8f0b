'use client';

import type { VmBackup } from '@quorate/core/api/vm-backups';
import type { RestoreInPlacePlan } from '@quorate/core/api/vm-restore-in-place';
import { describeDiskChange } from '@quorate/core/descriptions/disk-change';
import { useQuery } from '@tanstack/react-query';
import { ArchiveRestore } from 'lucide-react';
import { useState } from 'react';
import { vmPagePath } from '../../../components/compute-components';
import { ConfirmDialog } from '../../../components/confirm-dialog';
import { ReadFailure } from '../../../components/failure-notice';
import { TimeText } from '../../../components/time-text';
import { useTRPC } from '../../../lib/api-context';
import { navigate } from '../../../lib/navigate';
import { LIVE } from '../../../lib/query-options';
import { Checkbox } from '../../../ui/checkbox';
import { Notice } from '../../../ui/notice';
import { Skeleton } from '../../../ui/skeleton';

type Props = { readonly backup: VmBackup; readonly onClose: () => void };

/** A dialog that previews an in-place restore, asks for confirmation, and then opens the page of the VM. */
export const RestoreInPlaceDialog = ({ backup: { id, vm, takenAt, damage, verification }, onClose }: Props) => {
  const query = useQuery(useTRPC().vmBackups.planRestoreInPlace.queryOptions({ id }, LIVE));
  const plan = query.data;
  const name = plan?.vm ?? vm;
  const [options, setOptions] = useState({ start: true, deleteSnapshots: false, copyFirst: false });
  const bind = (option: keyof typeof options) => ({
    checked: options[option],
    onChange: (checked: boolean) => setOptions({ ...options, [option]: checked }),
  });
  return (
    <ConfirmDialog
      title={`Restore ${name} in place?`}
      name={name}
      verb="Restore in place"
      icon={ArchiveRestore}
      rule="developer"
      disabledReason={getBlockedReason(plan, options.deleteSnapshots)}
      request={(api) => api.vmBackups.restoreInPlace.mutate}
      input={{ ...options, copyFirst: options.copyFirst || undefined, id, confirm: name }}
      refresh="compute"
      errorTitle="Failed to restore the backup"
      onDone={() => {
        onClose();
        navigate(vmPagePath(name));
      }}
      onClose={onClose}
    >
      <p>
        All data that was written to the replaced disks after <TimeText at={takenAt} /> will be lost. The VM keeps its
        addresses, labels and settings. The current disks are kept until the backup is completely copied.
      </p>
      {query.isPending && <Skeleton className="h-10" />}
      {query.error && <ReadFailure error={query.error} subject="The preview" hasStaleData={plan !== undefined} />}
      {plan && <PlanDetails plan={plan} />}
      {damage && <Notice tone="critical" title="This backup is corrupt" />}
      {verification?.outcome === 'failed' && <Notice tone="critical" title="This backup failed verification" />}
      {plan && plan.snapshots.length > 0 && (
        <Checkbox {...bind('deleteSnapshots')}>
          Delete the snapshots, which are stored in the replaced disks: {plan.snapshots.join(', ')}
        </Checkbox>
      )}
      <Checkbox {...bind('start')}>Start the VM after the restore</Checkbox>
      <Checkbox {...bind('copyFirst')}>Copy all data first, instead of in the background</Checkbox>
    </ConfirmDialog>
  );
};

const getBlockedReason = (plan: RestoreInPlacePlan | undefined, deleteSnapshots: boolean): string | null => {
  if (plan === undefined) return 'The preview is not available.';
  if (!plan.isStopped) return 'Stop the VM first.';
  return plan.snapshots.length > 0 && !deleteSnapshots ? 'Confirm the deletion of the snapshots.' : null;
};

const PlanDetails = ({ plan: { vm, isStopped, disks, warnings = [] } }: { readonly plan: RestoreInPlacePlan }) => (
  <>
    <ul aria-label="Changes" className="list-disc pl-5">
      {[...disks.map(describeDiskChange), ...warnings.map(({ message }) => message)].map((text) => (
        <li key={text}>{text}</li>
      ))}
    </ul>
    {!isStopped && (
      <Notice tone="warning" title={`VM ${vm} is running`}>
        <p>Shut down or power off the VM before you restore it in place.</p>
      </Notice>
    )}
  </>
);
