// Tests `quorate job schedule`. `view/schedules.test.ts` covers the states that take time or a fault to reach.

import { describe, expect, it } from 'vitest';
import type { CommandOptions } from './testing/run-command';
import { useSimulatedReplica } from './testing/simulated-replica';

/** No simulated host has this name, so a request to it fails. */
const UNKNOWN_URL = 'https://nowhere.example/';

const replica = useSimulatedReplica();
const quorate = (args: string, options?: CommandOptions) => replica.run(`job schedule ${args}`, options);
const show = async (name: string) => (await replica.runForJson(`job schedule show ${name}`)).schedule;
const setCron = (name: string, cron: string, options = '') =>
  replica.runForJson(['job', 'schedule', 'set', name, '--cron', cron, ...options.split(' ').filter(Boolean)]);

describe('quorate job schedule list and show', () => {
  it('print the schedules that exist', async () => {
    expect((await quorate('list')).out).toMatch(/^No schedules found\. Create one with "quorate job schedule set/);
    const { schedule } = await setCron('listed', '0 3 * * *', '--zone Europe/Berlin --kind a.b');
    expect((await quorate('list')).out).toMatch(/^listed +0 3 \* \* \* \(Europe\/Berlin\) +a\.b +(in .*|now) +never$/m);
    expect((await quorate('show listed')).out).toMatch(/state +active.*next runs\n/s);
    expect(await show('listed')).toMatchObject({ name: 'listed', etag: schedule.etag });
    expect((await quorate('show none')).status).toBe(65);
  });
});

describe('quorate job schedule set', () => {
  it('creates a schedule from the options', async () => {
    const changes = await replica.recordChanges(async () => {
      await quorate('set ping --every 5m --kind a.b --payload {"url":"u"} --missed skip --overlap skip');
      await setCron('night', '0 3 * * *', '--zone Europe/Berlin --kind a.b --queue mail --attempts 2 --paused');
    });
    expect(await show('ping')).toMatchObject({
      timing: { everyMs: 300_000 },
      job: { kind: 'a.b', payload: { url: 'u' }, queue: 'default' },
      missed: 'skip',
      overlap: 'skip',
      isPaused: false,
    });
    expect(await show('night')).toMatchObject({
      timing: { cron: '0 3 * * *', zone: 'Europe/Berlin' },
      job: { kind: 'a.b', queue: 'mail', retry: { attempts: 2 } },
      missed: 'once',
      isPaused: true,
    });
    expect(changes[0]?.input).not.toHaveProperty('ifMatch');
  });

  it('keeps the unspecified fields of an existing schedule and sends its etag, unless --replace is passed', async () => {
    const job = `--kind http.request --payload {"url":"${UNKNOWN_URL}"} --queue mail --priority 2 --replica host-0 --attempts 3`;
    await setCron('nightly', '0 3 * * *', `--zone Europe/Berlin ${job} --timeout 1m --missed all --overlap skip`);
    const before = await show('nightly');
    const unchanged = { job: before.job, missed: 'all', overlap: 'skip', isPaused: false };
    expect(await replica.recordChanges(() => setCron('nightly', '30 4 * * *'))).toMatchObject([
      { input: { ifMatch: before.etag } },
    ]);
    expect(await show('nightly')).toMatchObject({
      ...unchanged,
      timing: { cron: '30 4 * * *', zone: 'Europe/Berlin' },
    });
    await quorate('set nightly --zone UTC --timeout 5m');
    expect(await show('nightly')).toMatchObject({
      ...unchanged,
      timing: { cron: '30 4 * * *', zone: 'UTC' },
      job: { ...before.job, timeoutMs: 300_000 },
    });
    const [replacement] = await replica.recordChanges(() => quorate('set nightly --replace --every 1h --kind c.d'));
    expect(replacement?.input).not.toHaveProperty('ifMatch');
    expect(await show('nightly')).toMatchObject({
      timing: { everyMs: 3_600_000 },
      job: { kind: 'c.d', queue: 'default', priority: 5, replica: null, timeoutMs: null, retry: null },
      missed: 'once',
      overlap: 'allow',
    });
    expect((await show('nightly')).job.payload).toEqual({});
  });

  it('keeps an existing interval', async () => {
    await quorate('set often --every 90s --kind a.b --queue mail');
    await quorate('set often --kind c.d');
    expect(await show('often')).toMatchObject({ timing: { everyMs: 90_000 }, job: { kind: 'c.d', queue: 'mail' } });
    expect((await quorate('set often --zone UTC')).err).toContain('uses a fixed interval');
  });

  it('rejects missing, invalid and conflicting options', async () => {
    const changes = await replica.recordChanges(async () => {
      expect((await quorate('set new --kind a.b')).err).toContain('it requires --kind and either --cron or --every');
      expect((await quorate('set new --every 1m')).err).toContain('it requires --kind');
      expect((await quorate('set new --every 1m --cron @daily --kind a.b')).status).toBe(64);
      expect((await quorate('set New! --every 1m --kind a.b')).err).toContain('must be 1 to 80 letters');
      expect((await quorate('set new --every often --kind a.b')).status).toBe(64);
    });
    expect(changes).toEqual([]);
  });
});

describe('quorate job schedule set --pause, resume, run and delete', () => {
  it('pause, resume and run a schedule, and print its new state', async () => {
    await quorate(`set hook --every 1d --kind http.request --payload {"url":"${UNKNOWN_URL}"} --attempts 1`);
    expect((await quorate('set hook --pause')).out).toMatch(/^hook {2}every \S+ {2}paused\n$/);
    expect((await quorate('set hook --resume')).out).toMatch(/^hook {2}every \S+ {2}(in .*|now)\n$/);
    expect((await quorate('run hook')).out).toMatch(/^\w+ {2}queued\n$/);
    expect(await quorate('run hook --wait')).toMatchObject({
      status: 10,
      out: expect.stringMatching(/^\w+ {2}failed {2}\w+: .*nowhere\.example/),
    });
    expect((await quorate('run none')).status).toBe(65);
  });

  it('require confirmation to delete a schedule, and send the etag that was shown', async () => {
    for (const name of ['first', 'second']) await quorate(`set ${name} --every 1d --kind a.b --paused`);
    const { etag } = await show('first');
    const changes = await replica.recordChanges(async () => {
      expect((await quorate('delete first')).err).toContain('CONFIRMATION_REQUIRED');
      expect((await quorate('delete first', { answer: 'second' })).status).toBe(64);
      expect((await quorate('delete first', { answer: 'first' })).out).toBe('deleted schedule first\n');
      expect((await quorate('delete second --yes --json')).out).toBe('{"name":"second"}\n');
    });
    expect(changes.map(({ input }) => input)).toEqual([{ name: 'first', ifMatch: etag }, { name: 'second' }]);
  });
});
