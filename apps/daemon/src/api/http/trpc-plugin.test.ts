import { afterAll, beforeAll, expect, it } from 'vitest';
import { asAdmin, type ServedPublic, servePublic } from '../testing/serve-public';

let served: ServedPublic;
beforeAll(async () => {
  served = await servePublic();
});
afterAll(() => served.close());

const input = (value: unknown): string => `input=${encodeURIComponent(JSON.stringify(value))}`;
const asAdminGet = { headers: asAdmin };
const post = (body: unknown) => ({
  method: 'POST',
  headers: { ...asAdmin, 'content-type': 'application/json' },
  body: JSON.stringify(body),
});

it.each([
  ['a query', 200, '"result"', 'cluster.status', asAdminGet],
  ['a query with invalid input', 400, 'INVALID_INPUT', `events.list?${input({ limit: 'x' })}`, asAdminGet],
  ['an unauthenticated query', 401, 'UNAUTHENTICATED', 'cluster.status', {}],
  ['a mutation', 200, '"result"', 'cluster.takeOver', post({})],
  ['a mutation with invalid input', 400, 'INVALID_INPUT', 'cluster.takeOver', post({ more: 1 })],
  ['an unauthenticated subscription', 200, 'UNAUTHENTICATED', 'cluster.watch', {}],
  ['an unauthenticated subscription with frequent pings', 200, 'UNAUTHENTICATED', 'cluster.watch?pulse', {}],
  ['a subscription with invalid input', 200, 'INVALID_INPUT', `cluster.watch?${input({ more: 1 })}`, asAdminGet],
])('answers %s with status %i and forbids caching', async (_name, status, text, path, init) => {
  const response = await fetch(`${served.url}/trpc/${path}`, init);
  expect(response.status).toBe(status);
  expect(await response.text()).toContain(text);
  expect(response.headers.get('cache-control')).toContain('no-store');
  expect(response.headers.get('vary')).toContain('Origin');
  expect(response.headers.has('www-authenticate')).toBe(status === 401);
});
