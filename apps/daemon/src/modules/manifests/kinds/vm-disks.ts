/** The disks of a VM in a manifest. The slot identifies a disk, and every resolved disk has one. */

import { isCatalogImageName } from '@quorate/core/api/image-catalogs';
import type { FieldChange, FieldPath } from '@quorate/core/api/manifests';
import type { DiskSpec } from '@quorate/core/api/vm-spec';
import { toCatalogImageName } from '@quorate/core/catalog/catalogs';
import { compareValues } from '@quorate/core/manifests/compare';
import type { ManifestSpec } from '@quorate/core/manifests/documents';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { toBytes } from '@quorate/core/resources/size';
import { advice, step } from '@quorate/core/steps/advice';
import { DISK_BUSES, FIRST_DISK_SLOT, getDiskBus } from '@quorate/core/vms/vm-disks';
import { getDefaultPool } from '../../resources/admission/admission';
import { toDiskRequest } from '../../vms/lifecycle/plan-disks';
import { type Described, fieldError, type PlanContext, type Step, type Target } from '../kind-handler';
import { atField, findSpec, toFullImageName, toShortImageName } from './references';

type Spec = ManifestSpec<'VM'>;

const findDisk = (disks: readonly DiskSpec[] | undefined, slot: number | undefined) =>
  disks?.find((disk) => disk.slot === slot);

/** Returns the path of a disk's field, which is its short form if the document uses that. */
export const getDiskPath = (spec: Spec, index: number, field: 'image' | 'size' | 'pool'): FieldPath => {
  const shortForm = field === 'size' ? 'diskSize' : field;
  return index === 0 && spec[shortForm] !== undefined ? ['spec', shortForm] : ['spec', 'disks', index, field];
};

/** Returns the name of the pool that is the default once the manifest is applied, or undefined. */
const findDefaultPoolName = (context: PlanContext): string | undefined => {
  const desired = context.desired('StoragePool');
  return [...desired.values(), ...context.existing('StoragePool').values()].find(
    ({ name, spec }) => spec.default && desired.get(name)?.spec.default !== false,
  )?.name;
};

/**
 * Returns the pool of each disk. The pool is undefined if Quorate will choose a shared pool for a new HA VM. A new VM is
 * assumed to get the default pool if its project may use that pool.
 */
export const listDiskPools = ({ project, spec }: Pick<Described<'VM'>, 'project' | 'spec'>, context: PlanContext) => {
  const { disks = [], ha } = spec;
  const limits = findSpec(context, 'Project', project);
  const predictPool = (): string | undefined => {
    if (ha || limits === undefined) return undefined;
    const name = findDefaultPoolName(context);
    return name !== undefined && isAllowed(limits.pools, name) ? name : getDefaultPool(limits);
  };
  const systemPool = disks[0]?.pool ?? predictPool();
  return disks.map(({ pool = systemPool }) => pool);
};

/** Removing an entry shifts the positions of the later entries, so a plan by position would delete the wrong disk. */
const requireSlotsForRemoval = (disks: readonly DiskSpec[], dataDisks: readonly DiskSpec[]): void => {
  const slots = new Set<number | undefined>(disks.map(({ slot }, index) => slot ?? index));
  const ambiguous = disks.findIndex(({ slot }, index) => index > 0 && slot === undefined);
  if (ambiguous < 0 || dataDisks.every(({ slot }) => slots.has(slot))) return;
  const choices = dataDisks.map(({ slot, size }) => `slot ${slot} (${size})`).join(', ');
  throw fieldError(
    ['spec', 'disks', ambiguous, 'slot'],
    'is required, because the list omits a disk of the VM, and the wrong disk could be deleted',
    `List each data disk that you want to keep with its "slot". The VM has these data disks: ${choices}.`,
  );
};

/** Returns the disks that the VM will have. Without `disks`, a document describes only the system disk. */
export const resolveDisks = ({ project, spec, current }: Target<'VM'>, context: PlanContext): DiskSpec[] => {
  const [system, ...others] = current?.spec.disks ?? [];
  if (spec.disks !== undefined) requireSlotsForRemoval(spec.disks, others);
  const requests: DiskSpec[] = spec.disks ?? [{ limits: system?.limits }];
  const resolved = requests.map((disk, index) => {
    const shortForms: Spec = index === 0 ? spec : {};
    const { slot = index, image: named = shortForms.image, size = shortForms.diskSize, pool = shortForms.pool } = disk;
    const path = getDiskPath(spec, index, 'image');
    const image = named && atField(path, () => toFullImageName(named, project, context));
    if (image && index > 0 && isCatalogImageName(image))
      throw fieldError(path, 'must not be a catalog image, except for the system disk');
    const existing = findDisk(current?.spec.disks, slot);
    const kept = existing !== undefined && hasImage(existing, image) ? existing : undefined;
    return {
      slot,
      size: size ?? kept?.size,
      image: kept === undefined ? image : kept.image,
      pool: pool ?? kept?.pool,
      bus: disk.bus ?? kept?.bus,
      sectorFormat: disk.sectorFormat ?? kept?.sectorFormat,
      wwn: disk.wwn ?? kept?.wwn,
      serial: disk.serial ?? kept?.serial,
      limits: disk.limits,
      backup: disk.backup === false ? false : undefined,
      detached: disk.detached || undefined,
    };
  });
  return spec.disks === undefined ? [...resolved, ...others] : resolved;
};

/** Every build of a catalog image matches. A disk that was restored from a backup no longer records its image. */
const hasImage = ({ image: actual }: DiskSpec, image: string | undefined): boolean =>
  image === undefined || actual === undefined || image === actual || image === toCatalogImageName(actual);

/** Compares the disks by slot. `needsRestart` is set as if the VM were running. */
export const compareDisks = (current: Spec, spec: Spec): FieldChange[] => {
  const canHotPlug = (disk: DiskSpec) => DISK_BUSES[getDiskBus(spec, disk)].canHotPlug;
  const listed = (spec.disks ?? []).flatMap((disk, index): FieldChange[] => {
    const existing = findDisk(current.disks, disk.slot);
    const path = ['spec', 'disks', index];
    if (existing === undefined) return [{ path, to: disk, needsRestart: !canHotPlug(disk) }];
    return compareValues(existing, disk, path).map((change) => {
      const field = change.path[3];
      if (field === 'image' || field === 'size' || field === 'pool')
        return { ...change, path: getDiskPath(spec, index, field), destroysData: field === 'image' || undefined };
      if (field === 'bus') return { ...change, needsRestart: getDiskBus(spec, disk) !== getDiskBus(spec, existing) };
      const isHardware = field === 'sectorFormat' || field === 'wwn' || field === 'serial';
      return { ...change, needsRestart: isHardware || (field === 'detached' && !canHotPlug(disk)) };
    });
  });
  const removed = (current.disks ?? []).filter(({ slot }) => findDisk(spec.disks, slot) === undefined);
  return [...listed, ...removed.map((from) => ({ path: ['spec', 'disks'], from, destroysData: true }))];
};

/** Returns the fields that `vms.editDisk` changes. */
const pickEditable = ({ bus, sectorFormat, wwn, serial, limits, backup }: DiskSpec) => ({
  bus,
  sectorFormat,
  wwn,
  serial,
  limits,
  backup,
});

/** Returns the slot of the disk that a step deletes or replaces, or undefined. */
export const findDestroyedSlot = ({ input, destroysData }: Step): number | undefined =>
  destroysData && (input.disk ?? input.slot) !== undefined ? Number(input.disk ?? input.slot) : undefined;

/**
 * Returns the steps that turn `currentDisks` into the disks of the spec. A disk with another image is replaced.
 *
 * @throws AppError `INVALID_INPUT` for a smaller size or another pool.
 */
export const planDiskSteps = (
  { name, project, spec }: Described<'VM'>,
  currentDisks: readonly DiskSpec[],
  context: PlanContext,
): Step[] => {
  const diskStep = (action: string, disk = FIRST_DISK_SLOT, fields = {}): Step => ({
    procedure: `vms.${action}`,
    input: { name, disk, ...fields },
    path: ['spec', 'disks'],
  });
  const kept = currentDisks.filter(({ slot, image }) =>
    spec.disks?.some((disk) => disk.slot === slot && disk.image === image),
  );
  const steps: Step[] = [];
  for (const { slot, detached } of currentDisks.filter((disk) => !findDisk(spec.disks, disk.slot))) {
    if (!detached) steps.push(diskStep('detachDisk', slot));
    steps.push({ ...diskStep('deleteDisk', slot, { confirm: name }), destroysData: true });
  }
  for (const [index, disk] of (spec.disks ?? []).entries()) {
    const { slot, size = '0B', detached } = disk;
    const request = toDiskRequest({ ...disk, image: toShortImageName(disk.image, project, context) });
    const existing = findDisk(kept, slot) ?? { ...disk, detached: undefined };
    if (!kept.includes(existing)) {
      const destroysData = findDisk(currentDisks, slot) !== undefined;
      const input = { name, slot, ...request, ...(destroysData && { replace: true, confirm: name }) };
      steps.push({ procedure: 'vms.addDisk', input, path: ['spec', 'disks', index], destroysData });
    }
    if (disk.pool !== existing.pool)
      throw fieldError(
        getDiskPath(spec, index, 'pool'),
        `must be ${existing.pool}, because a manifest does not move disks`,
        advice`Run ${step('migrate-vm', name, `--pool ${disk.pool}`)} first.`,
      );
    if (toBytes(size) < toBytes(existing.size ?? size))
      throw fieldError(
        getDiskPath(spec, index, 'size'),
        `must be at least ${existing.size}, because disks cannot shrink`,
      );
    if (disk.size !== existing.size) steps.push(diskStep('resize', slot, { sizeBytes: request.sizeBytes }));
    if (compareValues(pickEditable(existing), pickEditable(disk), []).length > 0) {
      const { bytesPerSecond = null, iops = null } = request.limits ?? {};
      const { bus, sectorFormat, wwn, serial } = disk;
      const backup = disk.backup !== false;
      steps.push(diskStep('editDisk', slot, { bus, sectorFormat, wwn, serial, bytesPerSecond, iops, backup }));
    }
    if (detached !== existing.detached) steps.push(diskStep(detached ? 'detachDisk' : 'attachDisk', slot));
  }
  return steps;
};
