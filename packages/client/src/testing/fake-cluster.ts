/** Replicas behind a fake fetch: each can be killed, made silent or made to refuse. Nothing leaves the process. */
import type { platformPorts } from '../ports';

export type Asked = {
  readonly url: string;
  readonly path: string;
  readonly headers: Headers;
  readonly body: string | null;
};
type Behaviour = 'up' | 'dead' | 'silent';

export type FakeReplica = {
  /** `dead` refuses connections and breaks open ones; `silent` swallows everything. */
  set: (behaviour: Behaviour) => void;
  /** What it answers to calls; health routes answer by themselves. */
  answer: (asked: Asked) => Response | Promise<Response>;
  isReady: boolean;
  /** Milliseconds that its health routes take. */
  probeDelayMs: number;
  /** Health probes that it has received and that the client cancelled before the answer. */
  cancelledProbes: number;
};
export type FakeCluster = {
  readonly fetch: typeof platformPorts.fetch;
  readonly replica: (url: string) => FakeReplica;
  /** Calls, without health routes, oldest first. */
  readonly asked: readonly Asked[];
};

export const okBody = (data: unknown): Response => Response.json({ result: { data } });

/** A refusal as the daemon sends it. */
export const refusalBody = (code: string, status: number): Response => {
  const problem = {
    type: `urn:quorate:error:${code}`,
    title: code,
    status,
    code,
    detail: `said ${code}`,
    hint: 'do this',
    requestId: 'req-1',
    data: {},
  };
  return Response.json({ error: { message: 'x', code: -32000, data: { problem } } }, { status });
};

/** An event stream that stays open, and how to write to it. */
export const createStream = (): {
  readonly response: Response;
  readonly send: (text: string) => void;
  readonly end: () => void;
} => {
  let controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  const body = new ReadableStream<Uint8Array>({
    start: (own) => {
      controller = own;
    },
  });
  return {
    response: new Response(body, { headers: { 'content-type': 'text/event-stream' } }),
    send: (text) => controller?.enqueue(new TextEncoder().encode(text)),
    end: () => controller?.close(),
  };
};

export const createFakeCluster = (urls: readonly string[]): FakeCluster => {
  const asked: Asked[] = [];
  const states = new Map(
    urls.map((url) => {
      const state = { behaviour: 'up' as Behaviour, dying: new AbortController() };
      const replica: FakeReplica = {
        isReady: true,
        probeDelayMs: 0,
        cancelledProbes: 0,
        answer: () => okBody(url),
        set: (behaviour) => {
          state.behaviour = behaviour;
          if (behaviour === 'dead') state.dying.abort();
          if (behaviour === 'up') state.dying = new AbortController();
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
    asked,
    replica: (url) => find(url).replica,
    fetch: async (address, init) => {
      const { origin, pathname, search } = new URL(address);
      const { state, replica } = find(origin);
      const failed = broken([init.signal ?? null, state.dying.signal]);
      if (state.behaviour === 'dead') throw new TypeError('connection refused');
      if (pathname === '/healthz' || pathname === '/readyz') {
        if (state.behaviour === 'silent') return failed;
        if (replica.probeDelayMs > 0) await delayProbe(replica, failed);
        return Response.json({}, { status: pathname === '/healthz' || replica.isReady ? 200 : 503 });
      }
      const call: Asked = {
        url: origin,
        path: pathname + search,
        headers: new Headers(init.headers),
        body: typeof init.body === 'string' ? init.body : null,
      };
      asked.push(call);
      if (state.behaviour === 'silent') return failed;
      return breakable(await Promise.race([replica.answer(call), failed]), failed);
    },
  };
};

const delayProbe = (replica: FakeReplica, failed: Promise<never>): Promise<unknown> =>
  Promise.race([new Promise((resolve) => setTimeout(resolve, replica.probeDelayMs)), failed]).catch(
    (error: unknown) => {
      replica.cancelledProbes += 1;
      throw error;
    },
  );

/** Rejects as soon as one of the signals aborts. */
const broken = (signals: readonly (AbortSignal | null)[]): Promise<never> => {
  const promise = new Promise<never>((_resolve, reject) => {
    for (const signal of signals) {
      if (signal?.aborted) reject(signal.reason);
      signal?.addEventListener('abort', () => reject(signal.reason), { once: true });
    }
  });
  promise.catch(() => undefined);
  return promise;
};

/** The same answer, whose body breaks off when `failed` rejects. */
const breakable = (response: Response, failed: Promise<never>): Response => {
  const reader = response.body?.getReader();
  if (!reader) return response;
  const body = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      try {
        const part = await Promise.race([reader.read(), failed]);
        if (part.done) controller.close();
        else controller.enqueue(part.value);
      } catch (error) {
        controller.error(error);
      }
    },
  });
  return new Response(body, { status: response.status, headers: response.headers });
};
