/** Validates requests for new disks, both for a new VM and for a disk that is added later. */

import assert from 'node:assert/strict';
import type { DiskRequest } from '@quorate/core/api/vm-disks';
import type { DiskSpec, VmRequestSpec } from '@quorate/core/api/vm-spec';
import { AppError } from '@quorate/core/errors/app-error';
import type { ProjectSpec } from '@quorate/core/projects/project';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { toBytes } from '@quorate/core/resources/size';
import { advice, step } from '@quorate/core/steps/advice';
import { findHaStorageProblem } from '@quorate/core/vms/new-vm-storage';
import { type DiskLimits, getSlot, type PoolLocation, type VmDisk, type VmSpec } from '@quorate/core/vms/vm';
import { DISK_BUSES, FIRST_DISK_SLOT, getDiskBus, getDiskSerial } from '@quorate/core/vms/vm-disks';
import { getVmSettings, type SomeVmSettings } from '@quorate/core/vms/vm-settings';
import { getDefaultPool } from '../../resources/admission/admission';
import type { PlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { toCandidatePool } from './default-pool';
import { getMinDiskBytes, requireDiskFits, requireImage } from './new-vm-image';

const EMPTY_DISK_BYTES = 2 ** 30;

/** A validated disk that has no volume yet. */
export type PlannedDisk = Omit<VmDisk, 'volume'> & { readonly pool: PoolLocation };

/** Returns the limits, or undefined if none is set. */
export const normalizeLimits = (limits: DiskLimits | undefined): DiskLimits | undefined =>
  limits?.bytesPerSecond === undefined && limits?.iops === undefined ? undefined : limits;

/**
 * Checks that a VM's hardware supports all of its disks, that the guest can tell them apart, and that backups
 * contain the system disk.
 *
 * @throws AppError `INVALID_INPUT`.
 */
export const validateDisks = (
  vm: SomeVmSettings,
  disks: readonly Pick<DiskSpec, 'backup' | 'bus' | 'sectorFormat' | 'wwn' | 'serial' | 'slot'>[],
): void => {
  const hasSata = disks.some(({ bus }) => bus === 'sata');
  if (hasSata && getVmSettings(vm).arch !== 'x86_64')
    throw new AppError('INVALID_INPUT', {
      message: 'SATA disks are available only for x86_64 VMs',
      hint: 'Use the bus "virtio" or "scsi".',
    });
  const slotsBySerial = new Map<string, number>();
  for (const [index, disk] of disks.entries()) {
    const slot = getSlot(disk, index);
    if (slot === FIRST_DISK_SLOT && disk.backup === false)
      throw new AppError('INVALID_INPUT', {
        message: `disk ${slot} cannot be excluded from backups, because it is the VM's system disk`,
        hint: 'To stop backing up the VM, remove the VM from its backup policies.',
      });
    const serial = getDiskSerial({ ...disk, slot });
    const bus = getDiskBus(vm, disk);
    const { label, maxSerialLength } = DISK_BUSES[bus];
    if (bus === 'sata' && disk.sectorFormat === '4kn')
      throw new AppError('INVALID_INPUT', {
        message: `disk ${slot} has 4096-byte sectors, which a SATA disk does not support`,
        hint: 'Use the bus "virtio" or "scsi".',
      });
    if (bus === 'virtio' && disk.wwn !== undefined)
      throw new AppError('INVALID_INPUT', {
        message: `disk ${slot} has a WWN, which a VirtIO disk does not support`,
        hint: 'Use the bus "scsi" or "sata", or remove the WWN.',
      });
    if (disk.wwn !== undefined && disks.findIndex(({ wwn }) => wwn === disk.wwn) < index)
      throw new AppError('INVALID_INPUT', {
        message: `two disks have the same WWN ${disk.wwn}`,
        hint: 'Give each disk of the VM its own WWN.',
      });
    if (serial.length > maxSerialLength)
      throw new AppError('INVALID_INPUT', {
        message: `the serial number of disk ${slot} has ${serial.length} characters, but a ${label} disk allows ${maxSerialLength}`,
        hint: 'Use a shorter serial number, or the bus "scsi".',
      });
    // Multipath software in the guest would treat the two disks as one.
    if (slotsBySerial.has(serial))
      throw new AppError('INVALID_INPUT', {
        message: `disks ${slotsBySerial.get(serial)} and ${slot} have the same serial number "${serial}"`,
        hint: 'Give each disk of the VM its own serial number.',
      });
    slotsBySerial.set(serial, slot);
  }
};

type DiskContext = {
  readonly cluster: PlacementState;
  readonly defaultPool: PoolLocation;
  readonly vm: Pick<VmSpec, 'project' | 'ha'>;
};

/**
 * Resolves the image, the size and the pool of a new disk.
 *
 * @throws AppError `NOT_FOUND`, `IMAGE_INVALID`, or `INVALID_INPUT` if the size or the pool does not suit the VM.
 */
export const planDisk = async (
  deps: VmsDeps,
  { request, cluster, defaultPool, vm }: DiskContext & { readonly request: DiskRequest },
  signal: AbortSignal,
): Promise<PlannedDisk> => {
  const { place: pool, isShared } = cluster.pool(request.pool ?? defaultPool.name);
  if (vm.ha && !isShared)
    throw new AppError('INVALID_INPUT', {
      message: `high availability requires a shared storage pool, but pool ${pool.name} is not shared`,
      hint: 'Use a shared pool for every disk of the VM.',
    });
  const name = request.image;
  const image =
    name === undefined ? null : await requireImage(deps, { name, kind: 'disk', project: vm.project }, signal);
  const sizeBytes = request.sizeBytes ?? (getMinDiskBytes(image) || EMPTY_DISK_BYTES);
  requireDiskFits(sizeBytes, image);
  const limits = normalizeLimits(request.limits);
  return {
    pool,
    sizeBytes,
    image: image?.name ?? null,
    ...(request.bus && { bus: request.bus }),
    ...(request.sectorFormat && { sectorFormat: request.sectorFormat }),
    ...(request.wwn && { wwn: request.wwn }),
    ...(request.serial && { serial: request.serial }),
    ...(limits && { limits }),
    ...(request.backup === false && { backup: false }),
  };
};

/** Converts a disk in a spec to the request that adds the disk to a VM. */
export const toDiskRequest = ({
  size,
  image,
  pool,
  bus,
  sectorFormat,
  wwn,
  serial,
  limits,
  backup,
}: DiskSpec): DiskRequest => ({
  sizeBytes: toBytes(size),
  image,
  pool,
  bus,
  sectorFormat,
  wwn,
  serial,
  limits: limits && { ...limits, bytesPerSecond: toBytes(limits.bytesPerSecond) },
  backup,
});

/** Returns a spec whose short forms describe the system disk. The schema rejects a value in both forms. */
export const withShortForms = (spec: VmRequestSpec): VmRequestSpec => {
  const { image = spec.image, size: diskSize = spec.diskSize, pool = spec.pool } = spec.disks?.[0] ?? {};
  return { ...spec, image, diskSize, pool };
};

type NewVmDisks = {
  readonly vm: DiskContext['vm'];
  readonly specs: readonly DiskSpec[] | undefined;
  readonly settings: SomeVmSettings;
  readonly cluster: PlacementState;
  /** The first disk, which the caller has resolved. */
  readonly first: PlannedDisk;
};

/** Returns all disks of a new VM, in the order of their slots. Throws the errors of `planDisk` and `validateDisks`. */
export const planNewVmDisks = async (
  deps: VmsDeps,
  { vm, specs = [], settings, cluster, first }: NewVmDisks,
  signal: AbortSignal,
): Promise<PlannedDisk[]> => {
  const requests = specs.map(toDiskRequest);
  const { bus, sectorFormat, wwn, serial, limits } = requests[0] ?? {};
  const disks: PlannedDisk[] = [{ ...first, bus, sectorFormat, wwn, serial, limits: normalizeLimits(limits) }];
  for (const request of requests.slice(1))
    disks.push(await planDisk(deps, { request, cluster, defaultPool: first.pool, vm }, signal));
  validateDisks(settings, disks);
  return disks;
};

/**
 * Chooses the pool of a new VM. An HA VM defaults to the shared pool with the most free space. Throws `INVALID_INPUT`
 * if an HA VM would not get a shared pool.
 */
export const choosePool = async (
  request: VmRequestSpec,
  cluster: PlacementState,
  limits: ProjectSpec,
): Promise<PoolLocation> => {
  if (!request.ha) return cluster.pool(request.pool ?? getDefaultPool(limits)).place;
  const pools = cluster.pools
    .map(toCandidatePool)
    .filter(({ name }) => name === request.pool || isAllowed(limits.pools, name));
  const problem = findHaStorageProblem(request, pools);
  if (problem !== null)
    throw new AppError('INVALID_INPUT', {
      message: problem,
      hint: advice`Use a shared pool. An administrator can set up replicated storage on three hosts with ${step('enable-storage')}, or connect a storage server with ${step('create-pool', null, '--shared')}.`,
    });
  const chosen =
    request.pool === undefined ? await cluster.findEmptiestSharedPool(limits.pools) : cluster.pool(request.pool);
  assert(chosen, 'the project may use a shared pool');
  return chosen.place;
};
