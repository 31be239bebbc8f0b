'use client';

import type { KvEntry, PutKvInput } from '@quorate/core/api/kv';
import { Trash2 } from 'lucide-react';
import { useId, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { TextArea } from '../../ui/text-area';
import { TextField } from '../../ui/text-field';
import { useReadKeysAgain } from './kv-queries';

type Closing = { readonly onClose: () => void };

/** Makes a key or changes one, never over what somebody else has written since it was shown. */
export const KeyDialog = ({ edited, onClose }: Closing & { readonly edited: KvEntry | null }) => {
  const api = useApi();
  const formId = useId();
  const [key, setKey] = useState(edited?.key ?? '');
  const [value, setValue] = useState(edited?.value ?? '');
  const put = useChange({ run: (input: PutKvInput, once) => api.kv.put.mutate(input, once), onSuccess: onClose, onSettled: useReadKeysAgain() });
  const refusal = useFrame().refusalFor('operator');
  return (
    <Dialog
      open
      onClose={onClose}
      title={edited?.key ?? 'Create key'}
      description={
        edited === null ? 'Clients that watch this key are notified immediately.' : `Version ${edited.version}, last modified by ${edited.updatedBy}.`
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
      <form
        id={formId}
        className="flex flex-col gap-3"
        onSubmit={(event) => {
          event.preventDefault();
          if (refusal === null && !put.isPending) put.mutate({ key: key.trim(), value, ifVersion: edited?.version ?? 0 });
        }}
      >
        {edited === null && (
          <TextField label="Key" mono required autoComplete="off" hint="A slash-separated path, for example db/main/primary." value={key} onValue={setKey} />
        )}
        <TextArea label="Value" rows={8} hint="Do not store secrets here. Any user with the viewer role can read values." value={value} onValue={setValue} />
      </form>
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
