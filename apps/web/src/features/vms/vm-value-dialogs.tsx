// The dialogs that change one value, or a few related values, from where a VM's page shows them.

import { type UpdateVmInput, UpdateVmInputSchema, type Vm } from '@quorate/core/api/vms';
import { isOff } from '@quorate/core/descriptions/blocked-operations';
import { toFullName } from '@quorate/core/resources/names';
import { toBytes, toSize } from '@quorate/core/resources/size';
import { MIB } from '@quorate/core/units';
import { Plus, Save, ShieldCheck, ShieldOff } from 'lucide-react';
import { useState } from 'react';
import type * as z from 'zod';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormSelect, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { pickDirty, toNumber, toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { LabelsDialog } from '../../components/labels-dialog';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useNetworks, usePools } from '../../lib/compute-queries';
import { findResource, getFullName } from '../../lib/resources';
import { describeFencing } from './describe-vm';
import { MEMORY_MESSAGE, toSettingDrafts, toSettingRequests } from './vm-draft';
import { CpuWarning, SizeFields } from './vm-fields';
import { useVmPlan } from './vm-plan';
import { SettingFields } from './vm-setting-fields';

type Props = { readonly vm: Vm; readonly onClose: () => void };

/** Returns the props of a `FormDialog` that saves only `changes`, because others may have changed the other values. */
const useSaveProps = ({ vm, onClose }: Props, changes: UpdateVmInput['spec']) => {
  const api = useApi();
  const [id] = useState(vm.metadata.id);
  const mutation = useComputeMutation({
    run: (spec: typeof changes, idempotency) =>
      api.vms.update.mutate({ name: vm.metadata.fullName, metadata: { id }, spec }, idempotency),
    onSuccess: onClose,
  });
  return {
    verb: 'Save',
    icon: Save,
    disabledReason: Object.keys(changes).length === 0 ? 'There are no changes to save.' : null,
    mutation,
    errorTitle: 'Failed to update the VM',
    onSubmit: () => mutation.mutate(changes),
    onClose,
  };
};

const SIZE_FIELDS = { memory: 'memoryMib' } as const;
const toSizeSpec = ({ cpus, memoryMib }: Readonly<Record<'cpus' | 'memoryMib', string>>) => ({
  cpus: toNumber(cpus),
  memory: toSize(toNumber(memoryMib) * MIB),
});

export const SizeDialog = ({ focusesMemory = false, ...props }: Props & { readonly focusesMemory?: boolean }) => {
  const [vm] = useState(props.vm);
  const { form, values } = useApiForm({
    schema: UpdateVmInputSchema.shape.spec,
    defaultValues: { cpus: String(vm.spec.cpus), memoryMib: String(toBytes(vm.spec.memory) / MIB) },
    toInput: toSizeSpec,
    fields: SIZE_FIELDS,
    messages: { memoryMib: MEMORY_MESSAGE },
  });
  const save = useSaveProps(props, pickDirty(toSizeSpec(values), form.formState.dirtyFields, SIZE_FIELDS));
  return (
    <FormDialog
      form={form}
      title={`Change the size of ${vm.metadata.fullName}`}
      description={isOff(vm) ? 'The new size applies when the VM starts.' : 'The new size applies at the next reboot.'}
      {...save}
    >
      <div className="grid grid-cols-2 items-start gap-3">
        <SizeFields focusesMemory={focusesMemory} />
      </div>
      <CpuWarning node={vm.status.node} />
    </FormDialog>
  );
};

export const SettingsDialog = (props: Props) => {
  const [vm] = useState(props.vm);
  const { form, values } = useApiForm({
    schema: UpdateVmInputSchema.shape.spec,
    defaultValues: toSettingDrafts(vm.spec),
    toInput: toSettingRequests,
  });
  const save = useSaveProps(props, pickDirty(toSettingRequests(values), form.formState.dirtyFields));
  return (
    <FormDialog
      form={form}
      title={`Change the settings of ${vm.metadata.fullName}`}
      description="Most changes apply at the next reboot."
      {...save}
    >
      <SettingFields />
    </FormDialog>
  );
};

export const VmLabelsDialog = ({ vm, onClose }: Props) => {
  // The dialog compares its values with the VM as it was when the dialog opened.
  const [metadata] = useState(vm.metadata);
  const disabledReason = usePageContext().disabledReasonFor('developer', metadata.project);
  return <LabelsDialog kind="vms" metadata={metadata} disabledReason={disabledReason} onClose={onClose} />;
};

/** Turns high availability on if it is off when the dialog opens, and off otherwise. */
export const HaDialog = ({ vm, onClose }: Props) => {
  const name = vm.metadata.fullName;
  const [ha] = useState(!vm.spec.ha);
  const pool = findResource(usePools().data?.items, vm.status.disks[0]?.pool);
  const plan = useVmPlan(vm, ha ? { type: 'enable-ha' } : null);
  const verb = ha ? 'Enable' : 'Disable';
  return (
    <ConfirmDialog
      title={`${verb} high availability for ${name}?`}
      verb={verb}
      icon={ha ? ShieldCheck : ShieldOff}
      variant={ha ? 'primary' : 'danger'}
      rule="developer"
      disabledReason={plan.disabledReason}
      request={(api) => api.vms.update.mutate}
      input={{ name, spec: { ha } }}
      refresh="compute"
      errorTitle="Failed to update the VM"
      onClose={onClose}
    >
      <p>
        {ha
          ? `If its host fails, the VM is restarted on another host. ${pool?.spec.shared ? describeFencing(pool) : ''}`
          : 'If its host fails, the VM stays down until the host is back.'}
      </p>
      {plan.content}
    </ConfirmDialog>
  );
};

/** Adds a NIC, optionally with a fixed IP address or MAC address. */
export const AddNicDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  const defaultNetwork = toFullName('default', vm.metadata.project);
  const networks = new Set([defaultNetwork, ...(useNetworks().data?.items ?? []).map(getFullName)]);
  const { form, control } = useApiForm({
    schema: UpdateVmInputSchema.shape.addNic.unwrap(),
    defaultValues: { network: defaultNetwork, address: '', mac: '' },
    toInput: ({ network, address, mac }) => ({
      network,
      address: toOptional(address),
      mac: toOptional(mac.toLowerCase()),
    }),
    messages: { address: 'Enter an IPv4 address, such as 10.92.0.50.' },
  });
  const add = useComputeMutation({
    run: (addNic: z.input<typeof UpdateVmInputSchema>['addNic'], idempotency) =>
      api.vms.update.mutate({ name: vm.metadata.fullName, addNic }, idempotency),
    onSuccess: onClose,
  });
  const text = { control, mono: true, autoComplete: 'off', placeholder: 'Automatic' };
  return (
    <FormDialog
      form={form}
      title={`Add a NIC to ${vm.metadata.fullName}`}
      verb="Add NIC"
      icon={Plus}
      mutation={add}
      errorTitle="Failed to add the NIC"
      onSubmit={(nic) => add.mutate(nic)}
      onClose={onClose}
    >
      <FormSelect
        control={control}
        name="network"
        label="Network"
        options={[...networks].map((value) => ({ value, label: value }))}
      />
      <FormText {...text} name="address" label="IP address" />
      <FormText {...text} name="mac" label="MAC address" />
    </FormDialog>
  );
};
