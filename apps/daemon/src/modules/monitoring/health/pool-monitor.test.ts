import type { NodeLinks } from '@quorate/agent/client/links';
import { AppError } from '@quorate/core/errors/app-error';
import { expect, it } from 'vitest';
import { createPoolMonitor } from './pool-monitor';

const NAS = { place: { name: 'nas', type: 'dir', path: '/srv/nas' }, isShared: true } as const;
const NO_PROBLEMS = { POOL_NEARLY_FULL: [], POOL_UNUSABLE: [] };

const setUp = (isShared = true) => {
  const responses = new Map<string, number | AppError>();
  let nowMs = 0;
  const call = async ({ node }: { node: string }) => {
    const response = responses.get(node) ?? 50;
    if (response instanceof AppError) throw response;
    return { freeBytes: response, totalBytes: 100 };
  };
  const monitor = createPoolMonitor({
    links: { call: call as NodeLinks['call'], connectedNodes: () => ['n1', 'n2'] },
    clock: { monotonic: () => nowMs },
  });
  monitor.setPools([{ ...NAS, isShared, nodes: ['n1', 'n2', 'disconnected'] }]);
  const checkAfter = async (ms: number): Promise<number> => {
    nowMs += ms;
    return (await Promise.all(monitor.checkDuePools())).length;
  };
  return { monitor, responses, checkAfter };
};

it('checks a healthy pool on each connected node once a minute', async () => {
  const { checkAfter } = setUp();
  expect([await checkAfter(0), await checkAfter(59_000), await checkAfter(1_000)]).toEqual([2, 0, 2]);
});

it.each([
  [true, [null]],
  [false, ['n1', 'n2']],
])('reports a nearly full pool once per directory until it has space again (shared: %s)', async (isShared, nodes) => {
  const { monitor, responses, checkAfter } = setUp(isShared);
  responses.set('n1', 5).set('n2', 5);
  await checkAfter(0);
  expect(monitor.getProblems().POOL_NEARLY_FULL).toMatchObject(nodes.map((node) => ({ node, isFull: false })));
  responses.clear();
  await checkAfter(15_000);
  expect(monitor.getProblems()).toEqual(NO_PROBLEMS);
});

it('keeps reporting an unusable pool while its node does not respond, until the node leaves the pool', async () => {
  const { monitor, responses, checkAfter } = setUp();
  responses.set('n1', new AppError('POOL_UNUSABLE', { message: 'not mounted' }));
  await checkAfter(0);
  for (const node of ['n1', 'n2']) responses.set(node, new AppError('NODE_UNREACHABLE', { message: 'link closed' }));
  await checkAfter(60_000);
  expect(monitor.getProblems().POOL_UNUSABLE).toEqual([
    { pool: 'nas', node: 'n1', reason: 'not mounted', storesFiles: true },
  ]);
  monitor.setPools([{ ...NAS, nodes: ['n2'] }]);
  expect(monitor.getProblems()).toEqual(NO_PROBLEMS);
});

it('takes the space of a shared pool from a trusted node', async () => {
  const { monitor, responses, checkAfter } = setUp();
  monitor.setNodes([{ name: 'n1', isReplica: true }, { name: 'n2' }]);
  responses.set('n2', 0);
  await checkAfter(0);
  expect(monitor.getProblems()).toEqual(NO_PROBLEMS);
  expect(monitor.listUsage()).toMatchObject([{ usedBytes: 50 }]);
});

it('leaves the space of the replicated storage to the checks of that storage', async () => {
  const { monitor, responses, checkAfter } = setUp(true);
  responses.set('n1', 5).set('n2', 5);
  await checkAfter(0);
  const [full] = monitor.getProblems().POOL_NEARLY_FULL;
  expect(full).toBeDefined();
  expect(monitor.getProblems(full?.pool)).toEqual(NO_PROBLEMS);
});
