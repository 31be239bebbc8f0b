/** Derives the status, the health checks and the metrics of the HA suspension from its records. */
import { type HaNode, type HaStatus, HaStatusSchema, listAwaitedNodes } from '@quorate/core/api/ha';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { Registry } from 'prom-client';
import { createGauge } from '../../../platform/metrics/registry';
import {
  type ClusterFencing,
  getSuspensionId,
  isConfirmedOff,
  isReplaced,
  mayBeDisarmed,
  mayRunUnpinned,
  type NodeFencing,
} from '../../resources/definitions/ha-suspension';

const getNodeState = (node: NodeFencing, generation: number): HaNode['state'] => {
  if (isConfirmedOff(node, generation)) return 'off';
  if (mayRunUnpinned(node, generation)) return 'unknown';
  const suspensionId = getSuspensionId(node.state);
  if (suspensionId === null) return mayBeDisarmed(node) || node.report?.pins.length ? 'rearming' : 'armed';
  // The new host stays armed.
  if (isReplaced(node)) return 'disarming';
  const hasConfirmed = mayBeDisarmed(node) && node.report?.confirmedId === suspensionId && node.report.isDisarmed;
  return hasConfirmed ? 'disarmed' : 'disarming';
};

/** Returns true if the node's permit blocks no VM, so that it is obsolete once the node has been deleted. */
export const isHarmless = (node: NodeFencing, generation: number): boolean =>
  !mayRunUnpinned(node, generation) && (node.report?.pins.length ?? 0) === 0;

/** A deleted node is listed for as long as it may run HA VMs. */
export const describeHa = (
  cluster: ClusterFencing,
  known: readonly Pick<HaNode, 'name' | 'isAlive'>[],
  generation: number,
): HaStatus => {
  const knownNames = new Set(known.map(({ name }) => name));
  const deleted = cluster.names
    .filter((name) => !knownNames.has(name) && !isHarmless(cluster.getNode(name), generation))
    .map((name) => ({ name, isAlive: false }));
  const nodes = [...known, ...deleted].map(({ name, isAlive }) => ({
    name,
    state: getNodeState(cluster.getNode(name), generation),
    isAlive,
    ...(isReplaced(cluster.getNode(name)) && { isReplaced: true }),
  }));
  const holds = cluster.state?.holds ?? [];
  const isWaiting = listAwaitedNodes({ nodes }).length > 0;
  if (holds.length > 0) return { state: isWaiting ? 'suspending' : 'suspended', holds, nodes };
  return { state: isWaiting ? 'resuming' : 'armed', holds, nodes };
};

export type HaProblems = Pick<PublishedFacts, 'HA_SUSPENDED' | 'HA_NODE_NOT_REARMED'>;

export const findHaProblems = (status: HaStatus): HaProblems => {
  const awaited = listAwaitedNodes(status).map((node) => ({ ...node, isAlive: node.isAlive && !node.isReplaced }));
  return {
    HA_SUSPENDED: status.holds.map(({ reason, by }) => ({ reason, by, isActive: status.state === 'suspended' })),
    HA_NODE_NOT_REARMED: awaited
      .filter(({ state, isReplaced }) => state !== 'disarming' || isReplaced)
      .filter(({ state, isAlive }) => !(state === 'unknown' && isAlive && status.holds.length))
      .map(({ name, state, isAlive }) => ({ node: name, isAlive, blocksAllVms: state === 'unknown' })),
  };
};

/** Returns the metrics in the Prometheus text format. */
export const renderHaMetrics = (status: HaStatus): Promise<string> => {
  const registry = new Registry();
  const state = createGauge(registry, 'quorate_ha_state');
  for (const name of HaStatusSchema.shape.state.options) state.labels(name).set(Number(name === status.state));
  createGauge(registry, 'quorate_ha_awaited_nodes').set(listAwaitedNodes(status).length);
  return registry.metrics();
};
