import { UpdateVmInputSchema, type Vm } from '@quorate/core/api/vms';
import { getBlockedReason } from '@quorate/core/descriptions/blocked-operations';
import { PASSTHROUGH_LIMITS } from '@quorate/core/placement/device-assignment';
import { Plus, Unplug } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormCheckbox, FormSelect } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useDevices } from '../../lib/compute-queries';
import { toNameOption, toUpdateInput } from '../../lib/resources';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { useVmPlan } from './vm-plan';

type Props = { readonly vm: Vm; readonly onClose: () => void };
type Option = { readonly value: string; readonly label: string };

/** The request replaces the whole list, so it fails if the VM has changed since it was read. */
const toRequest = (vm: Vm, devices: NonNullable<Vm['spec']['devices']>) => toUpdateInput(vm, { spec: { devices } });

/** Lists the devices of a VM, and adds and removes them. It is hidden while the VM's project has no grant. */
export const VmDevicesPanel = ({ vm }: { readonly vm: Vm }) => {
  const granted = (useDevices().data?.items ?? []).filter(({ spec }) => spec.projects.includes(vm.metadata.project));
  const editReason = usePageContext().disabledReasonFor('developer') ?? getBlockedReason(vm, 'edit');
  const [dialog, setDialog] = useState<ReactNode>(null);
  const rows = (vm.spec.devices ?? []).map((device, slot) => ({ ...device, slot }));
  if (granted.length + rows.length === 0) return null;
  const props = { vm, onClose: () => setDialog(null) };
  const { node } = vm.status;
  const options = granted.filter(({ spec }) => spec.mappings.some((entry) => entry.node === node)).map(toNameOption);
  const nodeReason = options.length === 0 ? `Host ${node} has no device for this project.` : null;
  const addButton = (
    <Button
      size="small"
      icon={Plus}
      disabledReason={editReason ?? nodeReason}
      onClick={() => setDialog(<AddDeviceDialog {...props} options={options} />)}
    >
      Add device
    </Button>
  );
  return (
    <Panel title="PCI and USB devices" actions={addButton} flush>
      {rows.length > 0 && (
        <DataTable
          label="PCI and USB devices"
          rows={rows}
          getRowId={({ slot }) => String(slot)}
          columns={[
            { header: 'Device', cell: ({ name }) => name },
            { header: 'Boot', cell: ({ boot }) => (boot ? 'Before the boot order' : 'No') },
          ]}
          actions={({ name, slot }) => (
            <Button
              size="small"
              aria-label={`Remove device ${name}`}
              disabledReason={editReason}
              onClick={() => setDialog(<RemoveDeviceDialog {...props} slot={slot} />)}
            >
              Remove…
            </Button>
          )}
        />
      )}
      <p className="p-4 text-soft">{rows.length > 0 ? PASSTHROUGH_LIMITS : 'The VM has no devices of its host.'}</p>
      {dialog}
    </Panel>
  );
};

const AddDeviceDialog = ({ vm, options, onClose }: Props & { readonly options: readonly Option[] }) => {
  const api = useApi();
  const withDevice = (name: string, boot: boolean) => [...(vm.spec.devices ?? []), { name, boot }];
  const { form, control, values } = useApiForm({
    schema: UpdateVmInputSchema,
    defaultValues: { device: options[0]?.value ?? '', boot: false },
    toInput: ({ device, boot }) => toRequest(vm, withDevice(device, boot)),
    fields: { devices: 'device' },
  });
  const plan = useVmPlan(vm, { type: 'set-devices', devices: withDevice(values.device, values.boot) });
  const add = useComputeMutation({
    run: api.vms.update.mutate,
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Add a device to ${vm.metadata.fullName}`}
      description={`The VM gets the device at its next start. ${PASSTHROUGH_LIMITS}`}
      verb="Add"
      icon={Plus}
      disabledReason={plan.disabledReason}
      mutation={add}
      errorTitle="Failed to add the device"
      onSubmit={(input) => add.mutate(input)}
      onClose={onClose}
    >
      <FormSelect control={control} name="device" label="Device" options={options} />
      <FormCheckbox control={control} name="boot">
        Boot from this device
      </FormCheckbox>
      {plan.content}
    </FormDialog>
  );
};

const RemoveDeviceDialog = ({ vm, slot, onClose }: Props & { readonly slot: number }) => {
  const { devices = [] } = vm.spec;
  const remaining = devices.toSpliced(slot, 1);
  const plan = useVmPlan(vm, { type: 'set-devices', devices: remaining });
  return (
    <ConfirmDialog
      title={`Remove device ${devices[slot]?.name} from ${vm.metadata.fullName}?`}
      verb="Remove"
      icon={Unplug}
      disabledReason={plan.disabledReason}
      request={(api) => api.vms.update.mutate}
      input={toRequest(vm, remaining)}
      refresh="compute"
      errorTitle="Failed to remove the device"
      onClose={onClose}
    >
      <p>Another VM can then get the hardware, with all data that is stored on it.</p>
      {plan.content}
    </ConfirmDialog>
  );
};
