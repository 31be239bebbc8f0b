/** A fake cluster shutdown, which stays in its first phase until it is canceled. */
import type { ClusterShutdown } from '@quorate/core/hosts/shutdown';
import { describeShutdown } from '@quorate/core/hosts/shutdown-plan';
import type { ApiServices } from '../../platform/rpc/services';
import type { AddTask } from './fake-operations';

const SINCE = '2026-01-02T03:04:05.000Z';

/** Returns a shutdown whose guests are stopping. */
export const exampleShutdown = (overrides: Partial<ClusterShutdown> = {}): ClusterShutdown => ({
  id: '0123456789abcdef',
  phase: 'stopping-vms',
  requestedAt: SINCE,
  requestedBy: 'ada',
  isEmergency: false,
  deadline: '2026-01-02T03:09:05.000Z',
  currentGroup: { startOrder: 100, deadline: '2026-01-02T03:06:35.000Z' },
  remainingVms: 3,
  forcedVms: [],
  failedVms: [],
  failedHosts: [],
  awaitedNodes: [],
  outcome: null,
  ...overrides,
});

export const fakeClusterShutdown = (addTask: AddTask): ApiServices['clusterShutdown'] => ({
  plan: async () => ({
    hosts: ['n1', 'n2', 'n3'].map((name) => ({ name, isReplica: true, isOnline: name !== 'n3', problem: null })),
    groups: [
      { startOrder: 100, count: 2, vms: ['web1', 'web2'] },
      { startOrder: 10, count: 1, vms: ['db1'] },
    ],
    blockers: [],
    warnings: ['Host n3 is offline. If it is still running, shut it down yourself.'],
  }),
  start: async ({ isEmergency }) => {
    const result = exampleShutdown({ isEmergency });
    const progress = { state: 'running', detail: describeShutdown(result), result } as const;
    const task = addTask({ kind: 'cluster.shutdown', title: 'Cluster shutdown', group: 'shutdown', ...progress });
    result.id = task.id;
    return task;
  },
});
