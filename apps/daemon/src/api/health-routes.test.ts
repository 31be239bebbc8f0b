import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CHECKS_AT_ONCE } from './health-routes';
import { fakeServices } from './testing/fake-services';
import { type ServedPublic, servePublic } from './testing/serve-public';

let served: ServedPublic;
const fake = fakeServices();
beforeAll(async () => {
  served = await servePublic({ fake });
});
afterAll(() => served.close());

const statusOf = async (path: string, method = 'GET'): Promise<number> =>
  (await fetch(served.url + path, { method })).status;
const good = { ready: true, reason: null, isLeader: true, hasQuorum: true };

describe('health routes', () => {
  it.each([
    ['a serving leader', good, { ready: 200, leader: 200, leaderChosen: 200, quorum: 200, raft: 200 }],
    [
      'a serving follower',
      { ...good, isLeader: false },
      { ready: 200, leader: 404, leaderChosen: 503, quorum: 200, raft: 200 },
    ],
    [
      'a voter without quorum',
      { ready: false, reason: 'no quorum', isLeader: false, hasQuorum: false },
      { ready: 503, leader: 404, leaderChosen: 503, quorum: 503, raft: 500 },
    ],
    [
      'a learner',
      { ready: false, reason: 'still a learner', isLeader: false, hasQuorum: true },
      { ready: 503, leader: 404, leaderChosen: 503, quorum: 200, raft: 500 },
    ],
    [
      'a leader that stops',
      { ...good, ready: false, reason: 'stopping' },
      { ready: 503, leader: 404, leaderChosen: 503, quorum: 200, raft: 500 },
    ],
  ])('tell the truth about %s', async (_name, health, expected) => {
    fake.setHealth(health);
    expect(await statusOf('/healthz')).toBe(200);
    for (const method of ['GET', 'HEAD', 'OPTIONS']) {
      expect(await statusOf('/readyz', method)).toBe(expected.ready);
      expect(await statusOf('/v1/health/leader', method)).toBe(expected.leader);
      expect(await statusOf('/v1/health/leader/503', method)).toBe(expected.leaderChosen);
      expect(await statusOf('/api/leader-check', method)).toBe(expected.leader);
      expect(await statusOf('/api/leader-check/503', method)).toBe(expected.leaderChosen);
      expect(await statusOf('/v1/health/quorum', method)).toBe(expected.quorum);
      expect(await statusOf('/api/raft-health', method)).toBe(expected.raft);
    }
  });

  it('answer with a tiny body that says why, and that nobody may keep', async () => {
    fake.setHealth({ ...good, ready: false, reason: 'no leader' });
    const response = await fetch(`${served.url}/readyz`);
    expect(await response.json()).toEqual({ status: 'fail', reason: 'no leader' });
    expect(response.headers.get('cache-control')).toBe('no-store');
  });

  it('count a check that fails as bad, never as good', async () => {
    fake.setHealth(new Error('etcd does not answer'));
    expect(await statusOf('/readyz')).toBe(503);
    expect(await statusOf('/api/leader-check')).toBe(404);
    expect(await (await fetch(`${served.url}/readyz`)).json()).toEqual({
      status: 'fail',
      reason: 'etcd does not answer',
    });
  });

  it.each(['200', '399', '600', '4x4', '0404', '-1', '503.5', '%20'])(
    'refuse the code %s, on the leader too',
    async (code) => {
      fake.setHealth(good);
      expect(await statusOf(`/api/leader-check/${code}`)).toBe(400);
      expect(await statusOf(`/v1/health/leader/${code}`)).toBe(400);
    },
  );

  it.each([
    ['OPTIONS /api/leader-check HTTP/1.0', 200],
    ['HEAD /readyz HTTP/1.0', 200],
    ['GET /readyz HTTP/1.1\r\nconnection: close', 200],
    ['GET /v1/session/start HTTP/1.1\r\nconnection: close', 400],
  ])('alone do without a Host: %j', async (request, status) => {
    fake.setHealth(good);
    const { hostname, port } = new URL(served.url);
    const socket = connect(Number(port), hostname);
    socket.write(`${request}\r\n\r\n`);
    expect(await text(socket)).toMatch(`HTTP/1.1 ${status} `);
  });

  it('let none wait for a slow check of another, run a few at a time, and rest every answer on one that began after its request', async () => {
    const slow: (() => void)[] = [];
    let started = 0;
    const check = async () => {
      started += 1;
      const isLeader = started <= CHECKS_AT_ONCE;
      if (isLeader) await new Promise<void>((resolve) => slow.push(resolve));
      return { live: true as const, ...good, isLeader };
    };
    const other = await servePublic({ fake: fakeServices({ health: { check } }) });
    try {
      const statuses: number[] = [];
      const all = Array.from({ length: 3 * CHECKS_AT_ONCE }, async () =>
        statuses.push((await fetch(`${other.url}/api/leader-check`)).status),
      );
      await expect.poll(() => started).toBe(CHECKS_AT_ONCE);
      await fetch(`${other.url}/healthz`);
      expect([started, statuses]).toEqual([CHECKS_AT_ONCE, []]);
      for (const end of slow) end();
      await Promise.all(all);
      expect(statuses.filter((status) => status === 200)).toHaveLength(CHECKS_AT_ONCE);
    } finally {
      await other.close();
    }
  });

  it('give up on a check that hangs', { timeout: 20_000 }, async () => {
    const other = await servePublic({ fake: fakeServices({ health: { check: () => new Promise(() => undefined) } }) });
    try {
      const response = await fetch(`${other.url}/readyz`);
      expect([response.status, await response.json()]).toEqual([503, { status: 'fail', reason: 'timed out after 6s' }]);
    } finally {
      await other.close();
    }
  });
});
