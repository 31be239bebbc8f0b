/**
 * Tests sessions across three real replicas. An access token from one replica is valid on all of them, but only for the
 * cluster's own origins. The event stream resumes on another replica after a crash, and signing out applies to all
 * replicas.
 */
import { EventsMessageSchema } from '@quorate/core/api/events';
import { type SessionResponse, SessionResponseSchema } from '@quorate/core/api/session';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { parseJsonBody } from '../harness/http';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

/** The time limit for a session change to reach the other replicas. */
const PROPAGATION_TIMEOUT_MS = 10_000;

describe('a session', () => {
  const getCluster = useCluster('sessions', { count: 3, founders: 3, block: 29, story: true });
  let session: SessionResponse;
  let cookie: string;
  let lastId: string;

  it("is valid on all replicas, but only from the cluster's own origins", { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const first = await cluster.bootstrap();
    const body = { userName: ADMINISTRATOR, password: readPassword(first) };
    const response = await first.call({
      method: 'POST',
      path: '/v1/session',
      body,
      headers: { origin: first.publicUrl },
    });
    session = SessionResponseSchema.parse(expectStatus('signing in', response, 201));
    cookie = response.headers['set-cookie']?.[0]?.split(';')[0] ?? '';
    expect(response.headers['set-cookie']?.[0]).toMatch(/; HttpOnly; SameSite=Strict$/);
    for (const replica of cluster.replicas) {
      const createToken = (origin: string) =>
        replica.call({
          method: 'POST',
          path: '/v1/nodes/join-tokens',
          body: { kind: 'cluster' },
          token: session.accessToken,
          headers: { origin },
        });
      const tokenResult = await waitFor(
        async () => createToken(first.publicUrl).then((result) => (result.status === 201 ? result : undefined)),
        {
          timeoutMs: PROPAGATION_TIMEOUT_MS,
          description: `${replica.name} to accept the session`,
        },
      );
      if (replica !== first) expect(tokenResult.headers['access-control-allow-origin']).toBe(first.publicUrl);
      expect(statusAndCode(await createToken('https://evil.example'))).toEqual([403, 'CROSS_SITE']);
    }
  });

  it('resumes the event stream on another replica without gaps or duplicates', {
    timeout: 60_000,
  }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const second = cluster.replica(1);
    const before = openEventStream(first, { token: session.accessToken });
    await waitFor(async () => before.messages.length > 0 || undefined, {
      timeoutMs: 5_000,
      description: 'the first message',
    });
    const receivedToken = await cluster.createJoinToken(second, { name: 'seen' });
    await waitFor(async () => before.subjects().includes(receivedToken.token.id) || undefined, {
      timeoutMs: 5_000,
      description: 'the event for the new join token',
    });
    await first.killAll();
    await before.ended;
    lastId = before.messages.at(-1)?.id ?? '';
    const missed: string[] = [];
    for (const name of ['missed 1', 'missed 2']) {
      const tokenResult = await waitFor(() => cluster.createJoinToken(second, { name }).catch(() => undefined), {
        timeoutMs: 20_000,
        description: 'the other replicas to elect a leader',
      });
      missed.push(tokenResult.token.id);
    }
    const after = openEventStream(second, { token: session.accessToken, lastId });
    const created = () =>
      after.messages.flatMap(({ events }) =>
        events.filter(({ type }) => type === 'token.created').map(({ subject }) => subject),
      );
    await waitFor(async () => created().length >= missed.length || undefined, {
      timeoutMs: 5_000,
      description: 'the missed events',
    });
    const live = await cluster.createJoinToken(second, { name: 'live' });
    await waitFor(async () => created().includes(live.token.id) || undefined, {
      timeoutMs: 5_000,
      description: 'the live event',
    });
    expect(created()).toEqual([...missed, live.token.id]);
    expect(new Set(after.messages.map(({ kind }) => kind))).toEqual(new Set(['events']));
    after.stop();
    first.start();
    await first.waitReady();
  });

  it('is revoked on all replicas after signing out on one, which also closes open streams', {
    timeout: 40_000,
  }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const second = cluster.replica(1);
    const third = cluster.replica(2);
    const open = openEventStream(third, { token: session.accessToken });
    await waitFor(async () => open.messages.length > 0 || undefined, {
      timeoutMs: 5_000,
      description: 'the first message',
    });
    expectStatus(
      'signing out',
      await second.call({ method: 'POST', path: '/v1/session/end', body: {}, token: session.accessToken }),
      200,
    );
    await open.ended;
    expect(open.text()).toContain('SESSION_EXPIRED');
    for (const replica of cluster.replicas)
      await waitFor(
        async () => {
          expect(statusAndCode(await replica.call({ path: '/v1/cluster', token: session.accessToken }))).toEqual([
            401,
            'SESSION_EXPIRED',
          ]);
          return true;
        },
        { timeoutMs: PROPAGATION_TIMEOUT_MS, description: `${replica.name} to reject the revoked session` },
      );
    expect(
      statusAndCode(await first.call({ method: 'POST', path: '/v1/session/refresh', headers: { cookie } })),
    ).toEqual([401, 'UNAUTHENTICATED']);
  });
});

const statusAndCode = (response: { status: number; text: string; headers: object; durationMs: number }) => {
  const problem = ProblemSchema.safeParse(parseJsonBody({ ...response, headers: {} }));
  return [response.status, problem.success ? problem.data.code : response.text.slice(0, 80)];
};

type Message = ReturnType<typeof EventsMessageSchema.parse> & { readonly id: string };

/** Reads the server-sent event stream until it ends or is stopped. */
const openEventStream = (replica: Replica, options: { readonly token: string; readonly lastId?: string }) => {
  const stop = new AbortController();
  const messages: Message[] = [];
  let text = '';
  const read = async (): Promise<void> => {
    const headers = {
      authorization: `Bearer ${options.token}`,
      ...(options.lastId === undefined ? {} : { 'last-event-id': options.lastId }),
    };
    const response = await fetch(`${replica.publicUrl}/v1/events/watch`, { headers, signal: stop.signal });
    if (response.status !== 200 || response.body === null)
      throw new Error(`the event stream of ${replica.name} returned status ${response.status}`);
    const decoder = new TextDecoder();
    for await (const chunk of response.body) {
      text += decoder.decode(chunk, { stream: true });
      messages.splice(0, messages.length, ...parseMessages(text));
    }
  };
  return {
    messages,
    subjects: () => messages.flatMap(({ events }) => events.map(({ subject }) => subject)),
    text: () => text,
    stop: () => stop.abort(),
    ended: read().catch(() => undefined),
  };
};

const parseMessages = (text: string): readonly Message[] =>
  text
    .split('\n\n')
    .slice(0, -1)
    .flatMap((block) => {
      const [, id, data] = /^id: (.*)\ndata: (.*)$/m.exec(block) ?? [];
      return id === undefined || data === undefined ? [] : [{ ...EventsMessageSchema.parse(JSON.parse(data)), id }];
    });
