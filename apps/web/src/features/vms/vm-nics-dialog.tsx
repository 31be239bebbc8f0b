import { UpdateVmInputSchema, type Vm } from '@quorate/core/api/vms';
import { getBlockedReason } from '@quorate/core/descriptions/blocked-operations';
import { Pencil, Save } from 'lucide-react';
import { useState } from 'react';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { toPatchInput, toUpdateInput } from '../../lib/resources';
import { Button } from '../../ui/button';
import { toNicDrafts, toNicRequests, validateNics } from './vm-draft';
import { NicFields } from './vm-fields';

export const EditNicsButton = ({ vm }: { readonly vm: Vm }) => {
  const disabledReason = usePageContext().disabledReasonFor('developer') ?? getBlockedReason(vm, 'edit');
  const [isOpen, setIsOpen] = useState(false);
  return (
    <>
      <Button size="small" icon={Pencil} disabledReason={disabledReason} onClick={() => setIsOpen(true)}>
        Edit NICs…
      </Button>
      {isOpen && <NicsDialog vm={vm} onClose={() => setIsOpen(false)} />}
    </>
  );
};

const NicsDialog = ({ vm, onClose }: { readonly vm: Vm; readonly onClose: () => void }) => {
  const api = useApi();
  const [opened] = useState(vm);
  const { form, values, toEdit } = useApiForm({
    schema: UpdateVmInputSchema,
    defaultValues: { nics: toNicDrafts(vm) },
    toInput: ({ nics }) => toUpdateInput(vm, { spec: { nics: toNicRequests(nics) } }),
  });
  const edit = useComputeMutation({
    run: api.vms.update.mutate,
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Edit the NICs of ${vm.metadata.fullName}`}
      description="Port forwards and filters apply immediately."
      verb="Save"
      icon={Save}
      disabledReason={form.formState.isDirty ? validateNics(values.nics) : 'There are no changes to save.'}
      mutation={edit}
      errorTitle="Failed to update the VM"
      onSubmit={(input) => edit.mutate(toPatchInput({ opened, latest: [vm] }, toEdit(input)))}
      onClose={onClose}
    >
      <NicFields />
    </FormDialog>
  );
};
