import { imageKind } from '@quorate/core/api/images';
import type { Vm } from '@quorate/core/api/vms';
import { listVmDisks } from '@quorate/core/descriptions/vm-disks';
import { toFullName } from '@quorate/core/resources/names';
import { Disc } from 'lucide-react';
import { FormSelect } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { formatBytes } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { withFullName } from '../../lib/resources';

/** Saves a disk of a stopped VM as an image, and then opens the job, which shows the progress and any error. */
export const SaveImageDialog = ({ vm, onClose }: { readonly vm: Vm; readonly onClose: () => void }) => {
  const api = useApi();
  const { form, control } = useApiForm({
    schema: imageKind.createSchema,
    defaultValues: { name: `${vm.metadata.name}-template`, disk: '0' },
    toInput: ({ name, disk }) => ({ metadata: { name }, spec: { vm: vm.metadata.fullName, disk: Number(disk) } }),
  });
  const save = useComputeMutation({
    run: api.images.create.mutate,
    onSuccess: ({ jobId }) => navigate(pageLink('/jobs', { id: jobId })),
  });
  const disks = listVmDisks(vm)
    .filter(({ isAttached }) => isAttached)
    .map(({ slot, sizeBytes }) => ({
      value: String(slot),
      label: `Disk ${slot} (${formatBytes(sizeBytes)})`,
    }));
  return (
    <FormDialog
      form={form}
      title={`Save ${vm.metadata.fullName} as an image`}
      description="Creates an image from which you can create new VMs. The image contains everything on the disk, including passwords and SSH host keys."
      verb="Save"
      icon={Disc}
      mutation={save}
      errorTitle="Failed to save the VM as an image"
      onSubmit={(input) => save.mutate(withFullName(input, (name) => toFullName(name, vm.metadata.project, 'image')))}
      onClose={onClose}
    >
      <NameField
        control={control}
        name="name"
        label="Name of the image"
        hint="Use lowercase letters, digits, dots, underscores and hyphens."
      />
      {disks.length > 1 && <FormSelect control={control} name="disk" label="Disk" options={disks} />}
    </FormDialog>
  );
};
