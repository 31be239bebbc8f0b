import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { Readiness } from '../modules/cluster/status/readiness';
import { MAX_CONCURRENT_CHECKS } from './health-routes';
import { type ServedPublic, servePublic } from './testing/serve-public';
import { withMiddleware } from './testing/with-middleware';

const serve = (check: () => Promise<Readiness>) =>
  servePublic({ services: () => withMiddleware({ health: { check } }) });
const check = vi.fn<() => Promise<Readiness>>();
const setHealth = (health: Omit<Readiness, 'live'>) => check.mockResolvedValue({ live: true, ...health });

let served: ServedPublic;
beforeAll(async () => {
  served = await serve(check);
});
afterAll(() => served.close());

const fetchStatus = async (path: string, method = 'GET'): Promise<number> =>
  (await fetch(served.url + path, { method })).status;
const healthy = { ready: true, reason: null, isLeader: true, hasQuorum: true };

describe('health routes', () => {
  it.each([
    ['a serving leader', healthy, { ready: 200, leader: 200, leaderChosen: 200, quorum: 200, raft: 200 }],
    [
      'a serving follower',
      { ...healthy, isLeader: false },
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
      'a leader that is stopping',
      { ...healthy, ready: false, reason: 'stopping' },
      { ready: 503, leader: 404, leaderChosen: 503, quorum: 200, raft: 500 },
    ],
  ])('return the correct status codes for %s', async (_name, health, expected) => {
    setHealth(health);
    expect(await fetchStatus('/healthz')).toBe(200);
    for (const method of ['GET', 'HEAD', 'OPTIONS']) {
      expect(await fetchStatus('/readyz', method)).toBe(expected.ready);
      expect(await fetchStatus('/v1/health/leader', method)).toBe(expected.leader);
      expect(await fetchStatus('/v1/health/leader/503', method)).toBe(expected.leaderChosen);
      expect(await fetchStatus('/api/leader-check', method)).toBe(expected.leader);
      expect(await fetchStatus('/api/leader-check/503', method)).toBe(expected.leaderChosen);
      expect(await fetchStatus('/v1/health/quorum', method)).toBe(expected.quorum);
      expect(await fetchStatus('/api/raft-health', method)).toBe(expected.raft);
    }
  });

  it('return the reason in an uncacheable response', async () => {
    setHealth({ ...healthy, ready: false, reason: 'no leader' });
    const response = await fetch(`${served.url}/readyz`);
    expect(await response.json()).toEqual({ status: 'fail', reason: 'no leader' });
    expect(response.headers.get('cache-control')).toBe('no-store');
  });

  it('report a failure if the health check throws', async () => {
    check.mockRejectedValue(new Error('etcd does not answer'));
    expect(await fetchStatus('/readyz')).toBe(503);
    expect(await fetchStatus('/api/leader-check')).toBe(404);
    expect(await (await fetch(`${served.url}/readyz`)).json()).toEqual({
      status: 'fail',
      reason: 'etcd does not answer',
    });
  });

  it.each(['200', '399', '600', '4x4', '0404', '-1', '503.5', '%20'])(
    'reject the status code %s, even on the leader',
    async (code) => {
      setHealth(healthy);
      expect(await fetchStatus(`/api/leader-check/${code}`)).toBe(400);
      expect(await fetchStatus(`/v1/health/leader/${code}`)).toBe(400);
    },
  );

  it.each([
    ['OPTIONS /api/leader-check HTTP/1.0', 200],
    ['HEAD /readyz HTTP/1.0', 200],
    ['GET /readyz HTTP/1.1\r\nconnection: close', 200],
    ['GET /v1/session/start HTTP/1.1\r\nconnection: close', 400],
  ])('are the only routes that accept a request without a Host header: %j', async (request, status) => {
    setHealth(healthy);
    const { hostname, port } = new URL(served.url);
    const socket = connect(Number(port), hostname);
    socket.write(`${request}\r\n\r\n`);
    expect(await text(socket)).toMatch(`HTTP/1.1 ${status} `);
  });

  it('run a limited number of checks concurrently, and never reuse a check that started before the request', async () => {
    const finishSlowChecks: (() => void)[] = [];
    let started = 0;
    const slowCheck = async () => {
      started += 1;
      const isLeader = started <= MAX_CONCURRENT_CHECKS;
      if (isLeader) await new Promise<void>((resolve) => finishSlowChecks.push(resolve));
      return { live: true as const, ...healthy, isLeader };
    };
    const server = await serve(slowCheck);
    try {
      const statuses: number[] = [];
      const requests = Array.from({ length: 3 * MAX_CONCURRENT_CHECKS }, async () =>
        statuses.push((await fetch(`${server.url}/api/leader-check`)).status),
      );
      await expect.poll(() => started).toBe(MAX_CONCURRENT_CHECKS);
      await fetch(`${server.url}/healthz`);
      expect([started, statuses]).toEqual([MAX_CONCURRENT_CHECKS, []]);
      for (const finish of finishSlowChecks) finish();
      await Promise.all(requests);
      expect(statuses.filter((status) => status === 200)).toHaveLength(MAX_CONCURRENT_CHECKS);
    } finally {
      await server.close();
    }
  });

  it('time out if the check hangs', { tags: ['extended'], timeout: 20_000 }, async () => {
    const server = await serve(() => new Promise(() => undefined));
    try {
      const response = await fetch(`${server.url}/readyz`);
      expect([response.status, await response.json()]).toEqual([503, { status: 'fail', reason: 'timed out after 6s' }]);
    } finally {
      await server.close();
    }
  });
});
