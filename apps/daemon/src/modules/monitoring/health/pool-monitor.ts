/** Asks the nodes for the state of their storage pools, and keeps the latest results for the health checks. */
import type { NodeLinks } from '@quorate/agent/client/links';
import { isAppError } from '@quorate/core/errors/app-error';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { evaluatePoolSpace } from '@quorate/core/health/thresholds';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { isTrustedNode, type NodeTrust } from '@quorate/core/nodes/node-trust';
import { findHaProblem, findMountProblem } from '@quorate/core/nodes/pool-file-system';
import { type PoolSpace, poolCalls } from '@quorate/core/storage/pool-calls';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { KnownPool } from '../../storage/pools/deps';

/** One pool on one node. At most one of `space` and `problem` is set, and neither before the first response. */
type Target = {
  readonly pool: PoolLocation;
  readonly isShared: boolean;
  readonly node: string;
  /** The monotonic time of the next check. It is infinite while a check is running. */
  readonly state: { dueAtMs: number; space: PoolSpace | null; problem: string | null };
};
/** The space of a pool on one node. `node` is null for a shared pool. */
export type PoolUsage = {
  readonly pool: PoolLocation;
  readonly node: string | null;
  readonly usedBytes: number;
  readonly totalBytes: number;
};
type MonitorDeps = {
  readonly links: Pick<NodeLinks, 'call' | 'connectedNodes'>;
  readonly clock: Pick<Clock, 'monotonic'>;
};

const INTERVAL_MS = { healthy: 60_000, failing: 15_000 };
/** This is longer than the agent's own timeout, so that a hung pool can be distinguished from a slow connection. */
const CALL_TIMEOUT_MS = 30_000;
/** Spreads the checks of a large cluster over time. */
const MAX_CHECKS_PER_ROUND = 250;

/** Creates the monitor. It does nothing until `checkDuePools` is called. */
export const createPoolMonitor = ({ links, clock }: MonitorDeps) => {
  let targets = new Map<string, Target>();
  let trustedNodes = new Set<string>();
  /** Lists the targets whose space counts. For a shared pool, a connected trusted node overrules the others. */
  const listMeasured = () => {
    const connected = new Set(links.connectedNodes());
    const measured = [...targets].flatMap(([key, { state, ...target }]) =>
      state.space === null ? [] : { ...target, key, space: state.space, isConnected: connected.has(target.node) },
    );
    const trusted = measured.filter(
      ({ isShared, isConnected, node }) => isShared && isConnected && trustedNodes.has(node),
    );
    const confirmed = new Set(trusted.map(({ pool }) => pool.name));
    return measured.filter(({ pool, node }) => trustedNodes.has(node) || !confirmed.has(pool.name));
  };

  const check = async ({ pool, node, state }: Target): Promise<void> => {
    state.dueAtMs = Number.POSITIVE_INFINITY;
    try {
      // At shutdown, the call ends because its link is closed.
      const options = { signal: withTimeout(undefined, CALL_TIMEOUT_MS) };
      state.space = await links.call({ node, call: poolCalls.health }, { pool }, options);
      state.problem = null;
    } catch (error) {
      // Any other error says nothing about the pool, so the previous result is kept.
      if (isAppError(error, 'POOL_UNUSABLE')) Object.assign(state, { space: null, problem: error.message });
    }
    const isFailing = state.problem !== null || (state.space !== null && evaluatePoolSpace(state.space) !== 'fine');
    state.dueAtMs = clock.monotonic() + (isFailing ? INTERVAL_MS.failing : INTERVAL_MS.healthy);
  };

  return {
    /** Sets the pools and the nodes on which they are checked. The results for all others are dropped. */
    setPools: (pools: readonly Pick<KnownPool, 'place' | 'isShared' | 'nodes'>[]): void => {
      const entries = pools.flatMap(({ place: pool, isShared, nodes }) =>
        nodes.map((node): [string, Target] => {
          const key = `${pool.name} ${node} ${pool.path}`;
          const state = targets.get(key)?.state ?? { dueAtMs: 0, space: null, problem: null };
          return [key, { pool, isShared, node, state }];
        }),
      );
      targets = new Map(entries);
    },
    /** Notes the trusted nodes, and makes the checks due for the pools that a node has since reported as lost. */
    setNodes: (nodes: readonly (NodeTrust & Pick<NodeInfo, 'name' | 'lostPools'>)[]): void => {
      trustedNodes = new Set(nodes.filter(isTrustedNode).map(({ name }) => name));
      const lostPools = new Map(nodes.map((node) => [node.name, node.lostPools]));
      for (const { pool, node, state } of targets.values())
        if (state.problem === null && Number.isFinite(state.dueAtMs) && lostPools.get(node)?.includes(pool.name))
          state.dueAtMs = 0;
    },
    /** Starts the checks that are due on connected nodes. Returns one promise for each, which never rejects. */
    checkDuePools: (): Promise<void>[] => {
      const connected = new Set(links.connectedNodes());
      const nowMs = clock.monotonic();
      return [...targets.values()]
        .filter(({ node, state }) => connected.has(node) && state.dueAtMs <= nowMs)
        .sort((a, b) => a.state.dueAtMs - b.state.dueAtMs)
        .slice(0, MAX_CHECKS_PER_ROUND)
        .map(check);
    },
    /** Returns the latest results from the connected nodes. A shared pool is listed once. */
    listUsage: (): PoolUsage[] => {
      const usages = new Map<string, PoolUsage>();
      for (const { key, pool, isShared, isConnected, node, space } of listMeasured()) {
        if (!isConnected) continue;
        const { freeBytes, totalBytes } = space;
        const usedBytes = Math.max(0, totalBytes - freeBytes);
        usages.set(isShared ? pool.name : key, { pool, node: isShared ? null : node, usedBytes, totalBytes });
      }
      return [...usages.values()];
    },
    /** Returns the unsafe mounts. Stricter rules apply to `haPools`, the names of the pools that HA VMs use. */
    getUnsafeMounts: (haPools: ReadonlySet<string>): PublishedFacts['POOL_MOUNT_UNSAFE'] =>
      [...targets.values()].flatMap(({ pool, node, state }) => {
        const findProblem = haPools.has(pool.name) ? findHaProblem : findMountProblem;
        const reason = state.space?.fileSystem && findProblem(state.space.fileSystem);
        return reason ? [{ pool: pool.name, node, reason }] : [];
      }),
    /**
     * Returns the current problems. A nearly full shared pool is listed once, and the fullest pool is first.
     *
     * @param replicatedPool - The pool of the replicated storage, which has its own checks for space.
     */
    getProblems: (replicatedPool?: string): Pick<PublishedFacts, 'POOL_NEARLY_FULL' | 'POOL_UNUSABLE'> => {
      const nearlyFull = new Map<string, PublishedFacts['POOL_NEARLY_FULL'][number]>();
      const unusable: PublishedFacts['POOL_UNUSABLE'][number][] = [];
      for (const { pool, node, state } of targets.values())
        if (state.problem !== null)
          unusable.push({
            pool: pool.name,
            node,
            reason: state.problem,
            storesFiles: getPoolCapabilities(pool).storesFiles,
          });
      for (const { key, pool, isShared, node, space } of listMeasured()) {
        if (evaluatePoolSpace(space) === 'fine' || pool.name === replicatedPool) continue;
        const isFull = evaluatePoolSpace(space) === 'full';
        const { storesFiles } = getPoolCapabilities(pool);
        const directory = { pool: pool.name, node: isShared ? null : node, ...space, isFull, storesFiles };
        if (!nearlyFull.get(pool.name)?.isFull) nearlyFull.set(isShared ? pool.name : key, directory);
      }
      const fullestFirst = [...nearlyFull.values()].sort(
        (a, b) => a.freeBytes / a.totalBytes - b.freeBytes / b.totalBytes,
      );
      return { POOL_NEARLY_FULL: fullestFirst, POOL_UNUSABLE: unusable };
    },
  };
};
