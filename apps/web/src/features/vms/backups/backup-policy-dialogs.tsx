'use client';

// The dialogs that create, edit and delete VM backup policies.

import { type VmBackupPolicy, vmBackupPolicyKind } from '@quorate/core/api/vm-backup-policies';
import { LabelSelectorSchema } from '@quorate/core/resources/label-selector';
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { CalendarClock, Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../../components/confirm-dialog';
import { FormCheckbox, FormSelect, FormText } from '../../../components/form/fields';
import { FormDialog, NameField } from '../../../components/form/form-dialog';
import { useApiForm } from '../../../components/form/use-api-form';
import { useToFullName } from '../../../components/project-components';
import { useApi, useTRPC } from '../../../lib/api-context';
import { useAllowedPools, useComputeMutation } from '../../../lib/compute-queries';
import { describeCron } from '../../../lib/describe-timing';
import { useProjectOptions } from '../../../lib/project-context';
import { toUpdateInput, withFullName } from '../../../lib/resources';
import { listPolicyDestinations, toPolicyDraft, toPolicyInput } from './backup-policy-draft';

const CODE_FIELD = { mono: true, autoCapitalize: 'none', autoComplete: 'off', spellCheck: false } as const;
const RETENTION_TIERS = [
  ['newest', 'Last'],
  ['hourly', 'Hourly'],
  ['daily', 'Daily'],
  ['weekly', 'Weekly'],
  ['monthly', 'Monthly'],
] as const;
const MAX_PREVIEWED_VMS = 12;

type Props<Policy> = { readonly policy: Policy; readonly onClose: () => void };

/** A dialog that edits a policy, or creates a policy if `policy` is null. */
export const BackupPolicyDialog = ({ policy, onClose }: Props<VmBackupPolicy | null>) => {
  const api = useApi();
  const destinations = listPolicyDestinations(useAllowedPools(), policy?.spec.destination);
  const { form, control, values } = useApiForm({
    schema: vmBackupPolicyKind.createSchema,
    defaultValues: toPolicyDraft(policy),
    toInput: toPolicyInput,
  });
  const qualify = useToFullName();
  const save = useComputeMutation({
    run: (input: ReturnType<typeof toPolicyInput>, idempotency) =>
      policy === null
        ? api.vmBackupPolicies.create.mutate(withFullName(input, qualify), idempotency)
        : api.vmBackupPolicies.update.mutate(toUpdateInput(policy, input), idempotency),
    onSuccess: onClose,
  });
  const cronHint = describeCron(values.spec.schedule.cron) ?? 'Minute, hour, day, month and weekday.';
  return (
    <FormDialog
      form={form}
      title={policy === null ? 'Create a VM backup policy' : `Edit VM backup policy ${policy.metadata.fullName}`}
      description="Quorate checks the destination before it saves the policy."
      verb="Save policy"
      icon={CalendarClock}
      mutation={save}
      errorTitle="Failed to save the policy"
      onSubmit={(input) => save.mutate(input)}
      onClose={onClose}
    >
      {policy === null && <NameField control={control} name="name" />}
      <FormText
        control={control}
        name="spec.selector"
        {...CODE_FIELD}
        label="Label selector"
        hint="For example, env=prod. Leave the field empty to back up all VMs."
      />
      <p role="status" aria-label="Matching VMs" className="rounded-md border border-line bg-raised px-3 py-2">
        <MatchingVms selector={values.spec.selector.trim()} />
      </p>
      <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-2">
        <FormText control={control} name="spec.schedule.cron" {...CODE_FIELD} label="Schedule (cron)" hint={cronHint} />
        <FormText control={control} name="spec.schedule.zone" {...CODE_FIELD} label="Time zone" />
      </div>
      <FormSelect
        control={control}
        name="spec.destination"
        label="Destination"
        options={destinations}
        hint="Automatic uses the object store if one is configured, and otherwise a trusted node. A pool can store backups only on trusted nodes."
      />
      <fieldset className="flex flex-col gap-1">
        <legend className="font-medium">Backups to keep for each VM</legend>
        <p className="text-xs text-soft">
          Each scheduled run deletes the policy's other backups. Manual backups are not affected.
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

const MatchingVms = ({ selector }: { readonly selector: string }) => {
  const isValid = LabelSelectorSchema.safeParse(selector).success;
  const options = { ...useProjectOptions(), enabled: isValid, placeholderData: keepPreviousData };
  const { data, isError } = useQuery(
    useTRPC().vmBackupPolicies.coverage.queryOptions({ selector, limit: MAX_PREVIEWED_VMS }, options),
  );
  if (!isValid) return 'The selector is incomplete or invalid.';
  if (isError) return 'Failed to load the matching VMs.';
  if (data === undefined) return 'Loading the matching VMs…';
  const count = data.counts.vms;
  if (count === 0) return 'No VM matches yet. The policy will include VMs that match later.';
  const names = data.vms.map(({ name }) => name).join(', ');
  const rest = count > data.vms.length ? ` and ${count - data.vms.length} more` : '';
  return `${count === 1 ? '1 VM matches' : `${count} VMs match`}: ${names}${rest}`;
};

export const DeleteBackupPolicyDialog = ({ policy, onClose }: Props<VmBackupPolicy>) => {
  const name = policy.metadata.fullName;
  return (
    <ConfirmDialog
      title={`Delete VM backup policy ${name}?`}
      name={name}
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
