/**
 * Talks to replica listeners (TLS 1.3, cluster CA) and turns what comes back into parsed answers or AppErrors. A problem document becomes
 * the AppError it describes, so that a refusal of another replica reads as if it had happened here.
 */
import { X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import type { Duplex } from 'node:stream';
import { createSecureContext, TLSSocket } from 'node:tls';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { TUNNEL_PATH, TUNNEL_PROTOCOL } from '@quorate/core/join/wire';
import { type JsonResponse, requestJson, type TlsOptions } from '@quorate/kit/http-json';
import { sendHttp } from '@quorate/kit/http-send';
import { shownChain } from '@quorate/kit/shown-chain';
import { socketFailure } from '@quorate/kit/socket-failure';
import type { z } from 'zod';

export type ReplicaCall<S extends z.ZodType> = {
  /** https://host:8443 */
  readonly url: string;
  readonly method: 'GET' | 'POST';
  /** Path below the URL, from core/join/wire.ts. */
  readonly path: string;
  readonly body?: unknown;
  readonly schema: S;
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
};

export type ReplicaClient = {
  /** Throws what the other side refused with, DAEMON_UNREACHABLE, or RECORD_UNREADABLE for an answer of another form. */
  readonly call: <S extends z.ZodType>(call: ReplicaCall<S>) => Promise<z.output<S>>;
  /** A long answer, piece by piece. Throws as `call` does; also when it breaks off before its end. */
  readonly stream: (file: {
    readonly url: string;
    readonly path: string;
    readonly signal: AbortSignal;
  }) => AsyncIterable<Uint8Array>;
  /**
   * What the clock of a replica says, to the second, whatever the dates of its certificate and of ours: for when they do not fit, since one clock is wrong. Null: no
   * replica of this cluster answers.
   */
  readonly clockOf: (url: string, signal: AbortSignal) => Promise<number | null>;
  /** A connection to the etcd behind this replica listener, for a standby. Throws as `call` does. */
  readonly tunnel: (url: string) => Promise<Duplex>;
  /** `gently`: what is under way goes on to its end. */
  readonly close: (how?: 'gently') => void;
};

/** Nothing came for so long: the other side is gone. */
const SILENCE_MS = 20_000;
const CLOCK_MS = 900;
const TUNNEL_MS = 3_000;
const PROBLEM_CHARS = 64 * 1024;

/** One keep-alive pool per set of certificates; make a new client when they are renewed. */
export const createReplicaClient = (given: TlsOptions): ReplicaClient => {
  // Read once: keys and certificates take longer than the rest of a connection, of which there are many while replicas are away.
  const tls = { ...given, secureContext: createSecureContext(given) };
  const agent = new Agent({ keepAlive: true, maxSockets: 4, ...tls });
  // Long answers must not take the few connections by which replicas know of each other.
  const bulk = new Agent(tls);
  return {
    call: async (call) => {
      const response = await requestJson({
        method: call.method,
        url: new URL(call.path, call.url).href,
        body: call.body,
        agent,
        tls,
        ...(call.signal ? { signal: call.signal } : {}),
        ...(call.timeoutMs === undefined ? {} : { timeoutMs: call.timeoutMs }),
      });
      if (response.status >= 300) throw refusal(call.url, response);
      const parsed = call.schema.safeParse(response.json);
      if (parsed.success) return parsed.data;
      throw new AppError('RECORD_UNREADABLE', {
        message: `${call.url} sent a response that this version of Quorate cannot parse`,
        cause: parsed.error,
      });
    },
    clockOf: async (url, signal) => {
      try {
        // A session that is resumed would show no certificate.
        const once = new Agent({ maxCachedSessions: 0 });
        const limit = AbortSignal.any([signal, AbortSignal.timeout(CLOCK_MS)]);
        const answer = await open(url, { ...tls, rejectUnauthorized: false, agent: once, signal: limit });
        answer.resume();
        const [leaf, issuer] = answer.socket instanceof TLSSocket ? shownChain(answer.socket) : [];
        const { publicKey } = new X509Certificate(tls.ca ?? '');
        const isOurs = leaf?.verify(issuer?.ca && issuer.verify(publicKey) ? issuer.publicKey : publicKey) ?? false;
        const saidMs = Date.parse(answer.headers.date ?? '');
        return isOurs && !Number.isNaN(saidMs) ? saidMs : null;
      } catch {
        return null;
      }
    },
    stream: (file) => streamFrom(file, { ...tls, agent: bulk }),
    close: (how) => {
      for (const pool of [agent, bulk]) {
        if (how === 'gently') retire(pool);
        else pool.destroy();
      }
    },
    tunnel: (url) => upgradeAt(url, { path: TUNNEL_PATH, protocol: TUNNEL_PROTOCOL, tls }),
  };
};

const retire = (pool: Agent): void => {
  pool.maxFreeSockets = 0;
  for (const socket of Object.values(pool.freeSockets).flat()) socket?.destroy();
};

type Upgrade = { readonly path: string; readonly protocol: string; readonly tls: TlsOptions };

/** A connection to a replica listener that speaks another protocol from then on. Throws as `call` does. */
export const upgradeAt = (url: string, { path, protocol, tls }: Upgrade): Promise<Duplex> =>
  new Promise((resolve, reject) => {
    const headers = { connection: 'upgrade', upgrade: protocol };
    const asked = request(new URL(path, url), { ...tls, headers, agent: new Agent(), timeout: TUNNEL_MS });
    asked.on('upgrade', (_answer, socket, head) => {
      socket.setTimeout(0).setNoDelay().setKeepAlive(true, SILENCE_MS).unshift(head);
      resolve(socket);
    });
    asked.on(
      'response',
      (answer) =>
        void readProblem(answer).then(
          (json) => reject(refusal(url, { status: answer.statusCode ?? 0, json, headers: {} })),
          reject,
        ),
    );
    asked.on('timeout', () => asked.destroy());
    asked.on('error', (cause) =>
      reject(
        new AppError('DAEMON_UNREACHABLE', { message: `no response from ${url} (${socketFailure(cause)})`, cause }),
      ),
    );
    asked.end();
  });

type StreamFile = Parameters<ReplicaClient['stream']>[0];

async function* streamFrom(
  { url, path, signal }: StreamFile,
  over: TlsOptions & { readonly agent: Agent },
): AsyncGenerator<Uint8Array> {
  const silence = new AbortController();
  const timer = setTimeout(() => silence.abort(), SILENCE_MS);
  try {
    const answer = await open(new URL(path, url).href, { ...over, signal: AbortSignal.any([signal, silence.signal]) });
    if (answer.statusCode !== 200)
      throw refusal(url, { status: answer.statusCode ?? 0, json: await readProblem(answer), headers: answer.headers });
    for await (const chunk of answer as AsyncIterable<Buffer>) {
      timer.refresh();
      yield chunk;
    }
  } catch (cause) {
    signal.throwIfAborted();
    if (cause instanceof AppError) throw cause;
    const reason = silence.signal.aborted ? 'timeout' : socketFailure(cause);
    throw new AppError('DAEMON_UNREACHABLE', {
      message: `incomplete response from ${url} (${reason})`,
      cause,
      data: { reason, url },
    });
  } finally {
    clearTimeout(timer);
  }
}

const open = (
  href: string,
  options: TlsOptions & { readonly agent: Agent; readonly signal: AbortSignal },
): Promise<IncomingMessage> => sendHttp({ url: href, headers: { accept: 'application/octet-stream' }, options });

/** A problem document is small; whatever else it is, it is none. */
const readProblem = async (answer: IncomingMessage): Promise<unknown> => {
  let text = '';
  for await (const chunk of answer.setEncoding('utf8')) {
    text += String(chunk);
    if (text.length > PROBLEM_CHARS) break;
  }
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
};

const refusal = (url: string, response: JsonResponse): AppError => {
  const problem = ProblemSchema.safeParse(response.json);
  if (!problem.success || !isErrorCode(problem.data.code))
    return new AppError('DAEMON_UNREACHABLE', {
      message: `${url} responded with status ${response.status} and may not be a Quorate replica listener`,
      data: { status: response.status, sent: true },
    });
  const { code, detail, hint, data } = problem.data;
  return new AppError(code, { message: detail, hint, data: { ...data, refusedBy: url } });
};
