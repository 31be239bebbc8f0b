// The dialogs that create, edit and delete keys in the key-value store.

import type { KvEntry } from '@quorate/core/api/kv';
import { PutKvInputSchema } from '@quorate/core/api/kv';
import { Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { useRefreshKeys } from './kv-queries';

type CloseProps = { readonly onClose: () => void };

/**
 * Creates a key, or edits the key `existing`. The write is conditional on the displayed version, so it never overwrites
 * a concurrent change.
 */
export const KeyDialog = ({ existing, onClose }: CloseProps & { readonly existing: KvEntry | null }) => {
  const api = useApi();
  const { form, control } = useApiForm({
    schema: PutKvInputSchema,
    defaultValues: { key: existing?.key ?? '', value: existing?.value ?? '' },
    toInput: ({ key, value }) => ({ key: key.trim(), value, ifVersion: existing?.version ?? 0 }),
  });
  const put = useApiMutation({
    run: api.kv.put.mutate,
    onSuccess: onClose,
    onSettled: useRefreshKeys(),
  });
  return (
    <FormDialog
      form={form}
      title={existing?.key ?? 'Create key'}
      description={
        existing === null
          ? 'Clients that watch this key are notified immediately.'
          : `Version ${existing.version}, last modified by ${existing.updatedBy}.`
      }
      verb="Save"
      rule="operator"
      mutation={put}
      errorTitle="Failed to save the key"
      onSubmit={(input) => put.mutate(input)}
      onClose={onClose}
    >
      {existing === null && (
        <NameField
          control={control}
          name="key"
          label="Key"
          hint="A slash-separated path, for example db/main/primary."
        />
      )}
      <FormTextArea
        control={control}
        name="value"
        label="Value"
        rows={8}
        hint="Do not store secrets here. Any user with the viewer role can read values."
      />
    </FormDialog>
  );
};

/** Confirms the deletion of a key. The deletion fails if the key has changed since it was displayed. */
export const DeleteKeyDialog = ({ entry: { key, version }, onClose }: CloseProps & { readonly entry: KvEntry }) => {
  return (
    <ConfirmDialog
      title={`Delete ${key}?`}
      name={key}
      verb="Delete key"
      icon={Trash2}
      rule="operator"
      request={(api) => api.kv.delete.mutate}
      input={{ key, ifVersion: version }}
      refresh={(trpc) => [trpc.kv.pathFilter()]}
      errorTitle="Failed to delete the key"
      onClose={onClose}
    >
      <p>The key and its value will be deleted. Clients that watch this key are notified immediately.</p>
    </ConfirmDialog>
  );
};
