'use client';

// Uploads the parts of a VM import from files that the user has chosen.

import { toClientError } from '@quorate/client/client-error';
import { toResponseError, unreachableError } from '@quorate/client/exchange';
import { type ReadPart, type UploadImportPorts, uploadImport } from '@quorate/client/upload-import';
import { VmImportStatusSchema } from '@quorate/core/api/vm-import';
import type { VmTask } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import { useEffect, useRef, useState } from 'react';
import { type Api, useClient } from '../../lib/api-context';

const CHUNK_BYTES = 4 * 2 ** 20;

/**
 * Returns `upload`, which sends the content of each part by its ID, and the job's progress. Unmounting the component
 * stops the upload, and the node then abandons the import unless the upload is resumed.
 */
export const useImportUpload = () => {
  const client = useClient();
  const stop = useRef(new AbortController());
  useEffect(() => () => stop.current.abort(), []);
  const [progress, setProgress] = useState<{ stage: string; percent: number | null } | null>(null);
  const upload = async ({ name, jobId }: VmTask, parts: ReadonlyMap<string, Blob>): Promise<void> => {
    stop.current = new AbortController();
    const { signal } = stop.current;
    const ports: UploadImportPorts = {
      getStatus: () =>
        client.api.vms.importStatus.query({ name }, { signal }).catch((error) => Promise.reject(toClientError(error))),
      send: (path, body, timeout) => send(client, { path, body }, AbortSignal.any([signal, timeout])),
      onStatus: (status) =>
        setProgress({ stage: status.progress?.message ?? 'Uploading', percent: status.progress?.percent ?? null }),
      sleep: (ms) => new Promise<void>((resolve) => setTimeout(resolve, ms)).then(() => signal.throwIfAborted()),
    };
    const readers = new Map([...parts].map(([id, content]) => [id, toReader(content)]));
    if (await uploadImport({ name, jobId, readers }, ports).finally(() => setProgress(null))) return;
    const { phase, error } = await client.api.jobs.show.query({ id: jobId }, { signal });
    if (phase !== 'succeeded') throw new AppError('JOB_FAILED', { message: error?.message ?? 'the import has ended' });
  };
  return { upload, progress };
};

const toReader = (content: Blob): ReadPart =>
  async function* (start) {
    for (let offset = start; offset < content.size; offset += CHUNK_BYTES) {
      const buffer = await content
        .slice(offset, offset + CHUNK_BYTES)
        .arrayBuffer()
        .catch((cause: unknown) => {
          throw new AppError('INVALID_INPUT', { message: 'the file was changed or removed during the upload', cause });
        });
      yield { offset, data: new Uint8Array(buffer) };
    }
  };

const send = async (
  { serving, getToken }: Api,
  { path, body }: { readonly path: string; readonly body: readonly Uint8Array[] },
  signal: AbortSignal,
) => {
  const { url } = serving.state();
  const headers = { authorization: `Bearer ${getToken()}`, 'content-type': 'application/octet-stream' };
  const request = {
    method: 'PUT',
    headers,
    body: new Blob([...body] as BlobPart[]),
    credentials: 'omit',
    signal,
  } as const;
  const { response, text } = await fetch(url + path, request)
    .then(async (received) => ({ response: received, text: await received.text() }))
    .catch(() => Promise.reject(unreachableError(url, 'connection lost')));
  if (!response.ok) throw toResponseError(response, tryParseJson(text), url);
  return VmImportStatusSchema.parse(tryParseJson(text));
};
