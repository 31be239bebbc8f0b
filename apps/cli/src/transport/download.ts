import { toResponseError, unreachableError } from '@quorate/client/exchange';
import type { ClientPorts } from '@quorate/client/ports';
import { tryParseJson } from '@quorate/core/text/json';

/**
 * Streams the body of a GET request to a replica, starting at the byte `offset`.
 *
 * @throws AppError from the replica's error response, or `DAEMON_UNREACHABLE` if the connection is lost early.
 */
export async function* download(
  fetch: ClientPorts['fetch'],
  request: {
    readonly url: string;
    readonly path: string;
    readonly offset?: number;
    readonly token: string | null;
    readonly signal: AbortSignal;
  },
): AsyncGenerator<Buffer> {
  const { url, path, offset = 0, token, signal } = request;
  const headers = {
    ...(token === null ? {} : { authorization: `Bearer ${token}` }),
    ...(offset === 0 ? {} : { range: `bytes=${offset}-` }),
  };
  const response = await fetch(url + path, { headers, signal });
  if (!response.ok || response.body === null) throw toResponseError(response, tryParseJson(await response.text()), url);
  const reader = response.body.getReader();
  try {
    for (;;) {
      const chunk = await reader.read();
      if (chunk.done) return;
      yield Buffer.from(chunk.value);
    }
  } catch (cause) {
    signal.throwIfAborted();
    throw unreachableError(url, 'connection lost', cause);
  } finally {
    // Canceling fails if the stream is already broken, which is harmless here.
    void reader.cancel().catch(() => undefined);
  }
}
