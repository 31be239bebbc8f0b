// Tests how the reporter stores job logs and progress in a real etcd.

// @module-tag extended
import { setMaxListeners } from 'node:events';
import { JOB_LOG_MAX_BYTES } from '@quorate/core/api/job-log';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { readLog } from '../store/log-store';
import { readProgress } from '../store/progress-store';
import { registerWorker, unregisterWorker } from '../store/worker-store';
import { createWriteChannel } from '../store/write-channel';
import { createReporter } from './report';

const NEVER = new AbortController().signal;
const poll = { timeout: 15_000, interval: 20 };
let server: ServiceEtcd;
let cleanups: (() => void)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.47.11' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(() => {
  for (const end of cleanups) end();
  cleanups = [];
});

const newId = () => `abc123405${Date.now().toString(36).padStart(9, '0')}${randomHex(4)}`.slice(0, 27);
const register = (name: string) =>
  registerWorker(
    server.client,
    { id: `${name}-${randomHex(6)}`, ttlSeconds: 60, record: { v: 1, replica: name, startedAtMs: 0 } },
    NEVER,
  );
const makeDeps = (name: string) => ({
  etcd: server.client,
  clock: systemClock,
  logger: silentLogger,
  channel: makeChannel(name),
});
const makeChannel = (name: string) => createWriteChannel(server.client, `${name}-${randomHex(4)}-l0`);
const start = async (name: string) => {
  const worker = await register(name);
  const session = new AbortController();
  setMaxListeners(0, session.signal);
  cleanups.push(() => session.abort());
  return { worker, reporter: createReporter({ ...makeDeps(name), worker }, session.signal) };
};
const readLines = async (id: string, after = 0, limit = 1_000) => readLog(server.client, { id, after, limit }, NEVER);
const readTexts = async (id: string) => (await readLines(id)).lines.map(({ text }) => text);

describe('log lines from a handler', () => {
  it("are dropped for users' jobs, but not for Quorate's own, while the database is full", async () => {
    const session = new AbortController();
    cleanups.push(() => session.abort());
    const deps = { ...makeDeps('full'), worker: await register('full'), admitOutput: async () => false };
    const reporter = createReporter(deps, session.signal);
    for (const isUserJob of [true, false]) {
      const id = newId();
      const report = reporter.open({ id, number: 1, isFirst: true, isUserJob });
      report.log('one');
      await report.end();
      expect(await readTexts(id)).toEqual(isUserJob ? [] : ['one']);
    }
  });

  it('are stored in order, with the first line written immediately, and continue across attempts', async () => {
    const { reporter } = await start('n1');
    const id = newId();
    const first = reporter.open({ id, number: 1, isFirst: true });
    first.log('one');
    await expect.poll(() => readTexts(id), poll).toEqual(['one']);
    first.log('two\nthree', 'err');
    await first.end();
    // Another worker has no cached state and must append to the existing log.
    const { reporter: other } = await start('n2');
    const second = other.open({ id, number: 2, isFirst: false });
    second.log('four', 'note');
    await second.end();
    const { lines, dropped } = await readLines(id);
    expect(lines.map(({ seq, attempt, stream, text }) => [seq, attempt, stream, text])).toEqual([
      [1, 1, 'out', 'one'],
      [2, 1, 'err', 'two'],
      [3, 1, 'err', 'three'],
      [4, 2, 'note', 'four'],
    ]);
    expect(dropped).toBe(0);
  });

  it('can be read in pages from any line', async () => {
    const { reporter } = await start('n1');
    const id = newId();
    const report = reporter.open({ id, number: 1, isFirst: true });
    for (let n = 1; n <= 700; n += 1) report.log(`line ${n}`.padEnd(60));
    await report.end();
    const seen: number[] = [];
    for (let after = 0, more = true; more; after = seen.at(-1) ?? 0) {
      const page = await readLines(id, after, 70);
      seen.push(...page.lines.map(({ seq }) => seq));
      more = page.more;
    }
    expect(seen).toEqual(Array.from({ length: 700 }, (_, n) => n + 1));
    expect((await readLines(id, 700)).lines).toEqual([]);
    expect((await readLines(id, 5_000)).lines).toEqual([]);
  });

  it('stay within the size limit by dropping the oldest lines, which are counted', async () => {
    const { reporter } = await start('n1');
    const id = newId();
    const report = reporter.open({ id, number: 1, isFirst: true });
    const total = 700;
    for (let n = 1; n <= total; n += 1) {
      report.log(`${n} `.padEnd(1_000, 'x'));
      // Wait for the writes, so that the buffer drops no lines.
      if (n % 40 === 0)
        await expect.poll(async () => (await readLastLineNumber(id)) >= n, { timeout: 15_000, interval: 5 }).toBe(true);
    }
    await report.end();
    const { lines, dropped } = await readLines(id);
    expect(lines.at(-1)?.text.trimEnd().startsWith(`${total} `)).toBe(true);
    expect(lines.length + dropped).toBe(total);
    expect(lines.map(({ seq }) => seq)).toEqual(
      Array.from({ length: lines.length }, (_, index) => dropped + 1 + index),
    );
    const bytes = lines.reduce((sum, { text }) => sum + text.length, 0);
    expect(bytes).toBeLessThanOrEqual(JOB_LOG_MAX_BYTES);
    expect(bytes).toBeGreaterThan(JOB_LOG_MAX_BYTES * 0.8);
  }, 60_000);
  const readLastLineNumber = async (id: string) => (await readLines(id, 0, 100_000)).lines.at(-1)?.seq ?? 0;

  it('need few writes during a flood, which keeps the last lines and counts the dropped ones', async () => {
    const { reporter } = await start('n1');
    const id = newId();
    const before = (await server.client.range({ prefix: keys.jobs.logs(id) })).revision;
    const report = reporter.open({ id, number: 1, isFirst: true });
    const total = 50_000;
    for (let n = 1; n <= total; n += 1) report.log(`line ${n}`);
    await report.end();
    const { lines, dropped, revision } = await readLines(id, 0, 100_000);
    const notes = lines.filter(({ stream }) => stream === 'note');
    expect(lines.length - notes.length + dropped).toBe(total);
    expect(notes[0]?.text).toMatch(/^dropped \d+ log line/);
    expect(lines.at(-1)?.text).toBe(`line ${total}`);
    expect(revision - before).toBeLessThan(20n);
  });

  it('are ignored after the attempt has ended', async () => {
    const { reporter } = await start('n1');
    const id = newId();
    const report = reporter.open({ id, number: 1, isFirst: true });
    report.log('in time');
    await report.end();
    report.log('late');
    expect(report.end()).toBeNull();
    expect(await readTexts(id)).toEqual(['in time']);
  });

  it('are batched across many jobs', async () => {
    const { reporter } = await start('n1');
    const ids = Array.from({ length: 60 }, newId);
    const before = (await server.client.range({ prefix: keys.jobs.logs('none') })).revision;
    await Promise.all(
      ids.map((id) => {
        const report = reporter.open({ id, number: 1, isFirst: true });
        report.log(`hello ${id}`);
        return report.end();
      }),
    );
    for (const id of ids) expect(await readTexts(id)).toEqual([`hello ${id}`]);
    const after = (await server.client.range({ prefix: keys.jobs.logs('none') })).revision;
    expect(after - before).toBeLessThan(15n);
  });
});

describe('the job log', () => {
  it("is not attached to the worker's lease", async () => {
    const { worker, reporter } = await start('n1');
    const id = newId();
    const report = reporter.open({ id, number: 1, isFirst: true });
    report.log('last words');
    await report.end();
    await unregisterWorker(server.client, worker, NEVER);
    expect(await readTexts(id)).toEqual(['last words']);
    const [chunk] = (await server.client.range({ prefix: keys.jobs.logs(id) })).kvs;
    expect(chunk?.lease).toBe(0n);
  });

  it('accepts no lines from a worker that has lost its lease', async () => {
    const { worker, reporter } = await start('n1');
    const id = newId();
    const report = reporter.open({ id, number: 1, isFirst: true });
    report.log('alive');
    await expect.poll(() => readTexts(id), poll).toEqual(['alive']);
    await unregisterWorker(server.client, worker, NEVER);
    report.log('from the dead');
    report.progress({ percent: 50, message: 'still here' });
    await report.end();
    expect(await readTexts(id)).toEqual(['alive']);
    expect((await readProgress(server.client, [id], NEVER)).size).toBe(0);
  });

  it('is not modified if it is unreadable', async () => {
    const { reporter } = await start('n1');
    const id = newId();
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.jobs.logChunk(id, 1), value: new TextEncoder().encode('{') }],
    });
    const report = reporter.open({ id, number: 2, isFirst: false });
    report.log('nowhere to go');
    await report.end();
    expect(await readLines(id)).toMatchObject({ lines: [] });
  });
});

describe('job progress', () => {
  const readJobProgress = async (id: string) => (await readProgress(server.client, [id], NEVER)).get(id) ?? null;

  it('stores only the latest value, rate-limited and clamped, and is deleted when the attempt ends', async () => {
    const { reporter } = await start('n1');
    const id = newId();
    const report = reporter.open({ id, number: 1, isFirst: true });
    report.progress({ percent: 1, message: 'started' });
    await expect.poll(() => readJobProgress(id), poll).toEqual({ percent: 1, message: 'started' });
    const { createRevision } = (await server.client.get(keys.jobs.progress(id))) ?? {};
    for (let n = 0; n < 10_000; n += 1) report.progress({ percent: n / 100, message: 'on the way' });
    report.progress({ percent: 250, message: 'x'.repeat(5_000) });
    await expect.poll(() => readJobProgress(id), poll).toEqual({ percent: 100, message: 'x'.repeat(256) });
    const kv = await server.client.get(keys.jobs.progress(id));
    expect((kv?.modRevision ?? 0n) - (createRevision ?? 0n)).toBe(1n);
    await report.end();
    expect(await readJobProgress(id)).toBeNull();
  });

  it("expires with the worker's lease", async () => {
    const { worker, reporter } = await start('n1');
    const id = newId();
    reporter.open({ id, number: 1, isFirst: true }).progress({ percent: null, message: 'looking' });
    await expect.poll(() => readJobProgress(id), poll).toEqual({ percent: null, message: 'looking' });
    await unregisterWorker(server.client, worker, NEVER);
    expect(await readJobProgress(id)).toBeNull();
  });
});
