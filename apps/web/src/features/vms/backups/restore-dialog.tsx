// The dialog that restores a VM backup as a copy or in place, or that opens its files.

import { RestoreVmBackupInputSchema, type VmBackup } from '@quorate/core/api/vm-backups';
import type { RestoreInPlacePlan } from '@quorate/core/api/vm-restore-in-place';
import { describeDiskChange, describeOmissions } from '@quorate/core/descriptions/disk-change';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { listSteps } from '@quorate/core/steps/advice';
import { skipToken, useQuery } from '@tanstack/react-query';
import { ArchiveRestore, FolderSearch } from 'lucide-react';
import { type ComponentProps, useId, useState } from 'react';
import type * as z from 'zod';
import { ActionDialog } from '../../../components/action-dialog';
import { ComputeFailure, JobNotice, vmPagePath } from '../../../components/compute-components';
import { FailureNotice } from '../../../components/failure-notice';
import { AdvancedOptions } from '../../../components/form/advanced-options';
import { FormCheckbox } from '../../../components/form/fields';
import { Form } from '../../../components/form/form';
import { toOptional } from '../../../components/form/form-rules';
import { NameField, TakenNameContext, useTakenName } from '../../../components/form/name-field';
import { useApiForm } from '../../../components/form/use-api-form';
import { TextWithTimes } from '../../../components/text-with-times';
import { TimeText } from '../../../components/time-text';
import { useApi, useTRPC } from '../../../lib/api-context';
import { toApiFailure } from '../../../lib/api-failure';
import { useComputeMutation } from '../../../lib/compute-queries';
import { navigate } from '../../../lib/navigate';
import { LIVE } from '../../../lib/query-options';
import { Button } from '../../../ui/button';
import { Checkbox } from '../../../ui/checkbox';
import { Notice } from '../../../ui/notice';
import { Segmented } from '../../../ui/segmented';
import { Skeleton } from '../../../ui/skeleton';
import { CopyFields } from '../copy-fields';
import { NEW_NIC, validateNics } from '../vm-draft';
import { PlacementFields } from '../vm-fields';
import { showPlan, usePlanOptions } from '../vm-plan';
import { toBackupFilesHref } from './backup-table';
import { getRestoredNics, RestoreIdentityFields, RestoreNetworkFields, toRestoredNicRequests } from './restore-fields';

type Props = { readonly backup: VmBackup; readonly onClose: () => void };
/** The content and the button of one way to restore. */
type Choice = Omit<ComponentProps<typeof ActionDialog>, 'title' | 'onClose'>;
type ChoiceOptions = { readonly isShown: boolean; readonly showVm: (name: string) => void };

const CHOICES = [
  { value: 'copy', label: 'As a copy' },
  { value: 'in-place', label: 'In place' },
  { value: 'files', label: 'Single files' },
] as const;

/** After a restore, the page of the restored VM opens. */
export const RestoreBackupDialog = ({ backup, onClose }: Props) => {
  const [choice, setChoice] = useState<(typeof CHOICES)[number]['value']>('copy');
  const showVm = (name: string): void => {
    onClose();
    navigate(vmPagePath(name));
  };
  const files: Choice = {
    verb: 'Browse files',
    icon: FolderSearch,
    variant: 'primary',
    action: () => navigate(toBackupFilesHref(backup.id)),
    children: <p>Download files or folders from the backup. The VM is not changed.</p>,
  };
  const copy = useRestoreCopy(backup, { isShown: choice === 'copy', showVm });
  const inPlace = useRestoreInPlace(backup, { isShown: choice === 'in-place', showVm });
  const { children, ...dialog } = { copy, 'in-place': inPlace, files }[choice];
  return (
    <ActionDialog
      sticky
      title={`Restore ${backup.vm}`}
      description={
        <>
          Backup from <TimeText at={backup.takenAt} />
        </>
      }
      icon={ArchiveRestore}
      rule="developer"
      {...dialog}
      onClose={onClose}
    >
      <div>
        <Segmented label="Restore" segments={CHOICES} value={choice} onChange={setChoice} />
      </div>
      {backup.damage && <Notice tone="critical" title="This backup is corrupt" />}
      {backup.verification?.outcome === 'failed' && <Notice tone="critical" title="This backup failed verification" />}
      {describeOmissions(backup) && (
        <Notice tone="warning" title={`This backup excludes ${describeOmissions(backup)}`} />
      )}
      {children}
    </ActionDialog>
  );
};

/** A copy is isolated and has its own addresses, so it starts by default if the original was running. */
const toCopyDraft = ({ vm, networks, wasRunning }: VmBackup) => ({
  as: `${getLocalName(vm).slice(0, 31)}-restored`,
  node: '',
  pool: '',
  start: wasRunning,
  copyFirst: false,
  isolated: true,
  hasNoNetwork: false,
  hasOtherNics: false,
  nics: networks.map((network) => ({ ...NEW_NIC, network })),
  newIdentity: false,
  hasNoHa: false,
});

const useRestoreCopy = (backup: VmBackup, { isShown, showVm }: ChoiceOptions): Choice => {
  const { id, vm, project } = backup;
  const isOriginalName = (name: string): boolean => toFullName(name, project) === vm;
  const api = useApi();
  const formId = useId();
  const toInput = ({
    as,
    node,
    pool,
    start,
    copyFirst,
    isolated,
    newIdentity,
    hasNoHa,
    ...draft
  }: ReturnType<typeof toCopyDraft>) => ({
    id,
    as,
    start,
    copyFirst: copyFirst || undefined,
    node: toOptional(node),
    pool: toOptional(pool),
    // By default, only a copy is isolated.
    isolated: isolated ? undefined : false,
    nics: toRestoredNicRequests(draft),
    newIdentity: (isOriginalName(as) && newIdentity) || undefined,
    ha: hasNoHa ? false : undefined,
  });
  const { form, control, values } = useApiForm({
    schema: RestoreVmBackupInputSchema,
    defaultValues: toCopyDraft(backup),
    check: (draft) => ({ nics: validateNics(getRestoredNics(draft) ?? []) }),
    toInput,
  });
  const isCopy = !isOriginalName(values.as) || values.newIdentity;
  const request = RestoreVmBackupInputSchema.safeParse({ ...toInput(values), as: toFullName(values.as, project) }).data;
  const planQuery = useQuery(
    useTRPC().vmBackups.planRestore.queryOptions(isShown && request ? request : skipToken, usePlanOptions()),
  );
  const plan = showPlan(planQuery);
  const restore = useComputeMutation({
    run: async (input: z.input<typeof RestoreVmBackupInputSchema>, idempotency) => {
      const task = await api.vmBackups.restore.mutate(input, idempotency);
      // The VM's page does not repeat the warnings that the plan has shown.
      return { ...task, warnings: task.warnings?.filter(({ message }) => !planQuery.data?.effects.includes(message)) };
    },
    onSuccess: ({ name }) => showVm(name),
  });
  const { takenName, otherFailure } = useTakenName(restore.failure);
  const hint = backup.isOrphaned
    ? `Enter ${getLocalName(vm)} to restore the deleted VM with its ID, addresses and HA setting.`
    : 'The new VM gets its own addresses. The original is not changed.';
  const children = (
    <Form
      form={form}
      id={formId}
      className="flex flex-col gap-3"
      isBlocked={restore.isPending || plan.disabledReason !== null}
      onSubmit={(input) => restore.mutate({ ...input, as: toFullName(input.as, project) })}
    >
      <TakenNameContext value={takenName}>
        <NameField control={control} name="as" label="Name of the new VM" hint={hint} />
      </TakenNameContext>
      <FormCheckbox control={control} name="start">
        Start the new VM
      </FormCheckbox>
      {isOriginalName(values.as) && <RestoreIdentityFields />}
      {isCopy && <CopyFields />}
      <RestoreNetworkFields />
      <AdvancedOptions>
        <PlacementFields defaultPoolLabel="Default (each disk's original pool)" />
        <FormCheckbox control={control} name="copyFirst">
          Copy all data first, instead of in the background
        </FormCheckbox>
      </AdvancedOptions>
      {plan.content}
    </Form>
  );
  const notice = <ComputeFailure failure={otherFailure} errorTitle="Failed to restore the backup" />;
  const { disabledReason } = plan;
  return {
    verb: 'Restore',
    variant: 'primary',
    disabledReason,
    busy: restore.isPending,
    action: { formId },
    notice,
    children,
  };
};

const useRestoreInPlace = ({ id, vm, takenAt }: VmBackup, { isShown, showVm }: ChoiceOptions): Choice => {
  const api = useApi();
  const query = useQuery(
    useTRPC().vmBackups.planRestoreInPlace.queryOptions({ id }, { ...LIVE, enabled: isShown, retry: false }),
  );
  const plan = query.isError ? undefined : query.data;
  const name = plan?.vm ?? vm;
  const [options, setOptions] = useState({ start: true, deleteSnapshots: false, copyFirst: false });
  const bind = (option: keyof typeof options) => ({
    checked: options[option],
    onChange: (checked: boolean) => setOptions({ ...options, [option]: checked }),
  });
  const input = { ...options, copyFirst: options.copyFirst || undefined, id, confirm: name };
  const restore = useComputeMutation({
    run: (sent: typeof input, idempotency) => api.vmBackups.restoreInPlace.mutate(sent, idempotency),
    onSuccess: () => showVm(name),
  });
  return {
    alert: true,
    verb: 'Restore in place',
    variant: 'danger',
    action: () => restore.mutate(input),
    name,
    busy: restore.isPending,
    disabledReason: getBlockedReason(plan, options.deleteSnapshots),
    notice: <ComputeFailure failure={restore.failure} errorTitle="Failed to restore the backup" />,
    children: (
      <>
        <p>
          All data that was written to the replaced disks after <TimeText at={takenAt} /> will be lost. The VM keeps its
          addresses, labels and settings.
        </p>
        {query.isPending && <Skeleton className="h-10" />}
        {query.error && (
          <FailureNotice tone="warning" failure={toApiFailure(query.error)} errorTitle="This is not possible now" />
        )}
        {plan && <PlanDetails plan={plan} />}
        {plan && plan.snapshots.length > 0 && (
          <Checkbox {...bind('deleteSnapshots')}>
            Delete the snapshots, which are stored in the replaced disks: {plan.snapshots.join(', ')}
          </Checkbox>
        )}
        <Checkbox {...bind('start')}>Start the VM after the restore</Checkbox>
        <Checkbox {...bind('copyFirst')}>Copy all data first, instead of in the background</Checkbox>
      </>
    ),
  };
};

const getBlockedReason = (plan: RestoreInPlacePlan | undefined, deleteSnapshots: boolean): string | null => {
  if (plan === undefined) return 'The preview is not available.';
  if (!plan.isStopped) return 'Shut down the VM first.';
  return plan.snapshots.length > 0 && !deleteSnapshots ? 'Confirm the deletion of the snapshots.' : null;
};

const PlanDetails = ({ plan: { vm, isStopped, disks, warnings = [] } }: { readonly plan: RestoreInPlacePlan }) => {
  const api = useApi();
  const stop = useComputeMutation({ run: (name: string, idempotency) => api.vms.stop.mutate({ name }, idempotency) });
  const jobId = stop.data?.jobId;
  const stopButton = (
    <Button size="small" busy={stop.isPending} onClick={() => stop.mutate(vm)}>
      Shut down now
    </Button>
  );
  return (
    <>
      <ul aria-label="Changes" className="list-disc pl-5">
        {[...disks.map(describeDiskChange), ...warnings.map(({ message }) => message)].map((text) => (
          <li key={text}>
            <TextWithTimes text={text} steps={listSteps(...warnings)} />
          </li>
        ))}
      </ul>
      {!isStopped && <Notice tone="warning" title={`VM ${vm} is running`} actions={stopButton} />}
      {jobId && <JobNotice key={jobId} jobId={jobId} title={`Shutting down ${vm}`} />}
      <ComputeFailure failure={stop.failure} errorTitle="Failed to shut down the VM" />
    </>
  );
};
