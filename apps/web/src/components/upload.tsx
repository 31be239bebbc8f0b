// Uploads a local file to the cluster's replicated file store, with progress reporting.

import { sha256 as sha256Hash } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { putFile } from '@quorate/client/put-file';
import { useEffect, useRef, useState } from 'react';
import { useApi, useServing } from '../lib/api-context';
import { sendFile } from '../lib/send-file';
import { useApiMutation } from '../lib/use-api-mutation';
import { ProgressBar } from '../ui/progress-bar';

const HASH_CHUNK_BYTES = 4 * 1024 * 1024;
type Progress = { readonly stage: string; readonly percent: number | null };

/** Computes a file's SHA-256 in chunks, because the browser's own digest API needs the entire file in memory. */
const computeSha256 = async (
  file: Blob,
  signal: AbortSignal,
  onPercent: (percent: number) => void,
): Promise<string> => {
  const hash = sha256Hash.create();
  for (let offset = 0; offset < file.size; offset += HASH_CHUNK_BYTES) {
    onPercent((100 * offset) / file.size);
    hash.update(new Uint8Array(await file.slice(offset, offset + HASH_CHUNK_BYTES).arrayBuffer()));
    signal.throwIfAborted();
  }
  return bytesToHex(hash.digest());
};

/**
 * Returns a `change` that uploads `file` under the name passed to `mutate`, and its progress. Unmounting the component
 * aborts the upload.
 */
export const useUpload = (file: File | null, onChange: () => unknown) => {
  const { files } = useApi();
  const { url } = useServing();
  const uploadRef = useRef({ url, stop: new AbortController() });
  useEffect(() => {
    uploadRef.current.url = url;
  }, [url]);
  useEffect(() => () => uploadRef.current.stop.abort(), []);
  const [progress, setProgress] = useState<Progress>({ stage: '', percent: null });
  const mutation = useApiMutation({
    run: async (name: string) => {
      if (file === null) return;
      uploadRef.current.stop = new AbortController();
      const { signal } = uploadRef.current.stop;
      const sizeBytes = file.size;
      const sha256 = await computeSha256(file, signal, (percent) =>
        setProgress({ stage: 'Computing the SHA-256 checksum', percent }),
      );
      const reportSentBytes = (bytes: number) =>
        setProgress(
          bytes < sizeBytes
            ? { stage: 'Uploading', percent: (100 * bytes) / sizeBytes }
            : { stage: 'Copying the file to the other hosts', percent: null },
        );
      await putFile({
        startUpload: () => files.upload.mutate({ name, sizeBytes, sha256 }, { signal }),
        send: (path, offset) => {
          signal.throwIfAborted();
          reportSentBytes(offset);
          const onPercent = (percent: number) => reportSentBytes(offset + (percent / 100) * (sizeBytes - offset));
          return sendFile({ origin: uploadRef.current.url, path, file: file.slice(offset), signal, onPercent });
        },
        getStatus: async () => (await files.get.query({ name }, { signal })).file,
        sleep: (ms) => new Promise<void>((resolve) => setTimeout(resolve, ms)).then(() => signal.throwIfAborted()),
      });
    },
    onSettled: onChange,
  });
  return { mutation, progress };
};

/** Shows the current stage of an upload with a progress bar. */
export const UploadProgress = ({ stage, percent }: Progress) => (
  <div className="flex flex-col gap-1.5">
    <p role="status" className="text-soft">
      {stage}
    </p>
    <ProgressBar label="Upload progress" percent={percent} />
  </div>
);
