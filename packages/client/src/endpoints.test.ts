import { describe, expect, it } from 'vitest';
import {
  createEndpointList,
  learnReplicas,
  noteAnswer,
  noteFailure,
  otherEndpoints,
  servingEndpoint,
} from './endpoints';

const r1 = 'http://r1.example:8080';
const r2 = 'http://r2.example:8080';
const r3 = 'http://r3.example:8080';
const three = createEndpointList([r1, r2, r3]);
const urls = (list: ReturnType<typeof otherEndpoints>) => list.map((endpoint) => endpoint.url);

describe('the list of endpoints', () => {
  it('begins with the first as the serving one, and counts each address once, with the path that a proxy puts it below', () => {
    const list = createEndpointList([
      `${r1}/`,
      `${r1}?x=1`,
      r2,
      'https://h.example:443/quorate/',
      'https://h.example/quorate',
    ]);
    expect(list.endpoints.map((endpoint) => endpoint.url)).toEqual([r1, r2, 'https://h.example/quorate']);
    expect(servingEndpoint(list).url).toBe(r1);
  });

  it('refuses to be empty, and addresses that are none', () => {
    expect(() => createEndpointList([])).toThrow('no endpoint');
    expect(() => createEndpointList(['r1:8080'])).toThrow('invalid endpoint');
    expect(() => createEndpointList(['ftp://r1'])).toThrow('invalid endpoint');
  });

  it('takes an admin socket from whoever makes the client, and never from the cluster', () => {
    const list = createEndpointList(['unix:/run/quorate/admin.sock']);
    expect(servingEndpoint(list).url).toBe('unix:/run/quorate/admin.sock');
    const replicas = [{ name: 'r2', publicUrl: 'unix:/tmp/evil' }];
    expect(learnReplicas(list, { from: 'unix:/run/quorate/admin.sock', self: 'r1', replicas }).endpoints).toHaveLength(
      1,
    );
  });

  it('offers first who never failed, then whose failure is longest ago', () => {
    const list = noteFailure(noteFailure(three, r2, { atMs: 200, reason: 'reset' }), r1, {
      atMs: 100,
      reason: 'silent',
    });
    expect(urls(otherEndpoints(noteAnswer(list, r3)))).toEqual([r1, r2]);
    expect(urls(otherEndpoints(list))).toEqual([r3, r2]);
  });

  it('goes on with whoever answered, and forgets what that one failed with', () => {
    const list = noteAnswer(noteFailure(three, r2, { atMs: 1, reason: 'reset' }), r2);
    expect(servingEndpoint(list)).toEqual({ url: r2, name: null, isSeed: true, failure: null });
  });

  it('learns the replicas of the cluster, and drops those that are gone', () => {
    const alone = createEndpointList([r1]);
    const replicas = [
      { name: 'r1', publicUrl: r1 },
      { name: 'r2', publicUrl: r2 },
      { name: 'r3', publicUrl: r3 },
      { name: 'r4', publicUrl: null },
    ];
    const learnt = learnReplicas(alone, { from: r1, self: 'r1', replicas });
    expect(learnt.endpoints.map(({ url, name }) => [url, name])).toEqual([
      [r1, 'r1'],
      [r2, 'r2'],
      [r3, 'r3'],
    ]);
    const shrunk = learnReplicas(learnt, { from: r1, self: 'r1', replicas: replicas.slice(0, 2) });
    expect(shrunk.endpoints.map((endpoint) => endpoint.url)).toEqual([r1, r2]);
  });

  it('drops addresses from an earlier run that the cluster no longer has', () => {
    const list = createEndpointList([r1], [r2, r1, 'nonsense', r3]);
    expect(list.endpoints.map(({ url, isSeed }) => [url, isSeed])).toEqual([
      [r1, true],
      [r2, false],
      [r3, false],
    ]);
    const learnt = learnReplicas(list, { from: r1, self: 'r1', replicas: [{ name: 'r3', publicUrl: r3 }] });
    expect(learnt.endpoints.map((endpoint) => endpoint.url)).toEqual([r1, r3]);
  });

  it('keeps the address that was named by hand and the one that serves, whatever the cluster says', () => {
    const learnt = learnReplicas(createEndpointList([r1]), {
      from: r1,
      self: 'r1',
      replicas: [{ name: 'r2', publicUrl: r2 }],
    });
    const moved = learnReplicas(noteAnswer(learnt, r2), { from: r2, self: 'r2', replicas: [] });
    expect(moved.endpoints.map((endpoint) => endpoint.url)).toEqual([r1, r2]);
  });

  it('names the replica behind a proxy at the address of the proxy, and does not ask it twice', () => {
    const list = learnReplicas(createEndpointList(['https://quorate.example']), {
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
