import { expect, it } from 'vitest';
import { createAddressHistory } from './address-history';

const { signal } = new AbortController();

/** Each call looks the name up again. An answer is a list of addresses or an error code. */
const resolverWith = (...answers: (string[] | string)[]) => {
  let nowMs = 0;
  const addressesOf = createAddressHistory({ monotonic: () => nowMs }, async () => {
    const answer = answers.shift() ?? [];
    if (typeof answer === 'string') throw Object.assign(new Error(answer), { code: answer });
    return answer.map((address) => ({ address }));
  });
  return (afterMs = 60_000) => {
    nowMs += afterMs;
    return addressesOf('s3.test', signal);
  };
};

it('keeps every address of a name for a day, also while lookups fail', async () => {
  const resolve = resolverWith(['192.0.2.1', '192.0.2.2'], ['192.0.2.3'], 'EAI_AGAIN', ['192.0.2.4']);
  await resolve();
  expect(await resolve()).toEqual(['192.0.2.1', '192.0.2.2', '192.0.2.3']);
  expect(await resolve()).toHaveLength(3);
  expect(await resolve(25 * 3_600_000)).toEqual(['192.0.2.4']);
});

it('tells a name that does not exist from a name service that does not answer', async () => {
  const resolve = resolverWith('EAI_AGAIN', 'ENOTFOUND');
  expect([await resolve(), await resolve()]).toEqual([null, []]);
});
