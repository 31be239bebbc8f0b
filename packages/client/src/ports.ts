/**
 * The request options that the client uses: the subset of `RequestInit` on which the browser and Node.js types agree.
 */
export type FetchInit = {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly signal?: AbortSignal;
  readonly cache?: 'no-store';
  readonly credentials?: 'omit' | 'same-origin';
  readonly redirect?: 'error';
};

/** The part of the standard `Response` that the client uses. Only one of `text` and `body` may be read. */
export type FetchResponse = Pick<Response, 'ok' | 'status' | 'text'> & {
  readonly headers: Pick<Headers, 'get'>;
  readonly body: ReadableStream<Uint8Array> | null;
};

/** The part of the standard `WebSocket` that the client uses. */
export type ClientSocket = {
  send(text: string): void;
  close(): void;
  /** Returns the number of bytes received so far, including those of an incomplete message. Browsers cannot tell. */
  countBytes?(): number;
  addEventListener(type: 'open' | 'close' | 'error', listener: () => void): void;
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void;
};

/**
 * The platform functions that the client depends on. Browsers and Node.js provide them, and tests
 * substitute their own.
 */
export type ClientPorts = {
  readonly fetch: (url: string, init: FetchInit) => Promise<FetchResponse>;
  /** Opens a WebSocket. Without this, each stream has its own HTTP request. */
  readonly openSocket?: ((url: string) => ClientSocket) | undefined;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
  /** Returns the time in milliseconds on a clock that never jumps. */
  readonly monotonic: () => number;
  /** Resolves after `ms` milliseconds, or as soon as the signal aborts. Never rejects. */
  readonly sleep: (ms: number, signal?: AbortSignal) => Promise<void>;
};

/** The default implementations. `fetch` is looked up on each call, so that a page or a test can replace it. */
export const platformPorts: ClientPorts = {
  fetch: (url, init) => globalThis.fetch(url, init),
  now: () => Date.now(),
  monotonic: () => performance.now(),
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const finish = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', finish);
        resolve();
      };
      const timer = setTimeout(finish, ms);
      signal?.addEventListener('abort', finish, { once: true });
    }),
};
