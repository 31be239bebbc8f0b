'use client';

import { sha256 as hashing } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { putFile } from '@quorate/client/put-file';
import { useEffect, useRef, useState } from 'react';
import { useApi, useServing } from '../lib/api-context';
import { sendFile } from '../lib/send-file';
import { useChange } from '../lib/use-change';
import { ProgressBar } from '../ui/progress-bar';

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

/** Brings a file to the cluster under the name that `change` is given; it ends when what uses this goes. */
export const useUpload = (file: File | null, onChange: () => unknown) => {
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
      const sha256 = await sumOf(file, signal, (percent) =>
        setProgress({ doing: 'Computing the SHA-256 checksum', percent }),
      );
      const sent = (bytes: number) =>
        setProgress(
          bytes < sizeBytes
            ? { doing: 'Uploading', percent: (100 * bytes) / sizeBytes }
            : { doing: 'Copying the file to the other replicas', percent: null },
        );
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

export const UploadProgress = ({ doing, percent }: Progress) => (
  <div className="flex flex-col gap-1.5">
    <p role="status" className="text-soft">
      {doing}
    </p>
    <ProgressBar label="Upload progress" percent={percent} />
  </div>
);
