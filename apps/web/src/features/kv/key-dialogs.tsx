'use client';

// The dialogs that create, edit and delete keys in the key-value store.

import type { KvEntry, PutKvInput } from '@quorate/core/api/kv';
import { PutKvInputSchema } from '@quorate/core/api/kv';
import { Trash2 } from 'lucide-react';
import { useId } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { FormText, FormTextArea } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { useRefreshKeys } from './kv-queries';

type CloseProps = { readonly onClose: () => void };

/**
 * Creates a key, or edits the key `existing`. The write is conditional on the displayed version, so it never overwrites
 * a concurrent change.
 */
export const KeyDialog = ({ existing, onClose }: CloseProps & { readonly existing: KvEntry | null }) => {
  const api = useApi();
  const formId = useId();
  const { form, control } = useApiForm({
    schema: PutKvInputSchema,
    defaultValues: { key: existing?.key ?? '', value: existing?.value ?? '' },
    toInput: ({ key, value }) => ({ key: key.trim(), value, ifVersion: existing?.version ?? 0 }),
  });
  const put = useApiMutation({
    run: (input: PutKvInput, idempotency) => api.kv.put.mutate(input, idempotency),
    onSuccess: onClose,
    onSettled: useRefreshKeys(),
  });
  const disabledReason = usePageContext().disabledReasonFor('operator');
  return (
    <Dialog
      open
      onClose={onClose}
      title={existing?.key ?? 'Create key'}
      description={
        existing === null
          ? 'Clients that watch this key are notified immediately.'
          : `Version ${existing.version}, last modified by ${existing.updatedBy}.`
      }
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button variant="primary" type="submit" form={formId} disabledReason={disabledReason} busy={put.isPending}>
            Save
          </Button>
        </>
      }
    >
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-3"
        isBlocked={disabledReason !== null || put.isPending}
        onSubmit={(input) => put.mutate(input)}
      >
        {existing === null && (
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
      {put.failure && <FailureNotice failure={put.failure} errorTitle="Failed to save the key" />}
    </Dialog>
  );
};

/** Confirms the deletion of a key. The deletion fails if the key has changed since it was displayed. */
export const DeleteKeyDialog = ({ entry: { key, version }, onClose }: CloseProps & { readonly entry: KvEntry }) => {
  const api = useApi();
  const remove = useApiMutation({
    run: (_input: undefined, idempotency) => api.kv.delete.mutate({ key, ifVersion: version }, idempotency),
    onSuccess: onClose,
    onSettled: useRefreshKeys(),
  });
  return (
    <ConfirmDialog
      title={`Delete ${key}?`}
      name={key}
      verb="Delete key"
      icon={Trash2}
      disabledReason={usePageContext().disabledReasonFor('operator')}
      busy={remove.isPending}
      failure={remove.failure}
      errorTitle="Failed to delete the key"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>The key and its value will be deleted. Clients that watch this key are notified immediately.</p>
    </ConfirmDialog>
  );
};
