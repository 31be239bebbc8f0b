/** What the client says with a request: the part of `RequestInit` that browsers and Node's own types agree on. */
export type FetchInit = {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly signal?: AbortSignal;
  readonly cache?: 'no-store';
  readonly credentials?: 'omit' | 'same-origin';
  readonly redirect?: 'error';
};

/** What the client needs of the world. Browsers and Node ≥ 20 have all of it; tests bring their own. */
export type ClientPorts = {
  readonly fetch: (url: string, init: FetchInit) => Promise<Response>;
  /** Wall clock, milliseconds. */
  readonly now: () => number;
  /** Resolves after so many milliseconds, or as soon as the signal aborts; never rejects. */
  readonly sleep: (ms: number, signal?: AbortSignal) => Promise<void>;
};

/** The platform's own. `fetch` is looked up at each call, so that a page or a test may replace it. */
export const platformPorts: ClientPorts = {
  fetch: (url, init) => globalThis.fetch(url, init),
  now: () => Date.now(),
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const end = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', end);
        resolve();
      };
      const timer = setTimeout(end, ms);
      signal?.addEventListener('abort', end, { once: true });
    }),
};
