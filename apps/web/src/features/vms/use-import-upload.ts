// Uploads the parts of an imported VM or image from files that the user has chosen.

import { toClientError } from '@quorate/client/client-error';
import { toResponseError, unreachableError } from '@quorate/client/exchange';
import { type Upload, type UploadImportPorts, uploadImport } from '@quorate/client/upload-import';
import { type ImportRouter, OptionalImportStatusSchema } from '@quorate/core/api/vm-import';
import { tryParseJson } from '@quorate/core/text/json';
import { useMutation } from '@tanstack/react-query';
import { type Api, useClient } from '../../lib/api-context';

/**
 * Returns the mutation that uploads a source, from the position that the node needs. The upload continues after the
 * component is unmounted, and ends with its job. Until then, the browser warns before it closes or reloads the tab.
 */
export const useImportUpload = (router: ImportRouter) => {
  const client = useClient();
  return useMutation({
    mutationFn: async ({ name, jobId, parts }: Omit<Upload, 'router'>) => {
      const ports: UploadImportPorts = {
        getStatus: () =>
          client.api[router].importStatus.query({ name }).catch((error) => Promise.reject(toClientError(error))),
        send: (path, body, timeout) => send(client, { path, body }, timeout),
        // The dashboard shows the progress of the job.
        onStatus: () => undefined,
        sleep: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
      };
      const warn = (event: BeforeUnloadEvent): void => event.preventDefault();
      addEventListener('beforeunload', warn);
      await uploadImport({ router, name, jobId, parts }, ports).finally(() =>
        removeEventListener('beforeunload', warn),
      );
    },
  });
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
  return OptionalImportStatusSchema.parse(tryParseJson(text));
};
