/**
 * Simulates replicas behind a fake `fetch`, for the client's tests. Each replica can be killed, silenced or made to
 * return errors.
 */
import type { platformPorts } from '../ports';

export type ReceivedRequest = {
  readonly url: string;
  readonly path: string;
  readonly headers: Headers;
  readonly body: string | null;
};
type Behavior = 'up' | 'dead' | 'silent';

export type FakeReplica = {
  /** `dead` refuses new connections and breaks open ones. `silent` accepts requests and never responds. */
  set: (behavior: Behavior) => void;
  /** Produces the response to an API call. Health probes are answered separately. */
  respond: (requests: ReceivedRequest) => Response | Promise<Response>;
  isReady: boolean;
  /** The response time of the health probes, in milliseconds. */
  probeDelayMs: number;
  /** The number of health probes that the client canceled before the response. */
  canceledProbes: number;
};
export type FakeCluster = {
  readonly fetch: typeof platformPorts.fetch;
  readonly replica: (url: string) => FakeReplica;
  /** The API calls received by all replicas, oldest first. Health probes are not included. */
  readonly requests: readonly ReceivedRequest[];
};

export const okResponse = (data: unknown): Response => Response.json({ result: { data } });

/** Creates an error response in the daemon's format. */
export const errorResponse = (code: string, status: number, data: object = {}): Response => {
  const problem = {
    type: `urn:quorate:error:${code}`,
    title: code,
    status,
    code,
    detail: `said ${code}`,
    hint: 'do this',
    requestId: 'req-1',
    data,
  };
  return Response.json({ error: { message: 'x', code: -32000, data: { problem } } }, { status });
};

/** Creates an event stream response that stays open, with functions to write to it and to close it. */
export const createStream = (): {
  readonly response: Response;
  readonly send: (text: string) => void;
  readonly end: () => void;
} => {
  let controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  const body = new ReadableStream<Uint8Array>({
    start: (streamController) => {
      controller = streamController;
    },
  });
  return {
    response: new Response(body, { headers: { 'content-type': 'text/event-stream' } }),
    send: (text) => controller?.enqueue(new TextEncoder().encode(text)),
    end: () => controller?.close(),
  };
};

/** Creates one fake replica per URL. By default, a replica is ready and responds to every call with its own URL. */
export const createFakeCluster = (urls: readonly string[]): FakeCluster => {
  const requests: ReceivedRequest[] = [];
  const states = new Map(
    urls.map((url) => {
      const state = { behavior: 'up' as Behavior, killed: new AbortController() };
      const replica: FakeReplica = {
        isReady: true,
        probeDelayMs: 0,
        canceledProbes: 0,
        respond: () => okResponse(url),
        set: (behavior) => {
          state.behavior = behavior;
          if (behavior === 'dead') state.killed.abort();
          if (behavior === 'up') state.killed = new AbortController();
        },
      };
      return [url, { state, replica }] as const;
    }),
  );
  const find = (url: string) => {
    const found = states.get(url);
    if (!found) throw new TypeError(`nobody listens at ${url}`);
    return found;
  };
  return {
    requests,
    replica: (url) => find(url).replica,
    fetch: async (address, init) => {
      const { origin, pathname, search } = new URL(address);
      const { state, replica } = find(origin);
      const failed = rejectOnAbort([init.signal ?? null, state.killed.signal]);
      if (state.behavior === 'dead') throw new TypeError('connection refused');
      if (pathname === '/healthz' || pathname === '/readyz') {
        if (state.behavior === 'silent') return failed;
        if (replica.probeDelayMs > 0) await delayProbe(replica, failed);
        return Response.json({}, { status: pathname === '/healthz' || replica.isReady ? 200 : 503 });
      }
      const call: ReceivedRequest = {
        url: origin,
        path: pathname + search,
        headers: new Headers(init.headers),
        body: typeof init.body === 'string' ? init.body : null,
      };
      requests.push(call);
      if (state.behavior === 'silent') return failed;
      return withBreakableBody(await Promise.race([replica.respond(call), failed]), failed);
    },
  };
};

const delayProbe = (replica: FakeReplica, failed: Promise<never>): Promise<unknown> =>
  Promise.race([new Promise((resolve) => setTimeout(resolve, replica.probeDelayMs)), failed]).catch(
    (error: unknown) => {
      replica.canceledProbes += 1;
      throw error;
    },
  );

/** Returns a promise that rejects as soon as one of the signals aborts. */
const rejectOnAbort = (signals: readonly (AbortSignal | null)[]): Promise<never> => {
  const promise = new Promise<never>((_resolve, reject) => {
    for (const signal of signals) {
      if (signal?.aborted) reject(signal.reason);
      signal?.addEventListener('abort', () => reject(signal.reason), { once: true });
    }
  });
  promise.catch(() => undefined);
  return promise;
};

/** Returns a copy of the response whose body fails when `failed` rejects. */
const withBreakableBody = (response: Response, failed: Promise<never>): Response => {
  const reader = response.body?.getReader();
  if (!reader) return response;
  const body = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      try {
        const chunk = await Promise.race([reader.read(), failed]);
        if (chunk.done) controller.close();
        else controller.enqueue(chunk.value);
      } catch (error) {
        controller.error(error);
      }
    },
  });
  return new Response(body, { status: response.status, headers: response.headers });
};
