type StopSignals = { readonly closing: AbortSignal; readonly signal: AbortSignal | undefined };

/**
 * Yields the values of a subscription until the client disconnects (`signal`) or the listener closes (`closing`).
 *
 * A disconnect ends the stream without an error. A closing listener makes the stream throw the abort reason, so that
 * the client reconnects instead of assuming that the stream is complete.
 * @param open - Starts the source. Its signal aborts when the stream ends for any reason.
 */
export async function* streamUntil<T>(
  { closing, signal }: StopSignals,
  open: (signal: AbortSignal) => AsyncIterable<T>,
): AsyncGenerator<T, void, unknown> {
  const stop = new AbortController();
  const abort = () => stop.abort();
  const sources = signal === undefined ? [closing] : [closing, signal];
  for (const source of sources) source.addEventListener('abort', abort, { once: true });
  try {
    if (sources.some((source) => source.aborted)) abort();
    else for await (const value of open(stop.signal)) yield value;
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  } finally {
    for (const source of sources) source.removeEventListener('abort', abort);
    stop.abort();
  }
  if (closing.aborted) throw closing.reason;
}
