import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { VIEWER_TOKEN } from '../testing/fake-access';
import { fakeServices } from '../testing/fake-services';
import { type ServedPublic, servePublic } from '../testing/serve-public';

let served: ServedPublic;
beforeAll(async () => {
  served = await servePublic();
});
afterAll(() => served.close());

describe('GET /metrics', () => {
  it('returns the metrics to a viewer in the Prometheus text format', async () => {
    const response = await fetch(`${served.url}/metrics`, { headers: { authorization: `Bearer ${VIEWER_TOKEN}` } });
    const expected = await fakeServices().metrics.exposition();
    expect(response.status).toBe(200);
    expect(response.headers.get('content-type')).toContain(expected.contentType);
    expect(await response.text()).toBe(expected.text);
  });

  it('rejects a request without credentials', async () => {
    const response = await fetch(`${served.url}/metrics`);
    expect([response.status, response.headers.get('content-type')]).toEqual([
      401,
      expect.stringContaining('application/problem+json'),
    ]);
  });

  it('returns 503 while the replica is starting', async () => {
    const starting = await servePublic({ services: () => null });
    try {
      expect((await fetch(`${starting.url}/metrics`)).status).toBe(503);
    } finally {
      await starting.close();
    }
  });
});
