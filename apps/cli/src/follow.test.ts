// Tests `quorate cluster events` and its `--follow` option against the daemon's admin socket with fake services.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { QuorateEvent } from '@quorate/core/events/event';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { withMiddleware } from '@quorate/daemon/api/testing/with-middleware';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

let directory: string;
let fake: ApiServices;
let socket: AdminSocket;
let probes = 0;
const list = vi.fn<ApiServices['events']['list']>(async () => ({ events: [], nextCursor: null }));
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  list.mockClear();
  fake = withMiddleware({ events: { list } });
  probes = 0;
  const state = () => {
    probes += 1;
    return {} as never;
  };
  socket = await createAdminSocket({
    services: () => fake,
    local: { restart: () => undefined, state },
    logger: silentLogger,
  });
  await socket.listen(path.join(directory, 's'));
});
afterEach(async () => {
  await socket.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});
const quorate = (args: readonly string[], options?: CommandOptions) =>
  runCommand(['--socket', path.join(directory, 's'), ...args], options);
const event = (id: string, subject = 'n2'): QuorateEvent => ({
  v: 1,
  id,
  type: 'member.promoted',
  event_src_id: 'n1',
  subjectId: null,
  project: null,
  at: '2026-01-02T03:04:05.000Z',
  subject,
  detail: `the ${id}`,
});

it('an idle watch over the admin socket passes its health checks and is not reported as lost', async () => {
  const stop = new AbortController();
  // Watch events, because the cluster status stream sends regular updates and is never idle.
  const follow: ApiServices['events']['follow'] = async function* () {
    yield { id: '1', message: { kind: 'reset', events: [event('e1')] } };
    await vi.waitUntil(() => probes > 1, { timeout: 15_000 });
    yield { id: '2', message: { kind: 'events', events: [event('e2')] } };
  };
  fake = { ...fake, events: { ...fake.events, follow } };
  const { status, out, err } = await quorate(['cluster', 'events', '--follow', '--json'], {
    signal: stop.signal,
    onOut: (all) => {
      if (all.includes('e2')) stop.abort();
    },
  });
  expect([status, err, out.trim().split('\n').length]).toEqual([130, '', 2]);
});

it('--follow prints the latest events oldest first, then each new event once, even after a reset', async () => {
  const stop = new AbortController();
  const follow: ApiServices['events']['follow'] = async function* () {
    yield { id: '1', message: { kind: 'reset', events: [event('e3'), event('e2'), event('e1')] } };
    yield { id: '2', message: { kind: 'events', events: [event('e4'), event('e5', 'n3')] } };
    yield { id: '3', message: { kind: 'reset', events: [event('e6'), event('e5', 'n3'), event('e4')] } };
  };
  fake = { ...fake, events: { ...fake.events, follow } };
  const untilSixth = (all: string) => {
    if (all.includes('e6')) stop.abort();
  };
  const all = await quorate(['cluster', 'events', '--follow', '--limit', '2', '--json'], {
    signal: stop.signal,
    onOut: untilSixth,
  });
  expect(
    all.out
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as QuorateEvent).id),
  ).toEqual(['e2', 'e3', 'e4', 'e5', 'e6']);
  expect(all.status).toBe(130);
});

it('--follow prints only the events of the given --subject', async () => {
  const stop = new AbortController();
  const follow: ApiServices['events']['follow'] = async function* () {
    yield { id: '1', message: { kind: 'reset', events: [event('e2', 'n3'), event('e1')] } };
  };
  fake = { ...fake, events: { ...fake.events, follow } };
  const { out } = await quorate(['cluster', 'events', '--follow', '--subject', 'n3'], {
    signal: stop.signal,
    onOut: () => stop.abort(),
  });
  expect(out).toBe('2026-01-02 03:04:05 UTC  member.promoted  n3  the e2  (n1)\n');
});

it('the same filters apply on the server for a list and in the CLI for --follow', async () => {
  const options = ['--type', 'leader, member.promoted', '--subject', 'n2', '--replica', 'n1', '--text', 'THE e'];
  await quorate(['cluster', 'events', ...options]);
  expect(list.mock.calls[0]?.[0]).toMatchObject({
    limit: 50,
    type: 'leader,member.promoted',
    subject: 'n2',
    replica: 'n1',
    text: 'THE e',
  });
  const stop = new AbortController();
  const follow: ApiServices['events']['follow'] = async function* () {
    const others = [
      { ...event('e3'), event_src_id: 'n2' },
      { ...event('e4'), type: 'member.removed' as const },
      event('e5', 'n3'),
      { ...event('e6'), detail: 'else' },
    ];
    yield { id: '1', message: { kind: 'reset', events: [...others, event('e2')] } };
  };
  fake = { ...fake, events: { ...fake.events, follow } };
  const { out } = await quorate(['cluster', 'events', '--follow', '--json', ...options], {
    signal: stop.signal,
    onOut: () => stop.abort(),
  });
  expect(out.trim().split('\n')).toHaveLength(1);
  expect(JSON.parse(out)).toEqual(event('e2'));
});

it('rejects an unknown event type instead of printing no events', async () => {
  for (const type of ['leadr', 'member.', 'leader,,member', '']) {
    expect(await quorate(['cluster', 'events', '--type', type])).toMatchObject({
      status: 64,
      err: expect.stringContaining('unknown event type'),
    });
  }
});
