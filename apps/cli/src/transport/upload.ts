import type { Readable } from 'node:stream';
import { refusalOf } from '@quorate/client/exchange';
import { readJson } from '@quorate/client/read-answer';
import type { NodeFetch } from './node-fetch';

type Upload = {
  readonly url: string;
  readonly path: string;
  readonly body: Readable;
  readonly sizeBytes: number;
  readonly token: string | null;
  readonly signal: AbortSignal;
};

/** Sends a long body, piece by piece; resolves to what the replica answers. Throws what it refuses with, and DAEMON_UNREACHABLE. */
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
    const answer = readJson(await response.text());
    if (response.ok) return answer;
    throw refusalOf(response, answer, url);
  } finally {
    body.destroy();
  }
};
