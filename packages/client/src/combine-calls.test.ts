import { describe, expect, it } from 'vitest';
import { createCombiningSend } from './combine-calls';
import type { FetchInit } from './ports';

const setUp = () => {
  const requests: { url: string; init: FetchInit; respond: (data: unknown) => void }[] = [];
  const send = createCombiningSend({
    fetch: (url, init) =>
      new Promise((resolve) => {
        requests.push({ url, init, respond: (data) => resolve(Response.json({ result: { data } })) });
      }),
  });
  const put = (key: string, { signal = new AbortController().signal, token = 't', value = '' } = {}) =>
    send({ kind: 'mutation', path: 'kv.put', input: { key, value }, key }, { url: 'http://r', token, signal });
  const waitForRequests = (count: number) => expect.poll(() => requests.length).toBe(count);
  return { requests, put, waitForRequests };
};

describe('createCombiningSend', () => {
  it('sends concurrent calls in one request, and gives each call its own result', async () => {
    const { requests, put, waitForRequests } = setUp();
    const results = Promise.allSettled([put('a'), put('b')]);
    await waitForRequests(1);
    expect(requests[0]?.url).toBe('http://r/trpc/combined/kv.put');
    expect(JSON.parse(requests[0]?.init.body ?? '').calls).toMatchObject([{ key: 'a' }, { key: 'b' }]);
    requests[0]?.respond([{ data: 1 }, { error: { code: 'STALE_EDIT', message: 'no', hint: '', data: {} } }]);
    expect(await results).toMatchObject([{ value: 1 }, { reason: { code: 'STALE_EDIT' } }]);
  });

  it('sends ordinary requests for calls with another token or a large value', async () => {
    const { requests, put, waitForRequests } = setUp();
    void Promise.all([put('a'), put('b', { value: 'x'.repeat(30_000) }), put('c', { token: 'other' })]);
    await waitForRequests(3);
    expect(requests.map(({ init }) => init.headers?.['idempotency-key'])).toEqual(['a', 'b', 'c']);
  });

  it('holds calls while four requests are in flight, and sends them when one finishes', async () => {
    const { requests, put, waitForRequests } = setUp();
    for (let n = 0; n < 130; n += 1) void put(String(n));
    await waitForRequests(4);
    requests[0]?.respond(Array(32).fill({ data: null }));
    await waitForRequests(5);
    expect(JSON.parse(requests[4]?.init.body ?? '').calls).toMatchObject([{ key: '128' }, { key: '129' }]);
  });

  it('rejects an aborted call immediately, and aborts the request with its last call', async () => {
    const { requests, put, waitForRequests } = setUp();
    const calls = ['a', 'b'].map((key) => {
      const controller = new AbortController();
      return { controller, result: put(key, { signal: controller.signal }) };
    });
    await waitForRequests(1);
    const isAborted: unknown[] = [];
    for (const { controller, result } of calls) {
      controller.abort('stop');
      await expect(result).rejects.toBe('stop');
      isAborted.push(requests[0]?.init.signal?.aborted);
    }
    expect(isAborted).toEqual([false, true]);
  });
});
