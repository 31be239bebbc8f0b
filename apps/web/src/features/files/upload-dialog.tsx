'use client';

import { sha256 as hashing } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { putFile } from '@quorate/core/client/put-file';
import { Upload } from 'lucide-react';
import { useEffect, useId, useRef, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi, useServing } from '../../lib/api-context';
import { formatBytes } from '../../lib/format';
import { sendFile } from '../../lib/send-file';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { FileField } from '../../ui/file-field';
import { ProgressBar } from '../../ui/progress-bar';
import { TextField } from '../../ui/text-field';

const PIECE_BYTES = 4 * 1024 * 1024;
type Progress = { readonly doing: string; readonly percent: number | null };

/** Piece by piece: the browser's own SHA-256 wants all of a file in memory. */
const sumOf = async (file: Blob, signal: AbortSignal, onPercent: (percent: number) => void): Promise<string> => {
  const hash = hashing.create();
  for (let at = 0; at < file.size; at += PIECE_BYTES) {
    onPercent((100 * at) / file.size);
    hash.update(new Uint8Array(await file.slice(at, at + PIECE_BYTES).arrayBuffer()));
    signal.throwIfAborted();
  }
  return bytesToHex(hash.digest());
};

/** It ends when the dialog goes. */
const useUpload = (file: File | null, onChange: () => unknown) => {
  const { files } = useApi();
  const { url } = useServing();
  const present = useRef({ url, stop: new AbortController() });
  useEffect(() => {
    present.current.url = url;
  }, [url]);
  useEffect(() => () => present.current.stop.abort(), []);
  const [progress, setProgress] = useState<Progress>({ doing: '', percent: null });
  const change = useChange({
    run: async (name: string) => {
      if (file === null) return;
      present.current.stop = new AbortController();
      const { signal } = present.current.stop;
      const sizeBytes = file.size;
      const sha256 = await sumOf(file, signal, (percent) => setProgress({ doing: 'Reading it, for its SHA-256', percent }));
      const sent = (bytes: number) =>
        setProgress(bytes < sizeBytes ? { doing: 'Sending it', percent: (100 * bytes) / sizeBytes } : { doing: 'Other replicas copy it', percent: null });
      await putFile({
        begin: () => files.upload.mutate({ name, sizeBytes, sha256 }, { signal }),
        send: (path, offset) => {
          signal.throwIfAborted();
          sent(offset);
          const onPercent = (percent: number) => sent(offset + (percent / 100) * (sizeBytes - offset));
          return sendFile({ origin: present.current.url, path, file: file.slice(offset), signal, onPercent });
        },
        look: async () => (await files.get.query({ name }, { signal })).file,
        sleep: (ms) => new Promise<void>((resolve) => setTimeout(resolve, ms)).then(() => signal.throwIfAborted()),
      });
    },
    onSettled: onChange,
  });
  return { change, progress };
};

/** Brings a file from the reader's disk to the cluster; it closes when a majority of the voters has it. */
export const UploadDialog = ({ onClose, onChange }: { readonly onClose: () => void; readonly onChange: () => unknown }) => {
  const formId = useId();
  const [file, setFile] = useState<File | null>(null);
  const [name, setName] = useState('');
  const { change, progress } = useUpload(file, onChange);
  const refusal = useFrame().refusalFor('operator') ?? (file === null ? 'Choose a file first.' : null);
  return (
    <Dialog
      open
      sticky
      onClose={onClose}
      title="Upload a file"
      description="An upload that was cancelled or broke off goes on where it was, when the same file is chosen again."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button look="primary" type="submit" form={formId} icon={Upload} disabledReason={refusal} busy={change.isPending}>
            Upload
          </Button>
        </>
      }
    >
      <form
        id={formId}
        onSubmit={(event) => {
          event.preventDefault();
          if (refusal === null && !change.isPending) change.mutate(name.trim(), { onSuccess: onClose });
        }}
      >
        <fieldset disabled={change.isPending} className="flex min-w-0 flex-col gap-3">
          <FileField
            label="File"
            accept=""
            hint={file ? formatBytes(file.size) : 'No secrets: every viewer may download it.'}
            onFile={(chosen) => {
              setFile(chosen);
              setName(
                (chosen?.name ?? '')
                  .replaceAll(/[^\w.+@-]+/g, '-')
                  .slice(-100)
                  .replace(/^\W+/, ''),
              );
              change.reset();
            }}
          />
          <TextField
            label="Name"
            mono
            required
            pattern="\w[\w.+@\-]{0,99}"
            autoComplete="off"
            hint="Letters, digits and _ . + @ -"
            value={name}
            onValue={setName}
          />
        </fieldset>
      </form>
      {change.isPending && (
        <div className="flex flex-col gap-1.5">
          <p role="status" className="text-soft">
            {progress.doing}
          </p>
          <ProgressBar label="Progress of the upload" percent={progress.percent} />
        </div>
      )}
      {change.failure && <FailureNotice failure={change.failure} what="The file is not stored" />}
    </Dialog>
  );
};
