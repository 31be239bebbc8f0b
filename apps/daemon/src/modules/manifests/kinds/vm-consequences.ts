/** The consequences of a manifest for one VM, other than the loss of its backup policies and security groups. */
import type { Consequence } from '@quorate/core/api/consequences';
import { deletionProtectionEnds, haEnds, vmStops } from '@quorate/core/consequences/vm-consequences';
import { toBytes } from '@quorate/core/resources/size';
import { mayBeRunning } from '../../resources/admission/usage';
import { createVmsStore } from '../../resources/definitions/vm';
import type { Described, PlanContext, ResourceChange } from '../kind-handler';
import { hasUnsharedDisk } from './vm-checks';
import { listDiskPools } from './vm-disks';

/** Returns whether a new VM gets HA. Without `ha`, it does so in a shared default pool, as in `applyDefaultPool`. */
export const predictHa = (vm: Described<'VM'>, context: PlanContext): boolean => {
  const { ha, disks = [], devices } = vm.spec;
  if (ha !== undefined || disks[0]?.pool !== undefined || devices !== undefined) return ha ?? false;
  const pools = listDiskPools(vm, context).map((pool) => ({ pool }));
  return !hasUnsharedDisk(pools, context);
};

/** Implements `KindHandler.listConsequences`. An export has all of these fields, so an old one can revert them. */
export const listVmConsequences = async (
  { current, desired, isReplacement }: ResourceChange<'VM'>,
  context: PlanContext,
): Promise<Consequence[]> => {
  const { name, spec: before } = current;
  const isDeleted = desired === undefined || isReplacement;
  const unknown = isDeleted ? await context.services.vms.listDeletionConsequences(name, context.signal) : [];
  if (desired === undefined) return unknown;
  const { cache } = createVmsStore(context.resources);
  const record = cache.get(name)?.value;
  const stops = isReplacement
    ? unknown.length === 0 && record !== undefined && mayBeRunning(record, cache)
    : before.powerState === 'running' && desired.spec.powerState === 'stopped';
  const keepsHa = isReplacement ? predictHa(desired, context) : desired.spec.ha;
  const growth = (isReplacement ? [] : (desired.spec.disks ?? [])).map(({ slot, image, size = '0B' }, index) => {
    const kept = before.disks?.find((disk) => disk.slot === slot && disk.image === image);
    const pool = listDiskPools(desired, context)[index] ?? '';
    return { pool, addedBytes: Math.max(0, toBytes(size) - toBytes(kept?.size ?? '0B')) };
  });
  const changesPower = !isReplacement && before.powerState !== desired.spec.powerState;
  return [
    ...unknown,
    ...(changesPower ? context.services.vms.listPowerConsequences(name) : []),
    ...(await context.services.vms.listSpaceConsequences(name, growth, context.signal)),
    ...(stops ? [vmStops(name)] : []),
    ...(before.ha && !keepsHa ? [haEnds(name)] : []),
    ...(before.deletionProtection && !desired.spec.deletionProtection ? [deletionProtectionEnds(name)] : []),
  ];
};
