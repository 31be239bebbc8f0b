/** Supplies the health checks with the state of each node, the VMs of silent nodes, and the faults of the network. */
import type { NodeHealth } from '@quorate/core/health/health-view';
import { findNetworkFaults, type NetworkFault, respondsToPings } from '@quorate/core/nodes/network-faults';
import { runLoop } from '@quorate/kit/loop';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { ServiceContext } from '../../platform/context';
import type { KnownNodes, NodeRecord } from '../resources/definitions/node';
import { createVmsStore } from '../resources/definitions/vm';
import { toNodeInfoWithTrust } from './info';

export type NodeHealthContext = Pick<ServiceContext, 'generation' | 'logger' | 'resources' | 'signal'> & {
  readonly setNodeHealth: (nodes: readonly NodeHealth[], networkFaults: readonly NetworkFault[]) => void;
};

/** The VMs of a silent node change when they fail over. Otherwise, only a change of the nodes matters. */
const INTERVAL_MS = { withSilentNode: 2_000, otherwise: 3_600_000 };

/**
 * Starts a loop, which the caller wakes when the nodes change. A silent node is reported only together with its VMs,
 * because its alert is sent once.
 */
export const startNodeHealth = (context: NodeHealthContext, getKnown: () => KnownNodes | null) => {
  const { logger, resources, signal } = context;
  const listNodes = () => [...(getKnown()?.records.values() ?? [])].map(({ value }) => value);
  const hasSilentNode = () => listNodes().some(({ isAlive }) => !isAlive);
  /** The loop runs after each change of any node. */
  const getNodeInfo = memoizeByObject((record: NodeRecord) => toNodeInfoWithTrust(record, context.generation));
  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (getKnown() === null) return;
    const vms = hasSilentNode() ? await createVmsStore(resources).read(runSignal) : null;
    const listVms = (node: string) =>
      (vms?.find('node', node) ?? [])
        .filter(({ value }) => value.node === node && value.desired === 'running')
        .sort((a, b) => (a.name < b.name ? -1 : 1))
        .map(({ name, value }) => ({ name, ha: value.spec.ha }));
    const nodes = listNodes().map(getNodeInfo);
    context.setNodeHealth(
      listNodes().map(({ name, isAlive, isDrained, sinceMs, joinedAtMs, facts }) => ({
        name,
        isAlive,
        isDrained,
        isNew: sinceMs === joinedAtMs,
        hasSharedUser: facts.hasUnexpectedSharedUser === true,
        respondsToPings: !isAlive && respondsToPings(name, nodes),
        since: new Date(sinceMs).toISOString(),
        vms: isAlive ? [] : listVms(name),
      })),
      findNetworkFaults(nodes),
    );
  };
  const everyMs = () => (hasSilentNode() ? INTERVAL_MS.withSilentNode : INTERVAL_MS.otherwise);
  return runLoop({ name: 'node-health', everyMs, backoff: { baseMs: 500, maxMs: 2_000 }, signal, logger, run });
};
