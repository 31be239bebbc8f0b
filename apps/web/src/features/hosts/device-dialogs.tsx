// The dialogs that name a host's PCI or USB hardware, and that change a named device.

import { type Device, deviceKind } from '@quorate/core/api/devices';
import type { HostDevice } from '@quorate/core/hosts/devices';
import { formatSelector } from '@quorate/core/vms/passthrough';
import { Save, Tag } from 'lucide-react';
import type { Control, FieldValues, Path } from 'react-hook-form';
import * as z from 'zod';
import { FormCheckboxList, FormSelect } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useDevices } from '../../lib/compute-queries';
import { useProjects } from '../../lib/project-context';
import { findResource, toEditInput, toNameOption, toUpdateInput } from '../../lib/resources';

type Closable = { readonly onClose: () => void };
type CreateInput = z.input<typeof deviceKind.createSchema>;
type UpdateInput = z.input<typeof deviceKind.updateSchema>;

const ProjectsField = <Values extends FieldValues, Input>({
  control,
  granted = [],
}: {
  readonly control: Control<Values, unknown, Input>;
  readonly granted?: readonly string[];
}) => {
  const names = new Set([...(useProjects().data?.items ?? []).map(({ metadata }) => metadata.name), ...granted]);
  return (
    <fieldset className="flex flex-col gap-2">
      <legend className="mb-1 text-sm font-medium">Projects that may use the device</legend>
      <FormCheckboxList
        control={control}
        name={'projects' as Path<Values>}
        options={[...names].map((name) => ({ value: name, label: name }))}
      />
    </fieldset>
  );
};

const toUpdate = (device: Device, changes: Partial<Device['spec']>): UpdateInput =>
  toUpdateInput(device, { spec: { ...device.spec, ...changes } });

/** Returns the ways to select this hardware, with the recommended one first. */
const listSelections = ({ type, address, id, serial }: HostDevice, all: readonly HostDevice[]) => {
  const exact = { label: type === 'pci' ? `Only ${address}` : `Only at port ${address}`, selector: { id, address } };
  if (type === 'usb') return [{ label: 'At any port', selector: { id, serial } }, exact];
  const slot = address.slice(0, -'.0'.length);
  const [first, ...others] = all.filter((other) => other.type === 'pci' && other.address.startsWith(`${slot}.`));
  if (first === undefined || others.length === 0) return [exact];
  const whole = { label: `All functions of ${slot}`, selector: { id: first.id, address: slot } };
  return others.every(({ iommuGroup }) => iommuGroup === first.iommuGroup) ? [whole, exact] : [exact, whole];
};

type NameProps = Closable & {
  readonly host: string;
  readonly hardware: HostDevice;
  readonly all: readonly HostDevice[];
};

/** Creates a device for a host's hardware, or adds the hardware to an existing device. */
export const NameDeviceDialog = ({ host, hardware, all, onClose }: NameProps) => {
  const api = useApi();
  const devices = (useDevices().data?.items ?? []).filter(({ spec }) => spec.type === hardware.type);
  const selections = listSelections(hardware, all);
  const { form, control, values } = useApiForm({
    schema: z.object({ existing: z.string(), name: deviceKind.namedSchema.shape.name }).loose(),
    defaultValues: { existing: '', name: '', selection: '0', projects: [] as string[] },
    toInput: (draft) => ({ ...draft, name: draft.existing || draft.name }),
  });
  const save = useComputeMutation({
    run: (input: CreateInput | UpdateInput, idempotency) =>
      'name' in input ? api.devices.update.mutate(input, idempotency) : api.devices.create.mutate(input, idempotency),
    onSuccess: onClose,
  });
  const submit = ({ existing, name, selection, projects }: typeof values): void => {
    const mapping = { node: host, id: hardware.id, ...selections[Number(selection)]?.selector };
    const device = findResource(devices, existing);
    if (device) save.mutate(toUpdate(device, { mappings: [...device.spec.mappings, mapping] }));
    else save.mutate({ metadata: { name }, spec: { type: hardware.type, mappings: [mapping], projects } });
  };
  return (
    <FormDialog
      form={form}
      title={`Name ${hardware.address} of ${host}`}
      description={`VMs request ${hardware.description} by this name. A guest gets full control of the hardware, including its data and firmware.`}
      verb="Save"
      icon={Tag}
      rule="admin"
      mutation={save}
      errorTitle="Failed to name the device"
      onSubmit={submit}
      onClose={onClose}
    >
      <FormSelect
        control={control}
        name="selection"
        label="Hardware"
        options={selections.map(({ label }, index) => ({ value: String(index), label }))}
      />
      {devices.length > 0 && (
        <FormSelect
          control={control}
          name="existing"
          label="Add to"
          hint="Use one name only for interchangeable hardware."
          options={[{ value: '', label: 'A new device' }, ...devices.map(toNameOption)]}
        />
      )}
      {values.existing === '' && (
        <>
          <NameField control={control} name="name" />
          <ProjectsField control={control} />
        </>
      )}
    </FormDialog>
  );
};

/** Changes the grants of a device, and removes mappings. */
export const EditDeviceDialog = ({ device, onClose }: Closable & { readonly device: Device }) => {
  const api = useApi();
  const { metadata, spec } = device;
  const options = spec.mappings.map((mapping, index) => ({
    value: String(index),
    label: `${mapping.node}: ${formatSelector(mapping)}`,
  }));
  const latest = useDevices().data?.items;
  const { form, control, toEdit } = useApiForm({
    schema: deviceKind.updateSchema,
    defaultValues: { projects: spec.projects, kept: options.map(({ value }) => value) },
    toInput: ({ projects, kept }) =>
      toUpdate(device, { projects, mappings: spec.mappings.filter((_, index) => kept.includes(String(index))) }),
  });
  const save = useComputeMutation({
    run: (input: UpdateInput, idempotency) => api.devices.update.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Edit device ${metadata.name}`}
      description="You cannot remove a grant or hardware that a VM uses. To add hardware, open the Devices tab of its host."
      verb="Save"
      icon={Save}
      rule="admin"
      mutation={save}
      errorTitle="Failed to change the device"
      onSubmit={(input) => save.mutate(toEditInput({ opened: device, latest }, toEdit(input)))}
      onClose={onClose}
    >
      <ProjectsField control={control} granted={spec.projects} />
      <fieldset className="flex flex-col gap-2">
        <legend className="mb-1 text-sm font-medium">Hardware</legend>
        <FormCheckboxList control={control} name="kept" options={options} />
      </fieldset>
    </FormDialog>
  );
};
