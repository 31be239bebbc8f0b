import type { Readable } from 'node:stream';
import { toResponseError } from '@quorate/client/exchange';
import { tryParseJson } from '@quorate/core/text/json';
import type { NodeFetch } from './node-fetch';

type Upload = {
  readonly url: string;
  readonly path: string;
  readonly body: Readable;
  readonly sizeBytes: number;
  readonly token: string | null;
  readonly signal: AbortSignal;
};

/**
 * Streams a file to a replica with PUT and returns the parsed JSON response. Always destroys `body`.
 *
 * @throws AppError from the replica's error response, or `DAEMON_UNREACHABLE`.
 */
export const upload = async (
  fetch: NodeFetch,
  { url, path, body, sizeBytes, token, signal }: Upload,
): Promise<unknown> => {
  const headers = {
    'content-type': 'application/octet-stream',
    ...(token === null ? {} : { authorization: `Bearer ${token}` }),
  };
  try {
    const response = await fetch(url + path, { method: 'PUT', headers, body: { stream: body, sizeBytes }, signal });
    const responseBody = tryParseJson(await response.text());
    if (response.ok) return responseBody;
    throw toResponseError(response, responseBody, url);
  } finally {
    body.destroy();
  }
};
