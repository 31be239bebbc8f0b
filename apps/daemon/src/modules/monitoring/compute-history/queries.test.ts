import { planGrid } from '@quorate/core/history/grid';
import { expect, it, vi } from 'vitest';
import { createHistoryQueries } from './queries';

type Deps = Parameters<typeof createHistoryQueries>[0];

const range = { span: 3_600_000, points: 60 };
const signal = new AbortController().signal;
const toTime = (ms: number): string => new Date(ms).toISOString();
const JOINED_AT: Record<string, string | null> = { early: toTime(1_000), late: toTime(3_000), replica: null };

const setUp = () => {
  const read = vi.fn<Deps['history']['read']>();
  const readHostedVms = vi.fn<Deps['history']['readHostedVms']>(async () => ({ grid: planGrid(range, 1e9), vms: [] }));
  const toPool = (name: string, createdAt: string | null) => ({
    place: { name, type: 'dir', path: null } as const,
    nodes: ['early', 'late'],
    isShared: name === 'nas',
    supportsLocks: null,
    createdAt,
  });
  const queries = createHistoryQueries({
    history: { read, readHostedVms, offReason: null, listLoads: () => [] },
    vms: { read: vi.fn() },
    listPools: async () => [toPool('local', null), toPool('fast', toTime(2_000)), toPool('nas', toTime(2_000))],
    findHost: async (name) => ({ joinedAt: JOINED_AT[name] ?? null }),
  });
  return { queries, read, readHostedVms };
};

it.each([
  ['late', 3_000],
  ['replica', 0],
])('starts the history of the host %s when it became a node', async (name, sinceMs) => {
  const { queries, read, readHostedVms } = setUp();
  await queries.host({ name, ...range }, signal);
  await queries.busiestVms({ name, span: range.span, by: 'cpuCores', limit: 10 }, signal);
  expect([read.mock.lastCall?.[1].sinceMs, readHostedVms.mock.lastCall?.[1].sinceMs]).toEqual([sinceMs, sinceMs]);
});

it.each([
  ['local', undefined, { host: '', sinceMs: 0 }],
  ['local', 'late', { host: 'late', sinceMs: 3_000 }],
  ['fast', undefined, { host: '', sinceMs: 2_000 }],
  ['fast', 'early', { host: 'early', sinceMs: 2_000 }],
  ['nas', 'late', { host: '', sinceMs: 2_000 }],
])('starts the history of the pool %s (node: %s) when its storage was added', async (name, node, expected) => {
  const { queries, read } = setUp();
  await queries.pool({ name, node, ...range }, signal);
  expect({ host: read.mock.lastCall?.[0].host, sinceMs: read.mock.lastCall?.[1].sinceMs }).toEqual(expected);
});
