/** The placement checks that need a node's own report: the mounts and free space of its pools, and its networks. */
import { findBridgeProblem } from '@quorate/core/networks/nic-options';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { unsafeForHaError } from '@quorate/core/nodes/pool-file-system';
import { checkFreeSpace, type NodeEvaluation, type Rejection } from '@quorate/core/placement/placement';
import type { VmNic } from '@quorate/core/vms/vm';
import type { KnownPool } from '../../storage/pools/deps';
import type { VmsDeps } from '../state/deps';

type Probe = {
  readonly requirements: {
    readonly pools: readonly { readonly name: string; readonly bytes: number | null }[];
    readonly nics: readonly VmNic[];
    readonly memoryBytes: number;
    readonly ha?: boolean;
    readonly acceptsOfflineNode?: boolean;
  };
  readonly pool: (name: string) => KnownPool;
  readonly nodes: readonly Pick<NodeInfo, 'name' | 'lostPools'>[];
  /** How old the reported bridges may be. */
  readonly maxAgeMs: number;
  readonly signal: AbortSignal;
};

/** Returns the evaluation of a suitable node after checking its pools and its networks. */
export const probeNode = async (deps: VmsDeps, evaluation: NodeEvaluation, probe: Probe): Promise<NodeEvaluation> => {
  const poolRejections = await probePools(deps, evaluation.node, probe);
  const checkNics = await probeNetworks(deps, evaluation.node, probe);
  return { ...evaluation, rejections: [...poolRejections, ...checkNics(probe.requirements.nics)] };
};

/** Returns why the node cannot use the required pools. */
export const probePools = async (
  deps: VmsDeps,
  node: string,
  { requirements, pool, nodes, signal }: Probe,
): Promise<Rejection[]> => {
  const rejections: Rejection[] = [];
  for (const { name, bytes } of requirements.pools) {
    const runsWithHa = requirements.ha && requirements.memoryBytes > 0;
    const problem = runsWithHa ? await deps.pools.findHaProblem({ ...pool(name), nodes: [node] }) : null;
    if (problem !== null)
      rejections.push({ code: 'NODE_UNSCHEDULABLE', message: unsafeForHaError(name, problem).message });
    if (bytes === null) continue;
    if (nodes.find((info) => info.name === node)?.lostPools?.includes(name)) {
      rejections.push({ code: 'POOL_UNUSABLE', message: `storage pool ${name} is not responding on host ${node}` });
      continue;
    }
    const freeBytes = await deps.pools.getFreeBytes(pool(name).place, node, signal);
    const rejection = checkFreeSpace({ node, pool: name, bytes }, freeBytes);
    if (rejection !== null) rejections.push(rejection);
  }
  return rejections;
};

const isBridged = ({ network }: VmNic): boolean => network.bridge !== null;

/** Reads what the required NICs need from the node. Returns a function that checks any subset of those NICs. */
export const probeNetworks = async (
  { networks }: VmsDeps,
  node: string,
  { requirements: { nics: required, acceptsOfflineNode }, maxAgeMs, signal }: Probe,
) => {
  const error = required.every(isBridged) || acceptsOfflineNode ? null : await networks.findServiceError(node);
  const bridges = required.some(isBridged) ? await networks.getBridges(node, { maxAgeMs, signal }) : null;
  const findProblem = (nic: VmNic): string | null => {
    if (bridges !== null) return findBridgeProblem(nic, bridges);
    return acceptsOfflineNode ? null : 'did not report its network bridges';
  };
  return (nics: readonly VmNic[]): Rejection[] =>
    [
      error === null || nics.every(isBridged) ? null : `has no working network service (${error})`,
      nics.filter(isBridged).map(findProblem).find(Boolean),
    ].flatMap((problem): Rejection[] =>
      problem ? [{ code: 'NODE_UNSCHEDULABLE', message: `host ${node} ${problem}` }] : [],
    );
};
