import { afterAll, beforeAll, expect, it } from 'vitest';
import { asAdmin, type ServedPublic, servePublic } from '../testing/serve-public';

let served: ServedPublic;
beforeAll(async () => {
  served = await servePublic();
});
afterAll(() => served.close());

const input = (value: unknown): string => `input=${encodeURIComponent(JSON.stringify(value))}`;
const change = (body: unknown) => ({ method: 'POST', headers: { ...asAdmin, 'content-type': 'application/json' }, body: JSON.stringify(body) });

const ask = async (path: string, init: { readonly headers: object }) => {
  const answer = await fetch(`${served.url}/trpc/${path}`, { ...init, headers: { ...init.headers, 'x-request-id': 'the-same-request' } });
  const [type] = (answer.headers.get('content-type') ?? '').split(';');
  const text = (await answer.text()).replace(/\n{3}/g, '\n\n');
  const isAdapters = answer.headers.get('vary')?.includes('trpc-accept') ?? false;
  return { isAdapters, status: answer.status, type, text, challenge: answer.headers.get('www-authenticate') };
};

it.each([
  ['a query', 200, 'cluster.status?', { headers: asAdmin }],
  ['a query with input', 200, `events.list?${input({ limit: 1 })}`, { headers: asAdmin }],
  ['a query with wrong input', 400, `events.list?${input({ limit: 'x' })}`, { headers: asAdmin }],
  ['a stranger', 401, 'cluster.status?', { headers: {} }],
  ['a change', 200, 'cluster.takeOver?', change({})],
  ['a change with wrong input', 400, 'cluster.takeOver?', change({ more: 1 })],
  ['a subscription of a stranger', 200, 'cluster.watch?', { headers: {} }],
  ['a subscription with wrong input', 200, `cluster.watch?${input({ more: 1 })}`, { headers: asAdmin }],
])("answers %s word for word as tRPC's adapter does", async (_what, status, path, init) => {
  const [direct, adapted] = [await ask(path, init), await ask(`${path}&other`, init)];
  expect(adapted).toMatchObject({ isAdapters: true, status });
  expect(direct).toEqual({ ...adapted, isAdapters: false });
});
