/**
 * Somebody signs in at one replica and goes on at the others: the access token is good everywhere, for pages of the cluster and for no other;
 * the stream of events resumes where it stopped after its replica was killed; signing out on one replica is signing out on all.
 */
import { EventsMessageSchema } from '@quorate/core/api/events';
import { type SessionAnswer, SessionAnswerSchema } from '@quorate/core/api/session';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { jsonOf } from '../harness/http';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

/** Until another replica has heard of what one of them was told. */
const HEARD_WITHIN_MS = 10_000;

describe('a session', () => {
  const present = useCluster('access-anywhere', { count: 3, founders: 3, block: 29, story: true });
  let session: SessionAnswer;
  let cookie: string;
  let lastId: string;

  it('begins at one replica and is good on all, for pages of the cluster alone', { timeout: 120_000 }, async () => {
    const cluster = present();
    const first = await cluster.found();
    const body = { userName: ADMINISTRATOR, password: readPassword(first) };
    const answer = await first.call({
      method: 'POST',
      path: '/v1/session',
      body,
      headers: { origin: first.publicUrl },
    });
    session = SessionAnswerSchema.parse(expectStatus('signing in', answer, 201));
    cookie = answer.headers['set-cookie']?.[0]?.split(';')[0] ?? '';
    expect(answer.headers['set-cookie']?.[0]).toMatch(/; HttpOnly; SameSite=Strict$/);
    for (const replica of cluster.replicas) {
      const mint = (origin: string) =>
        replica.call({
          method: 'POST',
          path: '/v1/nodes/join-tokens',
          body: { kind: 'cluster' },
          token: session.accessToken,
          headers: { origin },
        });
      const minted = await waitFor(
        async () => mint(first.publicUrl).then((got) => (got.status === 201 ? got : undefined)),
        {
          timeoutMs: HEARD_WITHIN_MS,
          what: `${replica.name} to know the session`,
        },
      );
      if (replica !== first) expect(minted.headers['access-control-allow-origin']).toBe(first.publicUrl);
      expect(codeOf(await mint('https://evil.example'))).toEqual([403, 'CROSS_SITE']);
    }
  });

  it('follows events over the death of its replica, without a gap and without a repeat', {
    timeout: 60_000,
  }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const second = cluster.replica(1);
    const before = follow(first, { token: session.accessToken });
    await waitFor(async () => before.messages.length > 0 || undefined, { timeoutMs: 5_000, what: 'the first message' });
    const seen = await cluster.mint(second, { name: 'seen' });
    await waitFor(async () => before.subjects().includes(seen.token.id) || undefined, {
      timeoutMs: 5_000,
      what: 'the event of a token',
    });
    await first.killAll();
    await before.ended;
    lastId = before.messages.at(-1)?.id ?? '';
    const missed: string[] = [];
    for (const name of ['missed 1', 'missed 2']) {
      const minted = await waitFor(() => cluster.mint(second, { name }).catch(() => undefined), {
        timeoutMs: 20_000,
        what: 'the others to elect a leader',
      });
      missed.push(minted.token.id);
    }
    const after = follow(second, { token: session.accessToken, lastId });
    const created = () =>
      after.messages.flatMap(({ events }) =>
        events.filter(({ type }) => type === 'token.created').map(({ subject }) => subject),
      );
    await waitFor(async () => created().length >= missed.length || undefined, {
      timeoutMs: 5_000,
      what: 'what was missed',
    });
    const live = await cluster.mint(second, { name: 'live' });
    await waitFor(async () => created().includes(live.token.id) || undefined, {
      timeoutMs: 5_000,
      what: 'what happens now',
    });
    expect(created()).toEqual([...missed, live.token.id]);
    expect(new Set(after.messages.map(({ kind }) => kind))).toEqual(new Set(['news']));
    after.stop();
    first.start();
    await first.waitReady();
  });

  it('ends on all replicas when it ends on one, open streams included', { timeout: 40_000 }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const second = cluster.replica(1);
    const third = cluster.replica(2);
    const open = follow(third, { token: session.accessToken });
    await waitFor(async () => open.messages.length > 0 || undefined, { timeoutMs: 5_000, what: 'the first message' });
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
          expect(codeOf(await replica.call({ path: '/v1/cluster', token: session.accessToken }))).toEqual([
            401,
            'SESSION_EXPIRED',
          ]);
          return true;
        },
        { timeoutMs: HEARD_WITHIN_MS, what: `${replica.name} to know that the session has ended` },
      );
    expect(codeOf(await first.call({ method: 'POST', path: '/v1/session/refresh', headers: { cookie } }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
  });
});

const codeOf = (answer: { status: number; text: string; headers: object; durationMs: number }) => {
  const problem = ProblemSchema.safeParse(jsonOf({ ...answer, headers: {} }));
  return [answer.status, problem.success ? problem.data.code : answer.text.slice(0, 80)];
};

type Message = ReturnType<typeof EventsMessageSchema.parse> & { readonly id: string };

/** Reads the stream of events until it ends or is stopped. */
const follow = (replica: Replica, from: { readonly token: string; readonly lastId?: string }) => {
  const stop = new AbortController();
  const messages: Message[] = [];
  let text = '';
  const read = async (): Promise<void> => {
    const headers = {
      authorization: `Bearer ${from.token}`,
      ...(from.lastId === undefined ? {} : { 'last-event-id': from.lastId }),
    };
    const response = await fetch(`${replica.publicUrl}/v1/events/watch`, { headers, signal: stop.signal });
    if (response.status !== 200 || response.body === null)
      throw new Error(`the stream of ${replica.name} answered ${response.status}`);
    const decoder = new TextDecoder();
    for await (const chunk of response.body) {
      text += decoder.decode(chunk, { stream: true });
      messages.splice(0, messages.length, ...parse(text));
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

const parse = (text: string): readonly Message[] =>
  text
    .split('\n\n')
    .slice(0, -1)
    .flatMap((block) => {
      const [, id, data] = /^id: (.*)\ndata: (.*)$/m.exec(block) ?? [];
      return id === undefined || data === undefined ? [] : [{ ...EventsMessageSchema.parse(JSON.parse(data)), id }];
    });
