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
  it('gives a viewer the figures in the form and with the content type of the exposition', async () => {
    const answer = await fetch(`${served.url}/metrics`, { headers: { authorization: `Bearer ${VIEWER_TOKEN}` } });
    const expected = await fakeServices().metrics.exposition();
    expect(answer.status).toBe(200);
    expect(answer.headers.get('content-type')).toContain(expected.contentType);
    expect(await answer.text()).toBe(expected.text);
  });

  it('is for nobody without credentials', async () => {
    const answer = await fetch(`${served.url}/metrics`);
    expect([answer.status, answer.headers.get('content-type')]).toEqual([
      401,
      expect.stringContaining('application/problem+json'),
    ]);
  });

  it('says so while the replica starts', async () => {
    const starting = await servePublic({ services: () => null });
    try {
      expect((await fetch(`${starting.url}/metrics`)).status).toBe(503);
    } finally {
      await starting.close();
    }
  });
});
