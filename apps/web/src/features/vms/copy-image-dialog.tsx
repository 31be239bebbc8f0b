import { CopyImageInputSchema, type ImageTask } from '@quorate/core/api/images';
import { acceptsNewVms } from '@quorate/core/nodes/node';
import { Copy } from 'lucide-react';
import { FormSelect } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useNodes } from '../../lib/compute-queries';
import { findResource } from '../../lib/resources';

type CopyImageDialogProps = {
  readonly name: string;
  readonly onStarted: (task: ImageTask) => void;
  readonly onClose: () => void;
};

const DEFAULT_POOL = 'local';

const toOption = (value: string) => ({ value, label: value });

/** Starts a job that copies an image to a storage pool of a node. */
export const CopyImageDialog = ({ name, onStarted, onClose }: CopyImageDialogProps) => {
  const api = useApi();
  const nodes = (useNodes().data?.items ?? []).filter(acceptsNewVms);
  const { form, control, values } = useApiForm({
    schema: CopyImageInputSchema,
    defaultValues: { node: '', pool: DEFAULT_POOL },
    check: ({ node }) => ({ node: node === '' ? 'Choose a host.' : null }),
    toInput: ({ node, pool }) => ({ name, node, pool }),
  });
  const copy = useComputeMutation({
    run: api.images.copy.mutate,
    onSuccess: onStarted,
  });
  const pools = new Set([DEFAULT_POOL, ...(findResource(nodes, values.node)?.status.pools ?? [])]);
  return (
    <FormDialog
      form={form}
      title={`Copy image ${name} to a host`}
      description="A second copy protects the image against the loss of a host, and the first VM on that host starts sooner."
      verb="Copy image"
      icon={Copy}
      rule="operator"
      mutation={copy}
      errorTitle="Failed to copy the image"
      onSubmit={(input) => copy.mutate(input, { onSuccess: onClose })}
      onClose={onClose}
    >
      <FormSelect
        control={control}
        name="node"
        label="Host"
        options={[{ value: '', label: 'Choose a host' }, ...nodes.map(({ metadata }) => toOption(metadata.name))]}
        onValue={() => form.setValue('pool', DEFAULT_POOL)}
      />
      <FormSelect control={control} name="pool" label="Storage pool" options={[...pools].map(toOption)} />
    </FormDialog>
  );
};
