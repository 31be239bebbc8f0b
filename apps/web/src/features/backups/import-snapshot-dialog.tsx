import { useQueryClient } from '@tanstack/react-query';
import { Upload } from 'lucide-react';
import { useState } from 'react';
import { useForm } from 'react-hook-form';
import { FormDialog } from '../../components/form/form-dialog';
import { useApi, useServing, useTRPC } from '../../lib/api-context';
import { formatBytes } from '../../lib/format';
import { sendFile } from '../../lib/send-file';
import { useApiMutation } from '../../lib/use-api-mutation';
import { FileField } from '../../ui/file-field';
import { ProgressBar } from '../../ui/progress-bar';
import { invalidateBackups } from './backup-queries';
import { getImportName } from './import-name';

type ImportSnapshotDialogProps = {
  readonly onClose: () => void;
  /** Called with the name under which the backup was stored. */
  readonly onDone: (name: string) => void;
};

/**
 * Uploads an etcd snapshot from the user's computer to the replica that serves the dashboard. The snapshot is then
 * verified like any other backup.
 */
export const ImportSnapshotDialog = ({ onClose, onDone }: ImportSnapshotDialogProps) => {
  const { backups } = useApi();
  const serving = useServing();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const form = useForm();
  const [file, setFile] = useState<File | null>(null);
  const [percent, setPercent] = useState<number | null>(null);
  const [abortController] = useState(() => new AbortController());
  const mutation = useApiMutation({
    run: async (input: { readonly name: string }, idempotency) => {
      if (file === null) return;
      setPercent(0);
      const ticket = await backups.upload.mutate(input, idempotency);
      await sendFile({
        origin: serving.url,
        path: ticket.file,
        file,
        signal: abortController.signal,
        onPercent: setPercent,
      });
    },
    onSettled: () => invalidateBackups(queryClient, trpc),
  });
  const name = file && getImportName(file);
  const close = (): void => {
    abortController.abort();
    onClose();
  };
  return (
    <FormDialog
      form={form}
      title="Import backup"
      description="Upload an etcd snapshot created by Quorate or by “etcdctl snapshot save”. Quorate checks the file and then verifies it with a test restore."
      verb="Import"
      icon={Upload}
      rule="admin"
      disabledReason={name === null ? 'Select a file first.' : null}
      mutation={mutation}
      errorTitle="Failed to import the backup"
      onSubmit={() => name !== null && mutation.mutate({ name }, { onSuccess: () => onDone(name) })}
      onClose={close}
    >
      <FileField
        label="File"
        accept=".db"
        onFile={(selectedFile) => {
          setFile(selectedFile);
          setPercent(null);
          mutation.reset();
        }}
      />
      {file && (
        <p className="text-soft">
          {formatBytes(file.size)}. The backup will be named{' '}
          <code className="font-mono text-xs wrap-anywhere">{name}</code>
        </p>
      )}
      {mutation.isPending && <ProgressBar label="Import progress" percent={percent} />}
    </FormDialog>
  );
};
