/** Runs the checks of the VM service that need no node, so that a plan reports their errors before anything changes. */

import { isCatalogImageName } from '@quorate/core/api/image-catalogs';
import { TINY_IMAGE, toImageDefaults } from '@quorate/core/api/images';
import type { DiskSpec } from '@quorate/core/api/vm-spec';
import { BUILT_IN_CATALOGS } from '@quorate/core/catalog/built-in-catalogs';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { requireUsableDevices } from '@quorate/core/placement/device-assignment';
import { chooseVmSettings, validateVmSettings } from '@quorate/core/placement/hardware-rules';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { toBytes } from '@quorate/core/resources/size';
import { advice, step } from '@quorate/core/steps/advice';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { requireSourceIsOff } from '@quorate/core/vms/import-confirmation';
import { getSnapshotSlots } from '@quorate/core/vms/vm-disks';
import { createPoolsStore } from '../../resources/definitions/pool';
import { createVmsStore } from '../../resources/definitions/vm';
import { tinyImage } from '../../storage/pools/ready-image';
import { checkSeedSettings, toSeedSettings } from '../../vms/cloud-init/settings';
import { requireSupportedByImage } from '../../vms/lifecycle/cloud-init';
import { type NewVmImage, requireDiskFits } from '../../vms/lifecycle/new-vm-image';
import { validateDisks } from '../../vms/lifecycle/plan-disks';
import { type Described, fieldError, type PlanContext, type Step, type Target, type Update } from '../kind-handler';
import { atField, findSpec, toFieldError } from './references';
import { findDestroyedSlot, getDiskPath } from './vm-disks';

/** Returns what is known about an image, or null if it does not exist. Its sizes are null before the import. */
export const findImage = (name: string | undefined, context: PlanContext): NewVmImage | null => {
  if (name === undefined) return null;
  const pending = { name, kind: 'disk', sizeBytes: null, virtualBytes: null } as const;
  if (isCatalogImageName(name)) {
    const [catalog = '', version] = name.split('/');
    const entry = [
      ...(context.desired('ImageCatalog').get(catalog)?.spec.images ?? []),
      ...(context.existing('ImageCatalog').get(catalog)?.spec.images ?? []),
      ...(BUILT_IN_CATALOGS.find((builtIn) => builtIn.name === catalog)?.images ?? []),
    ].find((candidate) => candidate.version === version);
    return entry === undefined ? null : { ...pending, defaults: entry.defaults };
  }
  const spec = context.existing('Image').get(name)?.spec ?? findSpec(context, 'Image', name);
  if (spec === undefined) return null;
  const { cache } = createPoolsStore(context.resources).images;
  const content = name === TINY_IMAGE ? tinyImage() : cache.get(name)?.value.content;
  const kind = content?.format === 'iso' ? 'iso' : 'disk';
  return { ...pending, ...content, kind, defaults: toImageDefaults(spec.defaults) };
};

/** Throws `VM_PROTECTED` if the VM has deletion protection. */
export const requireUnprotected = ({ name, spec }: Described<'VM'>): void => {
  if (spec.deletionProtection)
    throw new AppError('VM_PROTECTED', {
      message: `VM ${name} and its disks are protected from deletion`,
      hint: 'Apply "deletionProtection: false" first, in a separate change.',
    });
};

/** Validates the resolved document of a new or changed VM. Throws `INVALID_INPUT`. */
export const validateVm = async (target: Target<'VM'>, context: PlanContext): Promise<void> => {
  const { name, spec } = target;
  const { disks = [] } = spec;
  const image = findImage(disks[0]?.image ?? spec.iso, context)?.defaults ?? {};
  const settings = chooseVmSettings({ requested: spec, image, nodes: [] });
  atField(['spec'], () => validateVmSettings(settings));
  atField(['spec', 'disks'], () => validateDisks(settings, disks));
  validateImages(target, context);
  validateDevices(target, context);
  if (spec.ha) requireSharedPools(target, context);
  if (spec.cloudInit === undefined) return;
  // Hashing a password is slow.
  const seed = await toSeedSettings({ ...spec.cloudInit, password: undefined }, [], settings);
  // Only the MAC addresses can cause an error. No configuration can match a MAC address that is generated later.
  const nics = (spec.nics ?? []).map(({ mac = '' }) => ({ mac, address: null, network: DEFAULT_NETWORK }));
  const options = { name, nics, needsLogin: false, allowInvalid: spec.cloudInit.allowInvalid };
  const checked = await checkSeedSettings(seed, options, () => context.parsing).catch((error: unknown) =>
    Promise.reject(toFieldError(['spec', 'cloudInit'], error)),
  );
  atField(['spec', 'cloudInit'], () => requireSupportedByImage(disks[0]?.image, checked.settings));
};

const validateDevices = ({ name, project, spec: { devices, ha } }: Described<'VM'>, context: PlanContext): void => {
  const all = [...context.existing('Device'), ...context.desired('Device')];
  const definitions = new Map(all.map(([device, { spec }]) => [device, spec]));
  atField(['spec', 'devices'], () => requireUsableDevices({ name, project, devices, ha }, definitions));
};

const validateImages = ({ spec }: Described<'VM'>, context: PlanContext): void => {
  for (const [index, { image: name, size }] of (spec.disks ?? []).entries()) {
    const image = findImage(name, context);
    const path = getDiskPath(spec, index, 'image');
    if (image === null && isCatalogImageName(name ?? ''))
      throw fieldError(path, 'is not in any catalog', advice`Run ${step('list-catalog-images')} to list the images.`);
    if (image?.kind === 'iso') throw fieldError(path, 'is an ISO image', 'Use the field "iso" instead.');
    if (size !== undefined) atField(getDiskPath(spec, index, 'size'), () => requireDiskFits(toBytes(size), image));
  }
  for (const field of ['iso', 'secondIso'] as const) {
    const image = findImage(spec[field], context);
    if (isCatalogImageName(spec[field] ?? '') || (image?.kind === 'disk' && image.sizeBytes !== null))
      throw fieldError(['spec', field], 'must be an ISO image');
  }
};

const listSharedPools = (context: PlanContext): string[] =>
  [...context.existing('StoragePool').values(), ...context.desired('StoragePool').values()]
    .filter((pool) => pool.spec.shared || getPoolCapabilities(pool.spec).isAlwaysShared)
    .map((pool) => pool.name);

/** Returns true if a disk names a pool that is not shared, which rules out HA. */
export const hasUnsharedDisk = (disks: readonly DiskSpec[], context: PlanContext): boolean => {
  const shared = listSharedPools(context);
  return disks.some(({ pool }) => pool !== undefined && !shared.includes(pool));
};

const requireSharedPools = ({ project, spec }: Described<'VM'>, context: PlanContext): void => {
  const shared = listSharedPools(context);
  if (shared.length === 0 || hasUnsharedDisk(spec.disks ?? [], context))
    throw fieldError(['spec', 'ha'], 'high availability requires a shared storage pool for every disk');
  const allowed = findSpec(context, 'Project', project)?.pools ?? shared;
  if (spec.disks?.[0]?.pool === undefined && !shared.some((pool) => isAllowed(allowed, pool)))
    throw fieldError(['spec', 'ha'], 'high availability requires a shared storage pool that the project may use');
};

/** A VM can have several devices with the same name. */
const losesDevice = ({ spec, current }: Update<'VM'>): boolean => {
  const count = ({ devices = [] }: typeof spec, name: string) => devices.filter((entry) => entry.name === name).length;
  return (current.spec.devices ?? []).some(({ name }) => count(spec, name) < count(current.spec, name));
};

/** Each step is a request of its own, so the disks must be valid after every step, and not only after the last. */
const validateDiskSteps = ({ spec, current }: Update<'VM'>, steps: readonly Step[]): void => {
  let disks = current.spec.disks ?? [];
  for (const { procedure, input } of steps) {
    if (!['vms.update', 'vms.addDisk', 'vms.editDisk', 'vms.deleteDisk'].includes(procedure)) continue;
    const isChanged = ({ slot }: DiskSpec): boolean => slot === (input.disk ?? input.slot);
    disks = [...disks.filter((disk) => !isChanged(disk)), ...(spec.disks ?? []).filter(isChanged)];
    try {
      if (procedure !== 'vms.deleteDisk') validateDisks(spec, disks);
    } catch (error) {
      throw fieldError(
        ['spec', 'disks'],
        `cannot be changed in one apply, because between two steps, ${toAppError(error).message}`,
        'Change the serial number or the bus of the existing disk first, in a separate apply.',
      );
    }
  }
};

/** Checks that a VM allows the steps of an update. Throws `INVALID_INPUT`, `VM_PROTECTED` or `IMPORT_NOT_CONFIRMED`. */
export const validateVmUpdate = (update: Update<'VM'>, steps: readonly Step[], { resources }: PlanContext): void => {
  const { name, spec, current } = update;
  const stored = createVmsStore(resources).cache.get(name)?.value.spec;
  const requireStopped = (field: string, alternative = ''): void => {
    if (current.spec.powerState === 'running' && spec.powerState === 'running')
      throw fieldError(
        ['spec', field],
        'this change requires a stopped VM',
        `Apply it with "powerState: stopped"${alternative}.`,
      );
  };
  if (losesDevice(update)) requireStopped('devices');
  validateDiskSteps(update, steps);
  if (Number(spec.hardwareVersion) < Number(current.spec.hardwareVersion))
    throw fieldError(['spec', 'hardwareVersion'], 'must not be lowered');
  for (const step of steps) {
    if (step.procedure === 'vms.setCloudInit' && stored?.seed === null) requireStopped('cloudInit');
    if (step.procedure === 'vms.start' && stored) atField(['spec', 'powerState'], () => requireSourceIsOff(stored));
    const destroyed = findDestroyedSlot(step);
    if (destroyed === undefined) continue;
    requireUnprotected(current);
    requireUnprotected(update);
    const snapshot = stored?.snapshots.find((entry) => getSnapshotSlots(entry).includes(destroyed));
    if (snapshot !== undefined)
      throw fieldError(
        ['spec', 'disks'],
        `disk ${destroyed} is part of snapshot ${snapshot.name}`,
        'Delete the snapshot first.',
      );
    // A guest may never release a disk, and the deletion would then fail after the other changes.
    if (!current.spec.disks?.some(({ slot, detached }) => slot === destroyed && detached))
      requireStopped('disks', ', or apply "detached: true" for the disk first');
  }
};
