// Tests the readiness checks of storage pools and bridge networks against real etcd, with fake nodes.

import { AppError } from '@quorate/core/errors/app-error';
import { startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger as logger } from '@quorate/kit/logger';
import { expect, it, onTestFinished } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createNetworksStore } from '../../resources/definitions/network';
import { createPoolsStore } from '../../resources/definitions/pool';
import { startReadinessChecks } from './readiness';

const CREATED = { createdAt: '2026-01-01T00:00:00.000Z', createdBy: 'ada' };

const call = async ({ node }: { readonly node: string }) => {
  if (node === 'offline') throw new AppError('NODE_UNREACHABLE', { message: 'the host is offline' });
  if (node === 'unmounted') throw new AppError('POOL_UNUSABLE', { message: 'the pool is not mounted' });
  return { bridges: ['br0'], details: [] };
};

it('stores the Ready condition of each new pool and bridge network', async () => {
  const server = await startServiceEtcd({ address: '127.0.52.74' });
  const stopping = new AbortController();
  const { signal } = stopping;
  onTestFinished(() => {
    stopping.abort();
    return server.stop();
  });
  const resources = createResources({ etcd: server.client, background: { signal, logger } });
  const context = {
    ...{ clock: systemClock, logger, resources, signal },
    gate: { isOpen: () => true },
    observer: { feed: { get: () => ({ members: [{ isSelf: true, isLeader: true }] }) } },
    untilServing: async () => undefined,
  };
  const nodes = () => ['healthy', 'offline', 'unmounted'].map((name) => ({ name }));
  const deps = { links: { call, statusTimeoutMs: () => 45_000 }, nodes };
  startReadinessChecks(...([context, deps] as unknown as Parameters<typeof startReadinessChecks>));

  const { pools } = createPoolsStore(resources);
  const networks = createNetworksStore(resources);
  const putPool = (name: string, poolNodes: string[]) => {
    const place = { name, type: 'dir', path: '/srv' } as const;
    return pools.put({
      v: 1,
      id: name,
      name,
      place,
      nodes: poolNodes,
      isShared: true,
      supportsLocks: true,
      ...CREATED,
    });
  };
  const putNetwork = (name: string) =>
    networks.put({
      v: 1,
      id: name,
      name,
      project: 'default',
      type: 'bridge',
      bridge: name,
      cidr: null,
      gateway: null,
      range: null,
      ...CREATED,
    });
  const then = [
    putPool('usable', ['healthy', 'offline']),
    putPool('broken', ['healthy', 'unmounted']),
    putPool('silent', ['offline']),
    ...['br0', 'br1'].map(putNetwork),
  ];
  await server.client.txn({ compares: [], then });

  const readStatuses = () => [
    ...['usable', 'broken', 'silent'].map(pools.cache.status),
    ...['br0', 'br1'].map(networks.cache.status),
  ];
  await expect.poll(readStatuses, { timeout: 20_000 }).toMatchObject([
    {
      conditions: [{ type: 'Ready', status: 'true' }],
      report: { unreachableNodes: ['offline'] },
      observedGeneration: 1,
    },
    { conditions: [{ status: 'false', reason: 'Unusable' }], report: { unusableNodes: ['unmounted'] } },
    { conditions: [{ status: 'unknown' }] },
    { conditions: [{ status: 'true' }] },
    { conditions: [{ status: 'false', reason: 'BridgeMissing' }], report: { nodesWithoutBridge: ['healthy'] } },
  ]);
});
