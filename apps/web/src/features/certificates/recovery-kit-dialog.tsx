'use client';

import { useQueryClient } from '@tanstack/react-query';
import { Download } from 'lucide-react';
import { useId, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi } from '../../lib/api-context';
import { saveFile } from '../../lib/save-file';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { TextField } from '../../ui/text-field';
import { passphraseProblem } from './describe-kit';
import { recoveryKitQuery } from './recovery-kit-query';

type RecoveryKitDialogProps = { /** Of the reader's account. */ readonly hasPassword: boolean; readonly onClose: () => void };

/** Passphrase and own password, then the browser saves the file; it is shown nowhere and kept nowhere. */
export const RecoveryKitDialog = ({ hasPassword, onClose }: RecoveryKitDialogProps) => {
  const api = useApi();
  const { refusalFor } = useFrame();
  const queryClient = useQueryClient();
  const formId = useId();
  const [passphrase, setPassphrase] = useState('');
  const [again, setAgain] = useState('');
  const [password, setPassword] = useState('');
  const change = useChange({
    run: (input: { readonly passphrase: string; readonly password?: string }, once) => api.recoveryKit.create.mutate(input, once),
    onSuccess: ({ fileName, kit }) => {
      save(fileName, `${JSON.stringify(kit, null, 2)}\n`);
      return queryClient.invalidateQueries({ queryKey: recoveryKitQuery(api).queryKey });
    },
  });
  const problem = passphraseProblem(passphrase, again);
  const isReady = passphrase !== '' && passphrase === again && problem.first === null;
  if (change.data)
    return (
      <Dialog
        open
        sticky
        onClose={onClose}
        title="Your browser saves the recovery kit"
        description="Keep file and passphrase apart, and both away from the replicas. Whoever has the two has the cluster."
        footer={
          <Button look="primary" onClick={onClose}>
            Done
          </Button>
        }
      >
        <p>Try it now, where quorated is installed. It asks for the passphrase and says whose kit it is:</p>
        <CopyBlock label="Command" text={`quorated recovery-kit open ${change.data.fileName}`} />
        <p>When everything else is lost, on a fresh host:</p>
        <CopyBlock label="Command to restore" text={`sudo quorated restore --from SNAPSHOT --kit ${change.data.fileName}`} />
      </Dialog>
    );
  return (
    <Dialog
      open
      sticky
      onClose={onClose}
      title="Make a recovery kit"
      description="The key of the cluster CA and the cluster key, sealed with a passphrase of your choice. Nobody can find the passphrase out later: write it down."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            type="submit"
            form={formId}
            look="primary"
            icon={Download}
            busy={change.isPending}
            disabledReason={refusalFor('admin') ?? (isReady ? null : 'Type a passphrase of at least 12 characters, twice.')}
          >
            Make and save
          </Button>
        </>
      }
    >
      {change.failure && <FailureNotice failure={change.failure} what="No recovery kit was made" />}
      <form
        id={formId}
        className="flex flex-col gap-4"
        onSubmit={(event) => {
          event.preventDefault();
          if (isReady && !change.isPending) change.mutate({ passphrase, ...(password === '' ? {} : { password }) });
        }}
      >
        <TextField
          label="Passphrase of the kit"
          type="password"
          name="kit-passphrase"
          autoComplete="off"
          required
          hint="For the kit alone, not one that you use elsewhere."
          error={problem.first}
          value={passphrase}
          onValue={setPassphrase}
        />
        <TextField
          label="The same again"
          type="password"
          name="kit-passphrase-again"
          autoComplete="off"
          required
          error={problem.second}
          value={again}
          onValue={setAgain}
        />
        {hasPassword ? (
          <TextField
            label="Your password"
            type="password"
            name="password"
            autoComplete="current-password"
            required
            hint="Of your account here: it proves that it is you."
            value={password}
            onValue={setPassword}
          />
        ) : (
          <p className="text-xs text-faint">Your account has no password: you must have signed in within the last ten minutes.</p>
        )}
      </form>
    </Dialog>
  );
};

const save = (name: string, text: string): void => saveFile(name, new Blob([text], { type: 'application/json' }));
