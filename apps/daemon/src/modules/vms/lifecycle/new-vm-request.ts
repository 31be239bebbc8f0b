/** Resolves the request for a new VM as far as its pools depend on it, for the creation and for its preview. */

import { toRejection, type VmStoragePlan } from '@quorate/core/api/vm-plans';
import type { CreateVmInput } from '@quorate/core/api/vms';
import { isAppError } from '@quorate/core/errors/app-error';
import { requireNoDevicesForHa } from '@quorate/core/placement/device-assignment';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { planPlacementRules, readPlacementState } from '../placement/placement-state';
import { readProjectLimits, requireHaSupport } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { applyDefaultPool } from './default-pool';
import { planNewSettings } from './hardware';
import { applyImageDefaults } from './new-vm-image';
import { choosePool, withShortForms } from './plan-disks';

type NewVmRequest = Pick<CreateVmInput, 'metadata' | 'spec'>;

/** Returns the request with its image, size, settings and placement rules, and the state from which they were derived. */
export const resolveNewVm = async (deps: VmsDeps, { metadata, spec }: NewVmRequest, signal: AbortSignal) => {
  const { project = DEFAULT_PROJECT } = metadata;
  const request = withShortForms(spec);
  const [cluster, limits] = await Promise.all([
    readPlacementState(deps, signal),
    readProjectLimits(deps, project, signal),
  ]);
  const { nodes } = cluster;
  const defaults = await applyImageDefaults(deps, { project, request, nodes }, signal);
  const placement = planPlacementRules(deps, { project }, request);
  const settings = planNewSettings({ input: request, image: (defaults.image ?? defaults.iso)?.defaults, nodes });
  return { ...defaults, request, cluster, limits, placement, settings, findHaProblem: deps.pools.findHaProblem };
};

/** Says which pool a new VM gets by default, whether it gets high availability, and what would prevent that. */
export const planNewVmStorage = async (
  deps: VmsDeps,
  input: NewVmRequest,
  signal: AbortSignal,
): Promise<VmStoragePlan> => {
  const vm = await resolveNewVm(deps, input, signal);
  const { request, cluster, limits } = vm;
  const { ha = false } = await applyDefaultPool(request, vm);
  const { pool: defaultPool = null } = await applyDefaultPool({ ...request, pool: undefined }, vm);
  try {
    requireNoDevicesForHa('a VM', request.devices);
    const { name } = await choosePool(await applyDefaultPool({ ...request, ha: true }, vm), cluster, limits);
    const pools = [name, ...(request.disks ?? []).flatMap(({ pool }) => pool ?? [])];
    // The mounts of other pools are not the project's concern.
    const allowed = pools.filter((pool) => isAllowed(limits.pools, pool));
    await requireHaSupport(deps, allowed, signal);
    return { defaultPool, ha, haPool: name, haRejection: null };
  } catch (error) {
    if (signal.aborted || !isAppError(error)) throw error;
    return { defaultPool, ha, haPool: null, haRejection: toRejection(error) };
  }
};
