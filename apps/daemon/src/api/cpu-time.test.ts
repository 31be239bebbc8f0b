// Tests the limits on CPU time on a real public listener, with handlers that are slow on purpose. The limiter's clock
// advances only while the limiter sleeps, so no budget refills on a slow host.
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { createNodeClient } from '@quorate/client/node-client';
import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createCpuLimiter } from '../platform/budgets/cpu-limiter';
import { createRequestLimiter } from '../platform/budgets/request-limiter';
import { createThreadMeter } from '../platform/budgets/thread-meter';
import type { Actor } from '../platform/rpc/actor';
import type { ApiServices } from '../platform/rpc/services';
import type { AppRouter } from './router';
import { actor } from './testing/actor';
import { servePublic } from './testing/serve-public';
import { type SomeServices, withMiddleware } from './testing/with-middleware';

const member = (name: string, project = 'shop') =>
  actor({ name, id: name, budgetOwner: name, role: 'member', projectRoles: { [project]: 'developer' } });
const CALLERS: Readonly<Record<string, Actor>> = {
  eve: member('eve'),
  eveToken: { ...member('eve'), id: 'token', cpuOwner: 'eve' },
  ada: member('ada'),
  bob: member('bob'),
  joe: member('joe', 'blog'),
  viewer: actor({ id: 'viewer', role: 'viewer' }),
  scoped: actor({ id: 'scoped', scopes: ['kv'] }),
  admin: actor(),
};

/** Replaces the clocks that the meter reads. `work` holds the thread, by default for more than a user's burst. */
const useSlowWork = () => {
  const used = { elapsedMs: Math.ceil(performance.now()), cpuMs: 0 };
  const spies = [
    vi.spyOn(performance, 'now').mockImplementation(() => used.elapsedMs),
    vi.spyOn(process, 'threadCpuUsage').mockImplementation(() => ({ user: used.cpuMs * 1_000, system: 0 })),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  return vi.fn((elapsedMs = 12_000, cpuMs: number = elapsedMs): void => {
    used.elapsedMs += elapsedMs;
    used.cpuMs += cpuMs;
  });
};

/** Starts a listener on which `handler` runs in the procedures `projects.list` and `kv.put`. */
const serve = async (handler: () => unknown, override: SomeServices = {}) => {
  const time = { ms: 0 };
  const rest = vi.fn(async (ms: number) => {
    const untilMs = time.ms + ms;
    await nextTurn();
    time.ms = Math.max(time.ms, untilMs);
  });
  const clock = { monotonic: () => time.ms, sleep: rest };
  const getProject = (name: string) => ({ name, spec: { budgets: {} } });
  const cpu = createCpuLimiter({ clock, getProject });
  const list = async () => ({ items: [], unreadable: [] });
  const put: ApiServices['kv']['put'] = async ({ key }) => ({ key, version: 1 });
  const slow =
    <A extends unknown[], R>(original: (...args: A) => Promise<R>) =>
    async (...args: A) => {
      await handler();
      return original(...args);
    };
  const services = withMiddleware({
    cpu,
    budgets: createRequestLimiter({ clock, getProject }),
    authenticate: { byBearer: (secret) => CALLERS[secret] ?? null },
    projects: { list: slow(list) },
    securityGroups: { list },
    kv: { put: slow(put) },
    ...override,
  });
  const { url, close } = await servePublic({ services: () => services });
  onTestFinished(close);
  const send = async (caller: string | null, path = '/v1/projects', init: RequestInit = {}) => {
    const headers = { 'content-type': 'application/json', ...(caller && { authorization: `Bearer ${caller}` }) };
    const response = await fetch(`${url}${path}`, { ...init, headers });
    return { status: response.status, text: await response.text(), retryAfter: response.headers.get('retry-after') };
  };
  const isLimited = async (caller: string) => (await send(caller, '/v1/security-groups')).status === 429;
  return { url, send, isLimited, rest, time };
};
const toBatch = (procedure: string): string => `/trpc/${Array(8).fill(procedure).join()}?batch=1&input={}`;

describe('a slow handler', () => {
  it.each(['/v1/projects', '/trpc/projects.list', toBatch('projects.list')])(
    'runs once for a burst of %s with several tokens',
    async (path) => {
      const work = useSlowWork();
      const { send, isLimited, time } = await serve(work);
      await Promise.all(['eve', 'eveToken', 'eve', 'eveToken'].map((caller) => send(caller, path)));
      expect(work).toHaveBeenCalledOnce();
      const { text, retryAfter } = await send('eve');
      expect(text).toContain('quorate project set shop --budget cpuSecondsPerMinute=LIMIT');
      expect([await isLimited('ada'), await isLimited('joe')]).toEqual([false, false]);
      time.ms += Number(retryAfter) * 1_000;
      expect(await isLimited('eve')).toBe(false);
    },
  );

  it('is charged after it has waited, even if it fails', async () => {
    const work = useSlowWork();
    const { send, isLimited } = await serve(async () => {
      await sleep(1);
      work();
      throw new AppError('INVALID_INPUT', { message: 'invalid' });
    });
    await send('viewer', toBatch('projects.list'));
    // On a slow host, the first call's turn can end while that call waits.
    expect(work.mock.calls.length).toBeLessThanOrEqual(2);
    expect(await isLimited('viewer')).toBe(true);
  });

  it('is charged after its client has disconnected', async () => {
    const work = useSlowWork();
    const client = new AbortController();
    const { send, isLimited } = await serve(async () => {
      client.abort();
      await isLimited('admin');
      work();
    });
    await expect(send('eve', undefined, { signal: client.signal })).rejects.toThrow();
    await expect.poll(() => isLimited('eve'), { timeout: 30_000 }).toBe(true);
  });

  it('uses up the budget of its own project only', async () => {
    const { send, isLimited } = await serve(useSlowWork());
    for (const caller of ['eve', 'ada', 'admin']) await send(caller);
    expect(await Promise.all(['bob', 'joe', 'admin'].map(isLimited))).toEqual([true, false, false]);
  });

  it('is charged to the address of an anonymous client, whose health checks continue', async () => {
    const work = useSlowWork();
    const options = () => {
      work(60_000);
      return { needsSetup: false, oidc: null };
    };
    const { send, isLimited } = await serve(work, { session: { options } });
    expect((await send(null, toBatch('session.start'))).text).toContain('too much CPU time');
    expect(work).toHaveBeenCalledOnce();
    expect([(await send(null, '/healthz')).status, await isLimited('eve')]).toEqual([200, false]);
  });

  it('delays the key-value calls on the WebSocket of a token with scopes, and rejects none', async () => {
    const work = useSlowWork();
    const startTimes = new Set<number>();
    const { url, time } = await serve(() => {
      startTimes.add(time.ms);
      work();
    });
    const { kv } = createNodeClient<AppRouter>({ endpoints: [url], credentials: 'scoped' }).api;
    await Promise.all(['a', 'b', 'c'].map((key) => kv.put.mutate({ key, value: 'x' })));
    expect(startTimes.size).toBe(3);
  });

  it('uses no budget while the host runs other programs', async () => {
    const work = useSlowWork();
    const { send, isLimited, rest } = await serve(() => work(600_000, 5));
    await send('eve');
    expect(await isLimited('eve')).toBe(false);
    expect(rest.mock.calls.map(([ms]) => ms)).toEqual([5_000]);
  });
});

describe('the work outside a handler', () => {
  const post = { method: 'POST', body: '{"marker":1}' };
  it.each([
    ['parse', '/v1/vms', post],
    ['parse', '/trpc/vms.create', post],
    ['stringify', '/v1/projects', {}],
    ['stringify', '/trpc/projects.list', {}],
  ] as const)('is charged for JSON.%s of %s', async (method, path, init) => {
    const work = useSlowWork();
    const { send, isLimited } = await serve(() => undefined);
    const original = JSON[method];
    const spy = vi.spyOn(JSON, method).mockImplementation((input: string) => {
      const output = original(input);
      if (input === post.body || String(output).includes('"unreadable"')) work();
      return output;
    });
    await send('viewer', path, init).finally(() => spy.mockRestore());
    expect(await isLimited('viewer')).toBe(true);
  });

  it.each(['/v1/events/watch', '/trpc/events.watch'])('ends the slow stream %s', async (path) => {
    const work = useSlowWork();
    const follow: ApiServices['events']['follow'] = async function* () {
      for (let count = 0; count < 10; count += 1) {
        await nextTurn();
        work();
        yield { id: String(count), message: { kind: 'events', events: [] } };
      }
    };
    const { send } = await serve(work, { events: { follow } });
    expect((await send('viewer', path)).text).toContain('RATE_LIMITED');
    expect(work).toHaveBeenCalledTimes(3);
  });
});

describe('the meter', () => {
  const measure = async (meter: ReturnType<typeof createThreadMeter>, work: () => Promise<unknown>) => {
    let totalMs = 0;
    const { run, close } = meter(({ cpuMs }) => {
      totalMs += cpuMs;
    });
    await run(work).finally(close);
    return totalMs;
  };

  it('counts neither waiting, nor other callers, nor a loop that the work starts', async () => {
    const work = useSlowWork();
    const meter = createThreadMeter();
    const repeat = (ms: number) => async () => {
      const stop = new AbortController();
      runLoop({ name: 'cache', everyMs: 1, signal: stop.signal, logger: silentLogger, run: () => work() });
      for (let count = 0; count < 3; count += 1) {
        setImmediate(work);
        await nextTurn()
          .then(() => JSON.parse(''))
          .catch(() => work(ms));
      }
      stop.abort();
    };
    expect(await Promise.all([10, 200].map((ms) => measure(meter, repeat(ms))))).toEqual([30, 600]);
  });

  it('counts a busy loop with the real clocks', async () => {
    const usedMs = await measure(createThreadMeter(), async () => {
      await nextTurn();
      const startMs = performance.now();
      for (
        const start = process.threadCpuUsage();
        process.threadCpuUsage(start).user < 20_000 || performance.now() < startMs + 20;
      );
    });
    expect(usedMs).toBeGreaterThanOrEqual(20);
  });
});
