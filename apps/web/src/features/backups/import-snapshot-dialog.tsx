'use client';

import { useQueryClient } from '@tanstack/react-query';
import { Upload } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi, useServing, useTRPC } from '../../lib/api-context';
import { formatBytes } from '../../lib/format';
import { sendFile } from '../../lib/send-file';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { FileField } from '../../ui/file-field';
import { ProgressBar } from '../../ui/progress-bar';
import { readBackupsAgain } from './backup-queries';
import { importNameOf } from './import-name';

type ImportSnapshotDialogProps = {
  readonly onClose: () => void /** Told the name it has in the cluster. */;
  readonly onDone: (name: string) => void;
};

/** Brings a snapshot from the reader's disk to the replica that serves the page; it is then verified like any other. */
export const ImportSnapshotDialog = ({ onClose, onDone }: ImportSnapshotDialogProps) => {
  const { backups } = useApi();
  const { refusalFor } = useFrame();
  const serving = useServing();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [file, setFile] = useState<File | null>(null);
  const [percent, setPercent] = useState<number | null>(null);
  const [stop] = useState(() => new AbortController());
  const change = useChange({
    run: async (input: { readonly name: string }, once) => {
      if (file === null) return;
      setPercent(0);
      const ticket = await backups.upload.mutate(input, once);
      await sendFile({ origin: serving.url, path: ticket.file, file, signal: stop.signal, onPercent: setPercent });
    },
    onSettled: () => readBackupsAgain(queryClient, trpc),
  });
  const name = file && importNameOf(file);
  const close = (): void => {
    stop.abort();
    onClose();
  };
  return (
    <Dialog
      open
      sticky
      onClose={close}
      title="Import backup"
      description="Upload an etcd snapshot created by Quorate or by “etcdctl snapshot save”. Quorate checks the file and then verifies it with a test restore."
      footer={
        <>
          <Button onClick={close}>Cancel</Button>
          <Button
            look="primary"
            icon={Upload}
            disabledReason={refusalFor('admin') ?? (name === null ? 'Select a file first.' : null)}
            busy={change.isPending}
            onClick={() => name !== null && change.mutate({ name }, { onSuccess: () => onDone(name) })}
          >
            Import
          </Button>
        </>
      }
    >
      <FileField
        label="File"
        accept=".db"
        onFile={(chosen) => {
          setFile(chosen);
          setPercent(null);
          change.reset();
        }}
      />
      {file && (
        <p className="text-soft">
          {formatBytes(file.size)}. The backup will be named{' '}
          <code className="font-mono text-xs wrap-anywhere">{name}</code>
        </p>
      )}
      {change.isPending && <ProgressBar label="Import progress" percent={percent} />}
      {change.failure && <FailureNotice failure={change.failure} what="Failed to import the backup" />}
    </Dialog>
  );
};
