/** A fake cluster shutdown, which stays in its first phase until it is canceled. */
import type { ClusterShutdown } from '@quorate/core/hosts/shutdown';
import type { ApiServices } from '../../platform/rpc/services';

const SINCE = '2026-01-02T03:04:05.000Z';

/** Returns a shutdown whose guests are stopping. */
export const exampleShutdown = (overrides: Partial<ClusterShutdown> = {}): ClusterShutdown => ({
  id: '0123456789abcdef',
  phase: 'stopping-vms',
  phaseSince: SINCE,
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

export const fakeClusterShutdown = (): ApiServices['clusterShutdown'] => {
  let shutdown: ClusterShutdown | null = null;
  const set = (overrides: Partial<ClusterShutdown>): ClusterShutdown => {
    shutdown = exampleShutdown(overrides);
    return shutdown;
  };
  return {
    get: async () => ({ shutdown }),
    plan: async () => ({
      hosts: ['n1', 'n2', 'n3'].map((name) => ({ name, isReplica: true, isOnline: name !== 'n3', problem: null })),
      groups: [
        { startOrder: 100, count: 2, vms: ['web1', 'web2'] },
        { startOrder: 10, count: 1, vms: ['db1'] },
      ],
      blockers: [],
      warnings: ['Host n3 is offline. If it is still running, shut it down yourself.'],
    }),
    start: async ({ isEmergency }) => set({ isEmergency }),
    cancel: async () => set({ phase: 'starting-vms', outcome: 'canceled', currentGroup: null }),
  };
};
