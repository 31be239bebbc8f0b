'use client';

import type { SetMetadataInput } from '@quorate/core/api/resources';
import { type Vm, vmKind } from '@quorate/core/api/vms';
import { Pencil, Save } from 'lucide-react';
import { useState } from 'react';
import { FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toLabelChanges, toLabelText, validateLabelText } from '../../components/form/label-draft';
import { useApiForm } from '../../components/form/use-api-form';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { VmLabels } from './vm-labels';

/** Shows a VM's labels and description. An operator can edit both, even while a job is operating on the VM. */
export const VmMetadataPanel = ({ vm }: { readonly vm: Vm }) => {
  const disabledReason = usePageContext().disabledReasonFor('developer');
  // The dialog compares its values with the VM as it was when the dialog opened.
  const [editedVm, setEditedVm] = useState<Vm | null>(null);
  const editButton = (
    <Button size="small" icon={Pencil} disabledReason={disabledReason} onClick={() => setEditedVm(vm)}>
      Edit labels…
    </Button>
  );
  return (
    <Panel title="Labels and description" actions={editButton}>
      <dl className="flex flex-col gap-4">
        <Fact name="Labels">
          {Object.keys(vm.metadata.labels).length === 0 ? 'None' : <VmLabels labels={vm.metadata.labels} />}
        </Fact>
        <Fact name="Description">
          <span className="whitespace-pre-wrap wrap-anywhere">{vm.metadata.description || 'None'}</span>
        </Fact>
      </dl>
      {editedVm && <MetadataDialog vm={editedVm} onClose={() => setEditedVm(null)} />}
    </Panel>
  );
};

const MetadataDialog = ({ vm, onClose }: { readonly vm: Vm; readonly onClose: () => void }) => {
  const api = useApi();
  const { form, control } = useApiForm({
    schema: vmKind.setMetadataSchema,
    defaultValues: { labels: toLabelText(vm.metadata.labels), description: vm.metadata.description },
    check: ({ labels }) => ({ labels: validateLabelText(labels) }),
    toInput: ({ labels, description }) => ({
      name: vm.metadata.fullName,
      labels: toLabelChanges(vm.metadata.labels, labels),
      ...(description === vm.metadata.description ? {} : { description }),
    }),
  });
  const update = useComputeMutation({
    run: (input: SetMetadataInput, idempotency) => api.vms.setMetadata.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Edit the labels and description of ${vm.metadata.fullName}`}
      verb="Save"
      icon={Save}
      mutation={update}
      errorTitle="Failed to update the VM"
      onSubmit={(input) => update.mutate(input)}
      onClose={onClose}
    >
      <FormTextArea
        control={control}
        name="labels"
        label="Labels"
        rows={6}
        placeholder="app=web"
        hint="Enter one key=value pair per line. To remove a label, delete its line."
      />
      <FormTextArea control={control} name="description" label="Description" rows={3} />
    </FormDialog>
  );
};
