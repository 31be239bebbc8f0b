import { expect, it } from 'vitest';
import { createAddressHistory } from './address-history';

const { signal } = new AbortController();

/**
 * Creates a resolver whose lookups return the given results in order. A result is a list of addresses or an error code.
 */
const createResolver = (...results: (string[] | string)[]) => {
  let nowMs = 0;
  const resolveAddresses = createAddressHistory({ monotonic: () => nowMs }, async () => {
    const result = results.shift() ?? [];
    if (typeof result === 'string') throw Object.assign(new Error(result), { code: result });
    return result.map((address) => ({ address }));
  });
  return (afterMs = 60_000) => {
    nowMs += afterMs;
    return resolveAddresses('s3.test', signal);
  };
};

it('keeps every address of a name for a day, even while lookups fail', async () => {
  const resolve = createResolver(['192.0.2.1', '192.0.2.2'], ['192.0.2.3'], 'EAI_AGAIN', ['192.0.2.4']);
  await resolve();
  expect(await resolve()).toEqual(['192.0.2.1', '192.0.2.2', '192.0.2.3']);
  expect(await resolve()).toHaveLength(3);
  expect(await resolve(25 * 3_600_000)).toEqual(['192.0.2.4']);
});

it('distinguishes a nonexistent name from a DNS failure', async () => {
  const resolve = createResolver('EAI_AGAIN', 'ENOTFOUND');
  expect([await resolve(), await resolve()]).toEqual([null, []]);
});
