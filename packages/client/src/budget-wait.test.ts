import type { AnyRouter } from '@trpc/server';
import { expect, it } from 'vitest';
import { toClientError } from './client-error';
import { platformPorts } from './ports';
import { createQuorateClient } from './quorate-client';
import { createFakeCluster, errorResponse, okResponse } from './testing/fake-cluster';

const url = 'http://r1.example:8080';
type Api = { readonly change: { readonly mutate: (input: unknown) => Promise<unknown> } };

/** Sends a mutation that is rejected `count` times with this data. Returns the outcome and the request count. */
const mutate = async (data: object, count: number) => {
  const cluster = createFakeCluster([url]);
  cluster.replica(url).respond = () =>
    cluster.requests.length > count ? okResponse('done') : errorResponse('RATE_LIMITED', 429, data);
  const sleep = (ms: number, signal?: AbortSignal) => platformPorts.sleep(ms >= 10_000 ? 0 : ms, signal);
  const ports = { fetch: cluster.fetch, sleep };
  const { api } = createQuorateClient<AnyRouter>({ endpoints: [url], credentials: 'token', ports });
  const outcome = await (api as unknown as Api).change.mutate({}).catch((error) => toClientError(error).code);
  return [outcome, cluster.requests.length];
};

it.each([
  ['waits for a budget', { budget: 'requestsPerMinute', retryAfterSeconds: 10 }, 2, ['done', 3]],
  ['gives up after 30 seconds', { budget: 'requestsPerMinute', retryAfterSeconds: 10 }, 9, ['RATE_LIMITED', 4]],
  ['reports a long delay', { budget: 'changeBytes', retryAfterSeconds: 900 }, 1, ['RATE_LIMITED', 1]],
  ['reports other rate limits', { retryAfterSeconds: 10 }, 1, ['RATE_LIMITED', 1]],
])('a call %s', async (_, data, count, expected) => {
  expect(await mutate(data, count)).toEqual(expected);
});
