type Ends = { readonly closing: AbortSignal; readonly signal: AbortSignal | undefined };

/**
 * A stream that ends when the client goes away (quietly) or `closing` aborts (with its reason): a client that is told why reconnects, here
 * or elsewhere, instead of thinking that nothing more will come. `open` is given the signal that ends its work.
 */
export async function* streamUntil<T>(
  { closing, signal }: Ends,
  open: (signal: AbortSignal) => AsyncIterable<T>,
): AsyncGenerator<T, void, unknown> {
  const stop = new AbortController();
  const end = () => stop.abort();
  const sources = signal === undefined ? [closing] : [closing, signal];
  for (const source of sources) source.addEventListener('abort', end, { once: true });
  try {
    if (sources.some((source) => source.aborted)) end();
    else for await (const value of open(stop.signal)) yield value;
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  } finally {
    for (const source of sources) source.removeEventListener('abort', end);
    stop.abort();
  }
  if (closing.aborted) throw closing.reason;
}
