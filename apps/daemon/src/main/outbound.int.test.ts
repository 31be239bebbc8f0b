/** Verifies that a running replica sends its external requests through the proxy and honors Retry-After. */
// @module-tag extended

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Job } from '@quorate/core/api/jobs';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { startTestProxy, type TestProxy } from '@quorate/kit/testing/test-proxy';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const POLL_OPTIONS = { timeout: 60_000, interval: 100 };
const ALERT_DELAY_SECONDS = 4;

let replica: LocalReplica;
let proxy: TestProxy;
/** The origin of `busyServer`. Only the proxy can resolve its host name. */
let origin: string;
const alertTimesMs: number[] = [];
const busyServer = createServer((request, response) => {
  const isAlert = request.url === '/alert';
  if (isAlert) alertTimesMs.push(performance.now());
  response.writeHead(429, { 'retry-after': String(isAlert ? ALERT_DELAY_SECONDS : 1_800) }).end();
});

beforeAll(async () => {
  await once(busyServer.listen(0, '127.0.0.1'), 'listening');
  origin = `http://external.test:${(busyServer.address() as AddressInfo).port}`;
  proxy = await startTestProxy();
  replica = await createLocalReplica('127.0.137.1', 'n0');
  await replica.serve(
    { workers: { http_allow_local: true } },
    { proxySettings: parseProxySettings({ HTTP_PROXY: proxy.origin, HTTPS_PROXY: proxy.origin }) },
  );
});
afterAll(async () => {
  await replica?.remove();
  await proxy?.stop();
  busyServer.close();
});

it('schedules the retries of a webhook and an image download according to Retry-After', async () => {
  const earliestRetryMs = Date.now() + 1_700_000;
  await replica.call('mutation', 'jobs.enqueue', { kind: 'http.request', payload: { url: `${origin}/hook` } });
  await replica.call('mutation', 'images.create', {
    metadata: { name: 'debian' },
    spec: { url: `${origin}/image`, sha256: 'a'.repeat(64) },
  });
  const postponedKinds = async (): Promise<string[]> => {
    const { jobs } = (await replica.call('query', 'jobs.list', {})) as { jobs: Job[] };
    return jobs
      .filter(({ phase, runAt }) => phase === 'retrying' && Date.parse(runAt ?? '') > earliestRetryMs)
      .map(({ kind }) => kind);
  };
  await expect.poll(postponedKinds, POLL_OPTIONS).toEqual(expect.arrayContaining(['http.request', 'image.import']));
  expect(proxy.requests.toSorted()).toEqual([`GET ${origin}/image`, `POST ${origin}/hook`]);
});

it('does not resend an alert before Retry-After allows it', async () => {
  for (const name of ['alert', 'broken'])
    await replica.call('mutation', 'alerts.putChannel', { name, kind: 'webhook', url: `${origin}/${name}` });
  // A channel that fails is an incident.
  await expect(replica.call('mutation', 'alerts.testChannel', { name: 'broken' })).rejects.toThrow('429');
  await expect.poll(() => alertTimesMs.length, POLL_OPTIONS).toBeGreaterThan(1);
  const [firstMs = 0, secondMs = 0] = alertTimesMs;
  expect(secondMs - firstMs).toBeGreaterThanOrEqual(ALERT_DELAY_SECONDS * 1_000);
});
