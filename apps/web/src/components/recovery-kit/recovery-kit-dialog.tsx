import { CreateRecoveryKitInputSchema } from '@quorate/core/api/recovery-kit';
import { useQueryClient } from '@tanstack/react-query';
import { Download } from 'lucide-react';
import { useApi, useTRPC } from '../../lib/api-context';
import { saveFile } from '../../lib/save-file';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { FormText } from '../form/fields';
import { FormDialog } from '../form/form-dialog';
import { useApiForm } from '../form/use-api-form';
import { validatePassphrase } from './describe-kit';

type RecoveryKitDialogProps = {
  /** Whether the user's account has a password. */ readonly hasPassword: boolean;
  readonly onClose: () => void;
};

/**
 * Asks for a kit passphrase and the user's password, creates a recovery kit and downloads it as a file. The kit's
 * content is never displayed.
 */
export const RecoveryKitDialog = ({ hasPassword, onClose }: RecoveryKitDialogProps) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const { form, control, values } = useApiForm({
    schema: CreateRecoveryKitInputSchema,
    defaultValues: { passphrase: '', again: '', password: '' },
    toInput: (draft) => ({ passphrase: draft.passphrase, ...(hasPassword ? { password: draft.password } : {}) }),
  });
  const { passphrase, again: confirmation } = values;
  const mutation = useApiMutation({
    run: api.recoveryKit.create.mutate,
    onSuccess: ({ fileName, kit }) => {
      saveFile(fileName, new Blob([kit.text], { type: 'application/octet-stream' }));
      return queryClient.invalidateQueries(trpc.recoveryKit.state.queryFilter());
    },
  });
  const errors = validatePassphrase(passphrase, confirmation);
  const isReady = passphrase !== '' && passphrase === confirmation && errors.passphraseError === null;
  if (mutation.data)
    return (
      <Dialog
        open
        sticky
        onClose={onClose}
        title="Recovery kit created"
        description="Your browser is downloading the kit. Store the file and the passphrase separately, and not on a host. Anyone who has both can take full control of the cluster."
        footer={
          <Button variant="primary" onClick={onClose}>
            Done
          </Button>
        }
      >
        <p>
          Test the kit now on a host where quorated is installed. This command prompts for the passphrase and shows
          which cluster the kit belongs to:
        </p>
        <CopyBlock label="Test command" text={`quorated recovery-kit open ${mutation.data.fileName}`} />
        <p>If all hosts are lost, run this command on a new host:</p>
        <CopyBlock
          label="Restore command"
          text={`sudo quorated restore --from BACKUP_FILE --kit ${mutation.data.fileName}`}
        />
      </Dialog>
    );
  return (
    <FormDialog
      form={form}
      title="Create recovery kit"
      description="The kit contains the cluster CA key and the cluster key, encrypted with a passphrase that you choose. Write down the passphrase, because it cannot be recovered."
      verb="Create and download"
      icon={Download}
      rule="admin"
      disabledReason={isReady ? null : 'Enter and confirm a passphrase of at least 12 characters.'}
      mutation={mutation}
      errorTitle="Failed to create the recovery kit"
      onSubmit={(input) => mutation.mutate(input)}
      onClose={onClose}
    >
      <FormText
        control={control}
        name="passphrase"
        label="Kit passphrase"
        type="password"
        inputName="kit-passphrase"
        autoComplete="off"
        required
        hint="Choose a passphrase that you do not use anywhere else."
        externalError={errors.passphraseError}
      />
      <FormText
        control={control}
        name="again"
        label="Confirm passphrase"
        type="password"
        inputName="kit-passphrase-again"
        autoComplete="off"
        required
        externalError={errors.confirmationError}
      />
      {hasPassword ? (
        <FormText
          control={control}
          name="password"
          label="Current password"
          type="password"
          inputName="password"
          autoComplete="current-password"
          required
          hint="Enter your account password to confirm your identity."
        />
      ) : (
        <p className="text-xs text-faint">
          Your account has no password, so you must have signed in within the last ten minutes.
        </p>
      )}
    </FormDialog>
  );
};
