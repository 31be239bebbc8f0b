import { describe, expect, it } from 'vitest';
import {
  createEndpointList,
  currentEndpoint,
  mergeReplicas,
  otherEndpoints,
  recordFailure,
  recordResponse,
} from './endpoints';

const r1 = 'http://r1.example:8080';
const r2 = 'http://r2.example:8080';
const r3 = 'http://r3.example:8080';
const three = createEndpointList([r1, r2, r3]);
const urls = (list: ReturnType<typeof otherEndpoints>) => list.map((endpoint) => endpoint.url);

describe('endpoint list', () => {
  it("starts with the first endpoint as the current one, removes duplicates and keeps a proxy's path prefix", () => {
    const list = createEndpointList([
      `${r1}/`,
      `${r1}?x=1`,
      r2,
      'https://h.example:443/quorate/',
      'https://h.example/quorate',
    ]);
    expect(list.endpoints.map((endpoint) => endpoint.url)).toEqual([r1, r2, 'https://h.example/quorate']);
    expect(currentEndpoint(list).url).toBe(r1);
  });

  it('rejects an empty list and invalid URLs', () => {
    expect(() => createEndpointList([])).toThrow('no endpoint');
    expect(() => createEndpointList(['r1:8080'])).toThrow('invalid endpoint');
    expect(() => createEndpointList(['ftp://r1'])).toThrow('invalid endpoint');
  });

  it('accepts an admin socket from the configuration, but never from the cluster', () => {
    const list = createEndpointList(['unix:/run/quorate/admin.sock']);
    expect(currentEndpoint(list).url).toBe('unix:/run/quorate/admin.sock');
    const replicas = [{ name: 'r2', publicUrl: 'unix:/tmp/evil' }];
    expect(mergeReplicas(list, { from: 'unix:/run/quorate/admin.sock', self: 'r1', replicas }).endpoints).toHaveLength(
      1,
    );
  });

  it('orders endpoints without failures first, then by oldest failure', () => {
    const list = recordFailure(recordFailure(three, r2, { atMs: 200, reason: 'reset' }), r1, {
      atMs: 100,
      reason: 'silent',
    });
    expect(urls(otherEndpoints(recordResponse(list, r3)))).toEqual([r1, r2]);
    expect(urls(otherEndpoints(list))).toEqual([r3, r2]);
  });

  it('makes an endpoint that responded the current one, and clears its failure', () => {
    const list = recordResponse(recordFailure(three, r2, { atMs: 1, reason: 'reset' }), r2);
    expect(currentEndpoint(list)).toEqual({ url: r2, name: null, isSeed: true, failure: null });
  });

  it('adds discovered replicas and drops removed ones', () => {
    const alone = createEndpointList([r1]);
    const replicas = [
      { name: 'r1', publicUrl: r1 },
      { name: 'r2', publicUrl: r2 },
      { name: 'r3', publicUrl: r3 },
      { name: 'r4', publicUrl: null },
    ];
    const discovered = mergeReplicas(alone, { from: r1, self: 'r1', replicas });
    expect(discovered.endpoints.map(({ url, name }) => [url, name])).toEqual([
      [r1, 'r1'],
      [r2, 'r2'],
      [r3, 'r3'],
    ]);
    const shrunk = mergeReplicas(discovered, { from: r1, self: 'r1', replicas: replicas.slice(0, 2) });
    expect(shrunk.endpoints.map((endpoint) => endpoint.url)).toEqual([r1, r2]);
  });

  it('drops addresses from an earlier run that the cluster no longer has', () => {
    const list = createEndpointList([r1], [r2, r1, 'nonsense', r3]);
    expect(list.endpoints.map(({ url, isSeed }) => [url, isSeed])).toEqual([
      [r1, true],
      [r2, false],
      [r3, false],
    ]);
    const discovered = mergeReplicas(list, { from: r1, self: 'r1', replicas: [{ name: 'r3', publicUrl: r3 }] });
    expect(discovered.endpoints.map((endpoint) => endpoint.url)).toEqual([r1, r3]);
  });

  it('keeps the configured endpoint and the current endpoint when the cluster does not list them', () => {
    const discovered = mergeReplicas(createEndpointList([r1]), {
      from: r1,
      self: 'r1',
      replicas: [{ name: 'r2', publicUrl: r2 }],
    });
    const moved = mergeReplicas(recordResponse(discovered, r2), { from: r2, self: 'r2', replicas: [] });
    expect(moved.endpoints.map((endpoint) => endpoint.url)).toEqual([r1, r2]);
  });

  it("assigns a replica's name to the proxy URL that reached it, and does not add its advertised URL", () => {
    const list = mergeReplicas(createEndpointList(['https://quorate.example']), {
      from: 'https://quorate.example',
      self: 'r1',
      replicas: [
        { name: 'r1', publicUrl: r1 },
        { name: 'r2', publicUrl: 'not a url' },
      ],
    });
    expect(list.endpoints).toEqual([{ url: 'https://quorate.example', name: 'r1', isSeed: true, failure: null }]);
  });
});
