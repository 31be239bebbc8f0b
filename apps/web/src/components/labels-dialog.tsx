import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { AnyResource, SetMetadataInput } from '@quorate/core/api/resources';
import { Save } from 'lucide-react';
import { useApi } from '../lib/api-context';
import { useComputeMutation } from '../lib/compute-queries';
import { FormTextArea } from './form/fields';
import { FormDialog } from './form/form-dialog';
import { toLabelChanges, toLabelText, validateLabelText } from './form/label-draft';
import { useApiForm } from './form/use-api-form';

/** The routers of the kinds whose labels this dialog edits. The other kinds have labels in their own dialogs. */
export type LabeledKind =
  'devices' | 'nodes' | 'pools' | 'projects' | 'networks' | 'images' | 'vms' | 'vmBackupPolicies';

type LabelsDialogProps = {
  readonly kind: LabeledKind;
  /** The metadata as it was when the dialog opened. Only the differences from it are sent. */
  readonly metadata: AnyResource['metadata'];
  /** The reason why the user cannot change this resource now, or null. */
  readonly disabledReason: string | null;
  readonly onClose: () => void;
};

/** Edits the labels and the description of a resource. */
export const LabelsDialog = ({ kind, metadata, disabledReason, onClose }: LabelsDialogProps) => {
  const api = useApi();
  const { form, control } = useApiForm({
    schema: RESOURCE_KINDS[kind].setMetadataSchema,
    defaultValues: { labels: toLabelText(metadata.labels), description: metadata.description },
    check: ({ labels }) => ({ labels: validateLabelText(labels) }),
    toInput: ({ labels, description }) => ({
      name: metadata.fullName,
      labels: toLabelChanges(metadata.labels, labels),
      ...(description === metadata.description ? {} : { description }),
    }),
  });
  const update = useComputeMutation({
    run: (input: SetMetadataInput, idempotency): Promise<unknown> => api[kind].setMetadata.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Edit the labels and description of ${metadata.fullName}`}
      verb="Save"
      icon={Save}
      rule={null}
      disabledReason={disabledReason}
      mutation={update}
      errorTitle={`Failed to update the ${RESOURCE_KINDS[kind].noun}`}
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
