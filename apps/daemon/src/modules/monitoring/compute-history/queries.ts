/** Responds to the API's queries by resolving the names of VMs, hosts and pools to the subjects of the history. */

import type {
  BusiestVmsInput,
  BusiestVmsOutput,
  HistoryInput,
  HostLoadOutput,
  PoolHistoryInput,
} from '@quorate/core/api/history';
import { HOST_METRICS, POOL_METRICS, SAMPLE_EVERY_MS, VM_METRICS } from '@quorate/core/api/history-metrics';
import { poolKind } from '@quorate/core/api/pools';
import { vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { MINUTE_MS } from '@quorate/core/units';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { notFoundError } from '../../resources/api/writer';
import type { VmsStore } from '../../resources/definitions/vm';
import type { KnownPool } from '../../storage/pools/deps';
import type { HistoryService } from '../history/service';

type QueriesDeps = {
  readonly history: Pick<HistoryService, 'listLoads' | 'offReason' | 'read' | 'readHostedVms'>;
  readonly vms: Pick<VmsStore, 'read'>;
  readonly listPools: (signal: AbortSignal) => Promise<readonly KnownPool[]>;
  /** Finds a node or a replica. `joinedAt` is null for a replica that is not a node. */
  readonly findHost: (name: string, signal: AbortSignal) => Promise<{ readonly joinedAt: string | null } | undefined>;
};

/** More steps make the ends of a period more exact, and its query slower. */
const BUSIEST_VMS_STEPS = 240;

/** Identifies a pool together with its storage. */
export const getPoolSubject = ({ name, type, path }: PoolLocation): string => `${name} ${type} ${path ?? ''}`;

const toMs = (createdAt: string | null | undefined): number => (createdAt ? Date.parse(createdAt) : 0);

/** Creates the queries. They throw `NOT_FOUND` for an unknown name, and `HISTORY_UNAVAILABLE`. */
export const createHistoryQueries = ({ history, vms, listPools, findHost }: QueriesDeps) => {
  const readJoinedAtMs = async (name: string, signal: AbortSignal): Promise<number> => {
    const host = await findHost(name, signal);
    if (host !== undefined) return toMs(host.joinedAt);
    throw new AppError('NOT_FOUND', {
      message: `no host is named ${name}`,
      hint: advice`Run ${step('list-nodes')} or ${step('show-status')} to see the names.`,
    });
  };
  return {
    vm: async ({ name, ...range }: HistoryInput, signal: AbortSignal) => {
      const vm = (await vms.read(signal)).get(name);
      if (vm === undefined) throw notFoundError(vmKind, name);
      return history.read({ kind: 'vm', subject: vm.value.spec.id }, { range, metrics: VM_METRICS }, signal);
    },
    host: async ({ name, ...range }: HistoryInput, signal: AbortSignal) => {
      const sinceMs = await readJoinedAtMs(name, signal);
      return history.read({ kind: 'host', subject: name }, { range, sinceMs, metrics: HOST_METRICS }, signal);
    },
    pool: async ({ name, node, ...range }: PoolHistoryInput, signal: AbortSignal) => {
      const pool = (await listPools(signal)).find(({ place }) => place.name === name);
      if (pool === undefined) throw notFoundError(poolKind, name);
      if (node !== undefined && !pool.nodes.includes(node))
        throw new AppError('NOT_FOUND', { message: `storage pool ${name} is not available on host ${node}` });
      const selector = {
        kind: 'pool',
        subject: getPoolSubject(pool.place),
        host: pool.isShared ? '' : (node ?? ''),
      } as const;
      const joinedAtMs = selector.host === '' ? 0 : await readJoinedAtMs(selector.host, signal);
      const sinceMs = Math.max(toMs(pool.createdAt), joinedAtMs);
      return history.read(selector, { range, sinceMs, metrics: POOL_METRICS }, signal);
    },
    busiestVms: async (
      { name, by, limit, ...period }: BusiestVmsInput,
      signal: AbortSignal,
    ): Promise<BusiestVmsOutput> => {
      const sinceMs = await readJoinedAtMs(name, signal);
      const [cache, { grid, vms: hosted }] = await Promise.all([
        vms.read(signal),
        history.readHostedVms(name, { range: { ...period, points: BUSIEST_VMS_STEPS }, sinceMs }, signal),
      ]);
      const rankedIndex = VM_METRICS.findIndex(({ id }) => id === by);
      const busiest = hosted
        .sort((a, b) => (b.totals[rankedIndex]?.sum ?? 0) - (a.totals[rankedIndex]?.sum ?? 0))
        .slice(0, limit);
      return {
        offReason: history.offReason,
        from: new Date(grid.firstMinute * MINUTE_MS).toISOString(),
        until: new Date((grid.firstMinute + grid.count * grid.stepMinutes) * MINUTE_MS).toISOString(),
        vms: busiest.map(({ id, name: lastName, totals }) => {
          const [current] = cache.find('id', id);
          const metrics = totals.flatMap(({ samples, sum, maximum }, index) =>
            samples === 0 ? [] : [[VM_METRICS[index]?.id, { average: sum / samples, maximum }]],
          );
          return {
            id,
            name: current?.name ?? lastName,
            isDeleted: current === undefined,
            seconds: (Math.max(...totals.map(({ samples }) => samples)) * SAMPLE_EVERY_MS) / 1_000,
            metrics: Object.fromEntries(metrics),
          };
        }),
      };
    },
    hostLoad: (): HostLoadOutput => ({ hosts: history.listLoads() }),
  };
};
export type HistoryQueries = ReturnType<typeof createHistoryQueries>;
