import { refusalOf, unreachable } from '@quorate/client/exchange';
import type { ClientPorts } from '@quorate/client/ports';
import { readJson } from '@quorate/client/read-answer';

/** A long answer, piece by piece. Throws what the replica refuses with, and DAEMON_UNREACHABLE when the connection breaks off before its end. */
export async function* download(
  fetch: ClientPorts['fetch'],
  from: {
    readonly url: string;
    readonly path: string;
    readonly first?: number;
    readonly token: string | null;
    readonly signal: AbortSignal;
  },
): AsyncGenerator<Buffer> {
  const { url, path, first = 0, token, signal } = from;
  const headers = {
    ...(token === null ? {} : { authorization: `Bearer ${token}` }),
    ...(first === 0 ? {} : { range: `bytes=${first}-` }),
  };
  const response = await fetch(url + path, { headers, signal });
  if (!response.ok || response.body === null) throw refusalOf(response, readJson(await response.text()), url);
  const reader = response.body.getReader();
  try {
    for (;;) {
      const part = await reader.read();
      if (part.done) return;
      yield Buffer.from(part.value);
    }
  } catch (cause) {
    signal.throwIfAborted();
    throw unreachable(url, 'connection lost', cause);
  } finally {
    // It may be broken already; there is nobody to tell.
    void reader.cancel().catch(() => undefined);
  }
}
