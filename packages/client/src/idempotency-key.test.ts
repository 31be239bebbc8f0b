import { GENERATED_KEY_MAX_AGE_MS, RELEASE_KEYS_HEADER } from '@quorate/core/api/idempotency-keys';
import type { AnyRouter } from '@trpc/server';
import { describe, expect, it } from 'vitest';
import { toClientError } from './client-error';
import type { CallContext } from './failover-link';
import { createIdempotencyKey } from './idempotency-key';
import { createQuorateClient } from './quorate-client';
import { createFakeCluster, errorResponse, okResponse } from './testing/fake-cluster';

const url = 'http://r1.example:8080';
const START_MS = 1_800_000_000_000;
type Api = {
  readonly change: { readonly mutate: (input: unknown, options: { context: CallContext }) => Promise<unknown> };
};

const setUp = () => {
  const cluster = createFakeCluster([url]);
  const time = { now: START_MS, monotonic: 0 };
  const client = createQuorateClient<AnyRouter>({
    endpoints: [url],
    credentials: 'token',
    ports: { fetch: cluster.fetch, now: () => time.now, monotonic: () => time.monotonic },
  });
  const mutate = (context: CallContext = {}) => (client.api as unknown as Api).change.mutate({}, { context });
  return {
    time,
    mutate,
    /** Answers the next request with a retryable error, after calling `onRequest`. */
    failOnce: (onRequest: () => void = () => undefined): void => {
      cluster.replica(url).respond = () => {
        cluster.replica(url).respond = () => okResponse(null);
        onRequest();
        return errorResponse('NO_LEADER', 503);
      };
    },
    rejectAll: (): void => {
      cluster.replica(url).respond = () => errorResponse('STALE_EDIT', 412);
    },
    sent: () => cluster.requests.map(({ headers }) => headers.get('idempotency-key')),
    released: () => cluster.requests.flatMap(({ headers }) => headers.get(RELEASE_KEYS_HEADER)?.split(',') ?? []),
  };
};

describe('generated idempotency keys', () => {
  it('are released after a success only if there was one attempt and the caller does not know them', async () => {
    const { mutate, failOnce, sent, released } = setUp();
    failOnce();
    await mutate();
    await mutate({ idempotencyKey: 'chosen' });
    await mutate({ idempotencyKey: createIdempotencyKey(START_MS) });
    const kept = sent().length;
    for (let count = 0; count < 17; count += 1) await mutate();
    expect(released()).toEqual(sent().slice(kept, kept + 16));
  });

  it('are released after a rejection, unless an earlier attempt may still be in transit', async () => {
    const { mutate, failOnce, rejectAll, sent, released } = setUp();
    failOnce(rejectAll);
    await expect(mutate()).rejects.toMatchObject({ code: 'STALE_EDIT' });
    const kept = sent().length;
    for (let count = 0; count < 17; count += 1) await mutate().catch(toClientError);
    expect(released()).toEqual(sent().slice(kept, kept + 16));
  });

  it.each(['now', 'monotonic'] as const)('are not sent again when they are too old by the clock "%s"', async (name) => {
    const { mutate, failOnce, sent, time } = setUp();
    failOnce(() => {
      time[name] += GENERATED_KEY_MAX_AGE_MS + 1;
    });
    expect(await mutate().catch(toClientError)).toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      data: { mayBeApplied: true },
    });
    expect(sent()).toHaveLength(1);
  });

  it('can be supplied for a manual retry until they are too old, unlike chosen keys', async () => {
    const { mutate, sent, time } = setUp();
    const idempotencyKey = createIdempotencyKey(START_MS);
    time.now += GENERATED_KEY_MAX_AGE_MS;
    await mutate({ idempotencyKey });
    time.now += 1;
    expect(await mutate({ idempotencyKey }).catch(toClientError)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    await mutate({ idempotencyKey: 'chosen' });
    expect(sent()).toEqual([idempotencyKey, 'chosen']);
  });
});
