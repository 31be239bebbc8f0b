// Tests the request budgets of a project member on a real public listener. The limiter's clock is stopped.

import { once } from 'node:events';
import { connect } from 'node:net';
import type { BudgetOverrides } from '@quorate/core/projects/budgets';
import { beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { useRealApi } from '../main/testing/real-api';
import { createRequestLimiter } from '../platform/budgets/request-limiter';
import { createEchoConsoles } from './testing/echo-consoles';

const api = useRealApi('127.0.60.3');
let headers: { authorization: string };
beforeAll(async () => {
  headers = await api.createToken('eve', { role: 'member', projectRoles: { default: 'developer' } });
});

const serve = async (budgets: BudgetOverrides): Promise<string> => {
  const limiter = createRequestLimiter({
    clock: { monotonic: () => 0 },
    getProject: (name) => ({ name, spec: { budgets } }),
  });
  const services = {
    ...api.services,
    budgets: { ...api.services.budgets, ...limiter },
    consoles: createEchoConsoles(),
  };
  return (await api.serve({ services: () => services })).url;
};

it('serves a batch of the largest size', async () => {
  const url = await serve({});
  const batch = await fetch(`${url}/trpc/${Array(16).fill('cluster.status').join()}?batch=1&input={}`, { headers });
  expect(await batch.json()).toEqual(Array(16).fill({ result: expect.anything() }));
});

it('counts each call of a batch, and then responds with Retry-After', async () => {
  const url = await serve({ requestsPerMinute: 12 });
  const batch = await fetch(`${url}/trpc/${Array(4).fill('projects.list').join()}?batch=1&input={}`, { headers });
  expect(((await batch.json()) as object[]).filter((call) => 'error' in call)).toHaveLength(1);
  for (const path of ['/v1/projects', '/trpc/projects.list']) {
    const response = await fetch(`${url}${path}`, { headers });
    expect([response.status, response.headers.get('retry-after')]).toEqual([429, '10']);
    expect(await response.text()).toContain('--budget requestsPerMinute=LIMIT');
  }
  expect((await fetch(`${url}/v1/projects`, { headers: api.as.admin })).status).toBe(200);
});

it.each(['/openapi.json', '/v1/unknown'])('counts a request for %s, which reaches no procedure', async (path) => {
  const url = await serve({ requestsPerMinute: 2 });
  await fetch(`${url}/v1/session`, { headers });
  expect((await fetch(`${url}${path}`, { headers })).status).toBe(429);
});

it.each(['/v1/cluster/watch', '/trpc/cluster.watch'])('holds a slot until a watch of %s is closed', async (path) => {
  const url = await serve({ openRequests: 2 });
  const closed = new AbortController();
  await fetch(`${url}${path}`, { headers, signal: closed.signal });
  const tryWatch = async () => {
    const response = await fetch(`${url}/v1/cluster/watch`, { headers });
    await response.body?.cancel();
    return response.status;
  };
  expect(await tryWatch()).toBe(429);
  closed.abort();
  await expect.poll(tryWatch, { timeout: 30_000 }).toBe(200);
});

it('frees the slot of a pipelined watch whose response never started', async () => {
  const url = await serve({ openRequests: 4 });
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname);
  const request = `GET /v1/cluster/watch HTTP/1.1\r\nhost: ${hostname}\r\nauthorization: ${headers.authorization}\r\n\r\n`;
  socket.write(request.repeat(2));
  await once(socket, 'data');
  socket.destroy();
  const tryTwoWatches = async () => {
    const responses = await Promise.all([1, 2].map(() => fetch(`${url}/v1/cluster/watch`, { headers })));
    await Promise.all(responses.map(({ body }) => body?.cancel()));
    return responses.map(({ status }) => status);
  };
  await expect.poll(tryTwoWatches, { timeout: 30_000, interval: 200 }).toEqual([200, 200]);
});

it('holds a slot until a console is closed', async () => {
  const url = await serve({ openRequests: 4 });
  const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/vms/web/console/socket?kind=serial`, { headers });
  await once(socket, 'open');
  const requestTicket = async () => {
    const request = { method: 'POST', headers: { ...headers, 'content-type': 'application/json' } };
    return (await fetch(`${url}/v1/vms/web/console`, { ...request, body: '{"kind":"serial"}' })).status;
  };
  expect(await requestTicket()).toBe(429);
  socket.close();
  await expect.poll(requestTicket, { timeout: 30_000 }).toBe(200);
});

it("does not let a member slow down a migration, which holds one of a node's few slots", async () => {
  const url = await serve({});
  const isForbidden = async (caller: object, input: object) => {
    const init = { method: 'POST', headers: { ...caller, 'content-type': 'application/json' } };
    return (await fetch(`${url}/v1/vms/web/migrate`, { ...init, body: JSON.stringify(input) })).status === 403;
  };
  const slow = { bytesPerSecond: 2 ** 20 };
  expect(await isForbidden(headers, slow)).toBe(true);
  expect([await isForbidden(headers, {}), await isForbidden(api.as.admin, slow)]).toEqual([false, false]);
});
