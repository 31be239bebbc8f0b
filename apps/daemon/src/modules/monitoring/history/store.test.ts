import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { VM_METRICS } from '@quorate/core/api/history-metrics';
import { TIERS } from '@quorate/core/history/grid';
import type { HistoryRow } from '@quorate/core/history/wire';
import { MINUTE_MS } from '@quorate/core/units';
import { silentLogger } from '@quorate/kit/logger';
import { addSample, createSummary } from '@quorate/kit/metric-summary';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { readProgram } from '../../../platform/testing/bundle-program';
import { fillGaps, type HistoryPeer } from './fill-gaps';
import { createHistoryStore, getGrowthBytes, type StoreOperations } from './store';
import { createStoreThread, type StoreThread } from './store-thread';

const DAY = 1_440;
const NOW = Date.parse('2026-11-21T00:00Z') / MINUTE_MS;
const nowMs = NOW * MINUTE_MS;
const metricIds = VM_METRICS.map(({ id }) => id);
const signal = new AbortController().signal;

const createDirectory = (): string => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-history-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
};

const toRow = (start: number, samples: readonly number[], fields: Partial<HistoryRow> = {}): HistoryRow => {
  const summary = createSummary(metricIds.length);
  for (const value of samples) addSample(summary, Array(metricIds.length).fill(value));
  const series = { kind: 'vm', subject: 'a', host: 'n1', name: 'web' } as const;
  return { ...series, start, minutes: 1, summary: summary.toString('base64'), ...fields };
};
const toQuery = (minutes: number, points = 360, atMs = nowMs) => ({
  range: { span: minutes * MINUTE_MS, points },
  nowMs: atMs,
  metricIds,
});

const openStore = ({ directory = createDirectory(), maxBytes = 2 ** 30, onReset = vi.fn() } = {}) => {
  const { use, close } = createHistoryStore({ directory, maxBytes }, onReset);
  onTestFinished(close);
  const call = async (name: keyof StoreOperations, args: unknown[]) =>
    use((store) => Reflect.apply(store[name], null, args));
  return {
    use,
    close,
    call: call as StoreThread['call'],
    write: (rows: readonly HistoryRow[], tier = 1, atMs = nowMs) => use((store) => store.write(tier, rows, atMs)),
    read: (query: ReturnType<typeof toQuery>, subject = 'a') => {
      const { grid, series } = use((store) => store.readSeries({ kind: 'vm', subject }, query));
      return { ...grid, average: series.cpuPercent?.average ?? [], maximum: series.cpuPercent?.maximum ?? [] };
    },
  };
};
type Store = ReturnType<typeof openStore>;

const asPeer = ({ call }: Store): HistoryPeer => ({
  readDigest: () => call('readDigest', [], signal),
  readRows: (input) => call('readRows', [input], signal),
});
const fill = (store: Store, peers: readonly HistoryPeer[], isStarting = false) =>
  fillGaps({ store, clock: { now: () => nowMs }, isStarting }, peers, signal);

/** Writes every step of every tier for the given VMs. */
const fillYear = (store: Store, subjects: readonly string[]): void => {
  for (const { stepMinutes, keptMinutes } of TIERS) {
    const starts = Array.from(
      { length: keptMinutes / stepMinutes },
      (_, index) => NOW - keptMinutes + index * stepMinutes,
    );
    const toRows = (start: number) => subjects.map((subject) => toRow(start, [5], { subject, minutes: stepMinutes }));
    store.write(starts.flatMap(toRows), stepMinutes);
  }
};

it('leaves the space that etcd, the guests and the health check of the disk need', () => {
  const GIB = 2 ** 30;
  const getGrowthGib = (freeGib: number, totalGib: number, etcdGib: number) =>
    getGrowthBytes({ freeBytes: freeGib * GIB, totalBytes: totalGib * GIB }, etcdGib * GIB) / GIB;
  expect([getGrowthGib(2, 40, 3), getGrowthGib(4, 40, 3), getGrowthGib(6, 1_000, 0)]).toEqual([0, 1, 1]);
});

describe('the history store', () => {
  it('keeps the highest sample and the weighted average at every resolution', () => {
    const store = openStore();
    store.write([toRow(NOW - 2, [100, 0, 0, 0, 0, 0]), toRow(NOW - 1, [10, 10])]);
    expect(store.read(toQuery(3))).toMatchObject({ average: [null, 16.667, 10], maximum: [null, 100, 10] });
    const reads = [10, 100, 365].map((days) => store.read(toQuery(days * DAY)));
    expect(reads.map(({ tierMinutes, average, maximum }) => [tierMinutes, average.at(-1), maximum.at(-1)])).toEqual([
      [30, 15, 100],
      [360, 15, 100],
      [DAY, 15, 100],
    ]);
  });

  it('counts a minute once, however often it arrives, and ignores the future', () => {
    const store = openStore();
    store.write([toRow(NOW - 2, [10]), toRow(NOW - 1, [30]), toRow(NOW + 5, [99])]);
    store.write([toRow(NOW - 1, [30])]);
    expect(store.read(toQuery(7 * DAY, 360, nowMs + 60 * MINUTE_MS)).average.filter(Boolean)).toEqual([20]);
  });

  it("joins a VM's hosts, and counts the VM for each host only while it ran there", () => {
    const store = openStore();
    store.write([toRow(NOW - 3, [80]), toRow(NOW - 2, [20], { host: 'n2' }), toRow(NOW - 1, [7], { subject: 'b' })]);
    expect(store.read(toQuery(3)).average).toEqual([80, 20, null]);
    const listHosted = (host: string, minutes: number) =>
      store
        .use(({ readHostedVms }) => readHostedVms(host, toQuery(minutes)))
        .vms.map(({ id, totals }) => `${id} ${totals[0]?.sum}`);
    expect(listHosted('n1', 3)).toEqual(['a 80', 'b 7']);
    expect(listHosted('n1', 2)).toEqual(['b 7']);
    expect(listHosted('n2', 3)).toEqual(['a 20']);
  });

  it.each([
    [1, DAY],
    [30, 10 * DAY],
    [360, 100 * DAY],
    [DAY, 365 * DAY],
  ])('separates a subject from a deleted one within a step of %i minutes', (tierMinutes, minutes) => {
    const store = openStore();
    const since = NOW - 1_000;
    // Each of the later minutes is in a different tier's part of the day.
    const later = [toRow(since, [10]), toRow(since + 15, [20]), toRow(NOW - 1, [30])];
    store.write([toRow(since - 100, [99]), toRow(since - 1, [99]), ...later]);
    const query = { ...toQuery(minutes), sinceMs: since * MINUTE_MS + 500 };
    const read = store.read(query);
    expect([read.tierMinutes, Math.max(...read.maximum.map(Number))]).toEqual([tierMinutes, 30]);
    const { vms } = store.use(({ readHostedVms }) => readHostedVms('n1', query));
    expect(vms[0]?.totals[0]).toEqual({ samples: 3, sum: 60, maximum: 30 });
  });

  it('stores a full year of a VM in less than 1 MiB', () => {
    const store = openStore();
    fillYear(store, ['a', 'b', 'c']);
    expect(store.read(toQuery(365 * DAY)).average).not.toContain(null);
    expect(store.use(({ getSize }) => getSize()).fileBytes / 3).toBeLessThan(2 ** 20);
  });

  it('deletes expired steps', () => {
    const store = openStore();
    store.write([toRow(NOW - 1, [1])]);
    const listTiersAfter = (days: number) => {
      store.write([], 1, nowMs + days * DAY * MINUTE_MS);
      return store.use(({ readDigest }) => readDigest()).steps.map(([tier]) => tier);
    };
    expect([1, 2, 40, 370].map(listTiersAfter)).toEqual([[1, 30, 360, DAY], [30, 360, DAY], [360, DAY], []]);
  });

  it('deletes the oldest steps above its size limit, and neither reads nor copies them afterwards', async () => {
    const directory = createDirectory();
    const full = openStore({ directory });
    fillYear(full, ['a']);
    const digest = full.use(({ readDigest }) => readDigest());
    full.close();
    const limited = openStore({ directory, maxBytes: 400_000 });
    expect(() => limited.write([])).toThrow('size limit');
    await vi.waitFor(() => limited.write([]), { interval: 1, timeout: 20_000 });
    expect(limited.use(({ getSize }) => getSize()).usedBytes).toBeLessThanOrEqual(400_000);
    expect(limited.read(toQuery(60)).average).not.toContain(null);
    expect(limited.read(toQuery(DAY))).toMatchObject({ tierMinutes: 30, average: Array(48).fill(5) });
    expect(limited.use(({ findGaps }) => findGaps(digest, nowMs))).toEqual([]);
  });

  it('replaces a corrupt file', () => {
    const directory = createDirectory();
    writeFileSync(join(directory, 'metrics-v1.db'), 'not a database'.repeat(1_000));
    const onReset = vi.fn();
    const store = openStore({ directory, onReset });
    store.write([toRow(NOW - 1, [4])]);
    expect(store.read(toQuery(1)).average).toEqual([4]);
    expect(onReset).toHaveBeenCalledOnce();
  });

  it('copies gaps from the replicas that respond, without counting a minute twice', async () => {
    const complete = openStore();
    const behind = openStore();
    const old = NOW - 3 * DAY;
    for (const store of [complete, behind]) {
      store.write([toRow(old, [10])], 1, (old + 1) * MINUTE_MS);
      store.write([toRow(NOW - 50, [10])]);
    }
    complete.write([toRow(old + 1, [50])], 1, (old + 2) * MINUTE_MS);
    // One step has more rows than a page.
    const others = Array.from({ length: 2_100 }, (_, index) => toRow(NOW - 49, [index], { subject: `vm-${index}` }));
    complete.write([...others, toRow(NOW - 49, [30])]);
    const down: HistoryPeer = { readDigest: () => Promise.reject(new Error('down')), readRows: vi.fn() };
    await fill(behind, [down, asPeer(complete)]);
    for (const minutes of [60, 7 * DAY, 365 * DAY])
      expect(behind.read(toQuery(minutes))).toEqual(complete.read(toQuery(minutes)));
    expect(behind.read(toQuery(7 * DAY)).average.filter(Boolean)).toEqual([30, 20]);
    expect(behind.read(toQuery(60), 'vm-2099').average).toContain(2_099);

    const readRows = vi.fn();
    await fill(behind, [{ ...asPeer(complete), readRows }]);
    expect(readRows).not.toHaveBeenCalled();
  });

  it('copies the last minute only to a replica that has just started', async () => {
    const complete = openStore();
    const restarted = openStore();
    complete.write([toRow(NOW - 1, [4])]);
    await fill(restarted, [asPeer(complete)]);
    expect(restarted.read(toQuery(1)).average).toEqual([null]);
    await fill(restarted, [asPeer(complete)], true);
    expect(restarted.read(toQuery(1)).average).toEqual([4]);
  });

  it('copies a recent minute to a replica that has just started, although both have equally many rows', async () => {
    const running = openStore();
    const restarted = openStore();
    running.write([toRow(NOW - 5, [4])]);
    restarted.write([toRow(NOW - 5, [7], { kind: 'pool' })]);
    await fill(restarted, [asPeer(running)], true);
    expect(restarted.read(toQuery(5)).average).toEqual([4, null, null, null, null]);
  });

  it('runs in a thread, keeps its data over a restart, and reports a failing disk as an error', async () => {
    const directory = join(createDirectory(), 'history');
    const loadProgram = () => readProgram('history');
    const start = () => createStoreThread({ directory, maxBytes: 2 ** 30 }, { logger: silentLogger, loadProgram });
    const first = start();
    writeFileSync(directory, '');
    const write = () => first.call('write', [1, [toRow(NOW - 1, [4])], nowMs], signal);
    await expect(write()).rejects.toMatchObject({ code: 'HISTORY_UNAVAILABLE' });
    rmSync(directory);
    await write();
    expect(readdirSync(directory).map((name) => statSync(join(directory, name)).mode & 0o077)).toEqual([0, 0, 0]);
    await first.close();
    const second = start();
    onTestFinished(second.close);
    const { series } = await second.call('readSeries', [{ kind: 'vm', subject: 'a' }, toQuery(1)], signal);
    expect(series.cpuPercent).toEqual({ average: [4], maximum: [4] });
  });
});
