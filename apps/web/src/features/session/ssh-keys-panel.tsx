import { CreateSshKeyInputSchema } from '@quorate/core/api/cloud-init';
import { Plus } from 'lucide-react';
import { useState } from 'react';
import { ComputeFailure } from '../../components/compute-components';
import { FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { Help } from '../../components/help';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { YamlButton } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useSavedSshKeys } from '../../lib/compute-queries';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';

/** Lists, adds and deletes the SSH public keys that the current user has saved for new VMs. */
export const SshKeysPanel = () => {
  const api = useApi();
  const query = useSavedSshKeys();
  const keys = query.data?.keys ?? [];
  const disabledReason = usePageContext().disabledReasonFor('developer');
  const [isAdding, setIsAdding] = useState(false);
  const remove = useComputeMutation({
    run: (name: string, idempotency) => api.sshKeys.delete.mutate({ name }, idempotency),
  });
  const addButton = (
    <Button size="small" disabledReason={disabledReason} onClick={() => setIsAdding(true)}>
      Add SSH key…
    </Button>
  );
  return (
    <Panel
      title="SSH keys"
      note={
        <Help
          topic="SSH keys"
          text="Your new VMs get these keys unless you specify other keys. Deleting a key does not change existing VMs."
        />
      }
      actions={addButton}
      flush
    >
      <div className="p-4 empty:hidden">
        <ComputeFailure failure={remove.failure} errorTitle="Failed to delete the SSH key" />
      </div>
      <ListState
        query={query}
        subject="The SSH keys"
        isEmpty={keys.length === 0}
        empty={<p className="-mt-4 text-faint">You have no saved SSH keys.</p>}
      >
        <ul aria-label="Your SSH keys">
          {keys.map(({ name, fingerprint }) => (
            <li key={name} className="flex flex-wrap items-center gap-2 border-t border-line px-4 py-2.5">
              <div className="min-w-0 grow basis-48 wrap-anywhere">
                <p className="font-medium">{name}</p>
                <p className="font-mono text-xs text-soft">{fingerprint}</p>
              </div>
              <YamlButton kind="SSHKey" name={name} />
              <Button
                size="small"
                variant="quiet-danger"
                disabledReason={disabledReason}
                busy={remove.isPending && remove.variables === name}
                aria-label={`Delete SSH key ${name}`}
                onClick={() => remove.mutate(name)}
              >
                Delete
              </Button>
            </li>
          ))}
        </ul>
      </ListState>
      {isAdding && <AddSshKeyDialog onClose={() => setIsAdding(false)} />}
    </Panel>
  );
};

const AddSshKeyDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const api = useApi();
  const saved = useSavedSshKeys().data?.keys ?? [];
  const { form, control, values } = useApiForm({
    schema: CreateSshKeyInputSchema,
    defaultValues: { name: '', publicKey: '' },
    check: ({ name }) => ({
      name: saved.some((key) => key.name === name) ? `SSH key ${name} already exists. Choose a different name.` : null,
    }),
    toInput: (draft) => draft,
  });
  const add = useComputeMutation({
    run: (input: typeof values, idempotency) => api.sshKeys.create.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title="Add SSH key"
      verb="Save key"
      icon={Plus}
      mutation={add}
      errorTitle="Failed to save the SSH key"
      onSubmit={(input) => add.mutate(input)}
      onClose={onClose}
    >
      <NameField control={control} name="name" />
      <FormTextArea
        control={control}
        name="publicKey"
        label="Public key"
        rows={3}
        hint="Paste the content of a file such as ~/.ssh/id_ed25519.pub."
      />
    </FormDialog>
  );
};
