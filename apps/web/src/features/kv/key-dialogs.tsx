'use client';

import type { KvEntry, PutKvInput } from '@quorate/core/api/kv';
import { PutKvInputSchema } from '@quorate/core/api/kv';
import { Trash2 } from 'lucide-react';
import { useId } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { FormText, FormTextArea } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { useFrame } from '../../components/frame';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { useReadKeysAgain } from './kv-queries';

type Closing = { readonly onClose: () => void };

/** Makes a key or changes one, never over what somebody else has written since it was shown. */
export const KeyDialog = ({ edited, onClose }: Closing & { readonly edited: KvEntry | null }) => {
  const api = useApi();
  const formId = useId();
  const { form, control } = useApiForm({
    schema: PutKvInputSchema,
    defaultValues: { key: edited?.key ?? '', value: edited?.value ?? '' },
    toInput: ({ key, value }) => ({ key: key.trim(), value, ifVersion: edited?.version ?? 0 }),
  });
  const put = useChange({
    run: (input: PutKvInput, once) => api.kv.put.mutate(input, once),
    onSuccess: onClose,
    onSettled: useReadKeysAgain(),
  });
  const refusal = useFrame().refusalFor('operator');
  return (
    <Dialog
      open
      onClose={onClose}
      title={edited?.key ?? 'Create key'}
      description={
        edited === null
          ? 'Clients that watch this key are notified immediately.'
          : `Version ${edited.version}, last modified by ${edited.updatedBy}.`
      }
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button look="primary" type="submit" form={formId} disabledReason={refusal} busy={put.isPending}>
            Save
          </Button>
        </>
      }
    >
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-3"
        isBlocked={refusal !== null || put.isPending}
        onSubmit={(input) => put.mutate(input)}
      >
        {edited === null && (
          <FormText
            control={control}
            name="key"
            label="Key"
            mono
            required
            autoComplete="off"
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
      </Form>
      {put.failure && <FailureNotice failure={put.failure} what="Failed to save the key" />}
    </Dialog>
  );
};

export const DeleteKeyDialog = ({ entry: { key, version }, onClose }: Closing & { readonly entry: KvEntry }) => {
  const api = useApi();
  const remove = useChange({
    run: (_input: undefined, once) => api.kv.delete.mutate({ key, ifVersion: version }, once),
    onSuccess: onClose,
    onSettled: useReadKeysAgain(),
  });
  return (
    <ConfirmDialog
      title={`Delete ${key}?`}
      name={key}
      verb="Delete key"
      icon={Trash2}
      refusal={useFrame().refusalFor('operator')}
      busy={remove.isPending}
      failure={remove.failure}
      what="Failed to delete the key"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>The key and its value will be deleted. Clients that watch this key are notified immediately.</p>
    </ConfirmDialog>
  );
};
