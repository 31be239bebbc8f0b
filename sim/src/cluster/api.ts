/** Quorate's own client library on the simulated network. */
import http from 'node:http';
import https from 'node:https';
import { toClientError } from '@quorate/client/client-error';
import { openNodeSocket } from '@quorate/client/node-client';
import type { FetchInit } from '@quorate/client/ports';
import { createQuorateClient, type QuorateClient } from '@quorate/client/quorate-client';
import type { AppRouter } from '@quorate/daemon/router';
import { type Host, runForever } from '../kernel/host';
import { callIn, schedule, world } from '../kernel/world';
import { violate } from '../timeline';

export type Api = QuorateClient<AppRouter>['api'];

export const ADMIN_SOCKET = '/run/quorate/admin.sock';

type Reply = { readonly status: number; readonly headers: Record<string, string>; readonly body: string };

/** Certificates are not verified, so that a CA rotation does not concern the workload. */
const send = (url: string, { body, ...init }: FetchInit, options: https.RequestOptions): Promise<Reply> =>
  new Promise((resolve, reject) => {
    const { request } = url.startsWith('https:') ? https : http;
    const onResponse = (response: http.IncomingMessage): void => {
      const chunks: Buffer[] = [];
      const head = { status: response.statusCode ?? 0, headers: response.headers as Reply['headers'] };
      response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject);
      response.on('end', () => resolve({ ...head, body: Buffer.concat(chunks).toString() }));
    };
    request(url, { ...init, ...options, rejectUnauthorized: false }, onResponse)
      .on('error', reject)
      .end(body);
  });

const toResponse = (url: string, { body, ...init }: Reply): Response => {
  if (body.includes('"code":"INTERNAL"') && init.status >= 500)
    violate(`${url} has failed with an internal error: ${body}`);
  return new Response(body || null, init);
};

/**
 * Creates a client on the workstation. It fails over between the given hosts, and between no others.
 *
 * @param isApplication - True to use one WebSocket like the published library, and false to use HTTP like the CLI.
 */
export const createApi = (hosts: readonly Host[], token: string, isApplication = false): Api => {
  const agent = new https.Agent({ keepAlive: true, rejectUnauthorized: false });
  const fetch = async (url: string, init: FetchInit) => toResponse(url, await send(url, init, { agent }));
  const openSocket = (url: string) => {
    const socket = openNodeSocket(url, agent);
    socket.addEventListener('message', ({ data }) => {
      const isInternalError = /^\{"type":"error".*"code":"INTERNAL"/.test(String(data));
      if (isInternalError) violate(`a call on ${url} has failed with an internal error: ${data}`);
    });
    return socket;
  };
  const ports = isApplication ? { fetch, openSocket } : { fetch };
  const endpoints = hosts.map(({ address }) => `https://${address}:8080`);
  return createQuorateClient<AppRouter>({ endpoints, credentials: token, ports, callsUseSocket: true, learns: false })
    .api;
};

/** Returns a test of an API call's error, for `assert.rejects`. */
export const hasCode = (code: string) => (error: unknown) => toClientError(error).code === code;

/** Returns the types of the latest events about a VM or a host, oldest first. */
export const listEventTypes = async (api: Api, subject: string): Promise<string[]> =>
  (await api.events.list.query({ subject, limit: 200 })).events.map(({ type }) => type).reverse();

/** Runs a function in a new process on a host, as root would in a shell. Rejects if the host is off or loses power. */
export const runOn = async <T>(host: Host, work: () => T | Promise<T>, signal?: AbortSignal): Promise<T> => {
  if (!host.isOn) throw new Error(`${host.name} is off`);
  const shell = host.run(['/bin/sh'], runForever);
  const caller = world.current;
  const kill = (): void => shell.kill();
  signal?.addEventListener('abort', kill);
  const exited = new Promise<never>((_resolve, reject) =>
    shell.exitHandlers.add(() =>
      schedule(0, () => reject(new Error(`the command on ${host.name} was killed`)), caller),
    ),
  );
  return Promise.race([callIn(shell, work), exited]).finally(() => {
    signal?.removeEventListener('abort', kill);
    kill();
  });
};

/** Creates a client for the admin socket of a replica. */
export const createAdminApi = (host: Host): Api => {
  const fetch = async (url: string, { signal, ...init }: FetchInit) =>
    toResponse(url, await runOn(host, () => send(url, init, { socketPath: ADMIN_SOCKET, agent: false }), signal));
  return createQuorateClient<AppRouter>({
    endpoints: ['http://localhost'],
    credentials: 'local',
    ports: { fetch },
    learns: false,
  }).api;
};
