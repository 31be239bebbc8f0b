// The dialogs that create, edit and delete VM backup policies.

import { type VmBackupPolicy, vmBackupPolicyKind } from '@quorate/core/api/vm-backup-policies';
import { CalendarClock, Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../../components/confirm-dialog';
import { FormCheckbox, FormSelect, FormText } from '../../../components/form/fields';
import { FormDialog } from '../../../components/form/form-dialog';
import { NameField } from '../../../components/form/name-field';
import { useApiForm } from '../../../components/form/use-api-form';
import { useVmChoice, VmChoiceFields } from '../../../components/form/vm-choice';
import { checkVmChoice } from '../../../components/form/vm-choice-draft';
import { useToFullName } from '../../../components/project-components';
import { useApi } from '../../../lib/api-context';
import { useAllowedPools, useComputeMutation, useVmBackupPolicies } from '../../../lib/compute-queries';
import { describeCron } from '../../../lib/describe-timing';
import { toEditInput, withFullName } from '../../../lib/resources';
import { listDestinations } from './backup-destinations';
import { toPolicyDraft, toPolicyInput } from './backup-policy-draft';
import { hasTime, SCHEDULE_PRESETS } from './schedule-presets';

const CODE_FIELD = { mono: true, autoCapitalize: 'none', autoComplete: 'off', spellCheck: false } as const;
const RETENTION_TIERS = [
  ['newest', 'Last'],
  ['hourly', 'Hourly'],
  ['daily', 'Daily'],
  ['weekly', 'Weekly'],
  ['monthly', 'Monthly'],
] as const;

type Props<Policy> = { readonly policy: Policy; readonly onClose: () => void };

/** A dialog that edits a policy, or creates a policy if `policy` is null. */
export const BackupPolicyDialog = ({ policy, onClose }: Props<VmBackupPolicy | null>) => {
  const api = useApi();
  const destinations = listDestinations(useAllowedPools(), policy?.spec.destination);
  const { form, control, values, toEdit } = useApiForm({
    schema: vmBackupPolicyKind.createSchema,
    defaultValues: toPolicyDraft(policy),
    toInput: toPolicyInput,
    check: (draft) => ({
      ...checkVmChoice(draft),
      time: hasTime(draft.preset) && draft.time === '' ? 'Enter a time.' : null,
    }),
  });
  const qualify = useToFullName();
  const choice = useVmChoice('backup-policy', policy);
  const latest = useVmBackupPolicies().data?.items;
  const save = useComputeMutation({
    run: (input: ReturnType<typeof toPolicyInput>, idempotency) =>
      choice.save(
        {
          name: policy?.metadata.fullName ?? qualify(input.metadata.name),
          selector: input.spec.selector,
          ...idempotency,
        },
        () =>
          policy === null
            ? api.vmBackupPolicies.create.mutate(withFullName(input, qualify), idempotency)
            : api.vmBackupPolicies.update.mutate(toEditInput({ opened: policy, latest }, toEdit(input)), idempotency),
      ),
    onSuccess: onClose,
  });
  const cronHint = describeCron(values.spec.schedule.cron) ?? 'Minute, hour, day, month and weekday.';
  return (
    <FormDialog
      form={form}
      title={policy === null ? 'Create a VM backup policy' : `Edit VM backup policy ${policy.metadata.fullName}`}
      disabledReason={values.vmMode === 'picked' && !choice.vms ? 'The VMs are not loaded yet.' : null}
      verb="Save policy"
      icon={CalendarClock}
      mutation={save}
      errorTitle="Failed to save the policy"
      onSubmit={(input) => save.mutate(input)}
      onClose={onClose}
    >
      {policy === null && <NameField control={control} name="name" />}
      <VmChoiceFields {...choice} />
      <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-3">
        <FormSelect control={control} name="preset" label="Schedule" options={SCHEDULE_PRESETS} />
        {hasTime(values.preset) && <FormText control={control} name="time" label="Time" type="time" required />}
        {values.preset === 'custom' && (
          <FormText
            control={control}
            name="spec.schedule.cron"
            {...CODE_FIELD}
            label="Cron expression"
            hint={cronHint}
          />
        )}
        <FormText control={control} name="spec.schedule.zone" {...CODE_FIELD} label="Time zone" />
      </div>
      <FormSelect
        control={control}
        name="spec.destination"
        label="Destination"
        options={destinations}
        hint="Automatic uses the object store if there is one, and otherwise another host."
      />
      <fieldset className="flex flex-col gap-1">
        <legend className="font-medium">Backups to keep for each VM</legend>
        <p className="text-xs text-soft">
          The policy deletes its other scheduled backups. Run now creates manual backups, which follow the retention of
          cluster backups.
        </p>
        <div className="grid grid-cols-3 items-start gap-3 sm:grid-cols-5">
          {RETENTION_TIERS.map(([tier, label]) => (
            <FormText key={tier} control={control} name={`spec.retention.${tier}`} label={label} inputMode="numeric" />
          ))}
        </div>
      </fieldset>
      <FormCheckbox control={control} name="spec.verify">
        Verify each backup with a boot test
      </FormCheckbox>
    </FormDialog>
  );
};

export const DeleteBackupPolicyDialog = ({ policy, onClose }: Props<VmBackupPolicy>) => {
  const name = policy.metadata.fullName;
  return (
    <ConfirmDialog
      title={`Delete VM backup policy ${name}?`}
      verb="Delete policy"
      icon={Trash2}
      rule="developer"
      request={(api) => api.vmBackupPolicies.delete.mutate}
      input={{ name }}
      refresh="compute"
      errorTitle="Failed to delete the policy"
      onClose={onClose}
    >
      <p>The policy will no longer back up its VMs. Existing backups are kept until you delete them.</p>
    </ConfirmDialog>
  );
};
