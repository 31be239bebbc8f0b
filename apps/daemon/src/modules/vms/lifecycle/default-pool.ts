/** Applies the cluster's default storage pool to a new VM, and the high availability that a shared default implies. */

import type { VmRequestSpec } from '@quorate/core/api/vm-spec';
import { findMissingCapabilities, getRequiredCapabilities } from '@quorate/core/placement/capabilities';
import type { ProjectSpec } from '@quorate/core/projects/project';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { findDefaultPool, isHaByDefault } from '@quorate/core/vms/new-vm-storage';
import { compileRules, type PlacementRules } from '@quorate/core/vms/placement-rules';
import type { KnownPool } from '../../storage/pools/deps';
import type { PlacementState } from '../placement/placement-state';

type NewVm = {
  readonly cluster: Pick<PlacementState, 'pools'> & Pick<PlacementState['cluster'], 'nodes'>;
  readonly limits: Pick<ProjectSpec, 'pools'>;
  readonly settings: Parameters<typeof getRequiredCapabilities>[0];
  readonly placement?: PlacementRules | undefined;
};

export const toCandidatePool = (pool: KnownPool) => ({ ...pool, name: pool.place.name });

/**
 * Returns the default pool, or undefined if there is none, if the project may not use it, or if none of its nodes is the
 * requested node, matches the required node selectors and supports the VM's hardware.
 *
 * The state of the pool and its nodes is ignored. During an outage the request must fail, because it would otherwise
 * create a VM without HA on a local disk.
 */
const findUsableDefaultPool = (request: VmRequestSpec, { cluster, limits, settings, placement }: NewVm) => {
  const pool = findDefaultPool(request, cluster.pools.map(toCandidatePool));
  if (pool === undefined || !isAllowed(limits.pools, pool.name)) return undefined;
  const selectors = compileRules(placement).nodeSelectors.filter(({ isRequired }) => isRequired);
  const capabilities = getRequiredCapabilities(settings);
  const hasSuitableNode = cluster.nodes.some(
    (node) =>
      pool.nodes.includes(node.name) &&
      (request.node ?? node.name) === node.name &&
      selectors.every(({ matches }) => matches(node.labels)) &&
      findMissingCapabilities(node, capabilities) === null,
  );
  return hasSuitableNode ? pool : undefined;
};

/**
 * Returns the request with the default pool, if the request names no pool and the VM can use that pool. An omitted `ha`
 * then becomes true if the pools of all disks support HA and the VM has no devices. `request` must have its short forms.
 *
 * @param vm.findHaProblem - Returns why a node's mount of a shared pool is unsafe for HA, or null.
 */
export const applyDefaultPool = async (
  request: VmRequestSpec,
  vm: NewVm & { readonly findHaProblem: (pool: KnownPool) => Promise<string | null> },
): Promise<VmRequestSpec> => {
  const pool = request.pool === undefined ? findUsableDefaultPool(request, vm) : undefined;
  if (pool === undefined) return request;
  const isSafe = async (candidate: KnownPool) => (await vm.findHaProblem(candidate)) === null;
  const inPool = { ...request, pool: pool.name };
  if (request.ha) return (await isSafe(pool)) ? inPool : request;
  const dataPools = vm.cluster.pools.filter(({ place }) => request.disks?.some((disk) => disk.pool === place.name));
  const used = [pool, ...dataPools.map(toCandidatePool)];
  const ha = request.ha ?? (isHaByDefault(inPool, used) && (await Promise.all(used.map(isSafe))).every(Boolean));
  return { ...inPool, ha };
};
