/**
 * Finds the image of a new VM, and fills in the parts of the request that depend on the image. A catalog image that the
 * cluster does not have yet is downloaded by the job that creates the VM.
 */

import { isCatalogImageName } from '@quorate/core/api/image-catalogs';
import type { VmRequestSpec } from '@quorate/core/api/vm-spec';
import { resolveImageName } from '@quorate/core/catalog/public-images';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { toBytes } from '@quorate/core/resources/size';
import { advice, joinAdvice, step } from '@quorate/core/steps/advice';
import { MIB } from '@quorate/core/units';
import type { VmSpec } from '@quorate/core/vms/vm';
import { getDefaultSize } from '@quorate/core/vms/vm-defaults';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { createPoolsStore } from '../../resources/definitions/pool';
import type { VmResource } from '../../resources/definitions/vm';
import { findBuild } from '../../storage/catalogs/service';
import type { PlacementState } from '../placement/placement-state';
import { admitVm } from '../state/admission';
import type { UsableImage, VmsDeps } from '../state/deps';
import { supersededError, type TaskContext } from '../state/tasks';
import { planNewSettings } from './hardware';

/** The image of a new VM. Before its download, a catalog image has its catalog name and no sizes. */
export type NewVmImage = Pick<UsableImage, 'defaults' | 'kind' | 'name' | 'virtualBytes'> & {
  readonly sizeBytes: number | null;
};
type NewVm = { readonly project: string; readonly request: VmRequestSpec; readonly nodes: PlacementState['nodes'] };

/**
 * Returns a ready image of the given kind, with its full name. `name` resolves in `project`.
 *
 * @throws AppError `NOT_FOUND`, `CONFLICT` during its import, or `IMAGE_INVALID` if it is of the other kind.
 */
export const requireImage = async (
  { pools, resources }: VmsDeps,
  { name, kind, project }: Pick<UsableImage, 'name' | 'kind'> & Pick<VmSpec, 'project'>,
  signal: AbortSignal,
): Promise<UsableImage> => {
  const images = await createPoolsStore(resources).images.read(signal);
  const fullName = resolveImageName(name, project, (candidate) => images.get(candidate)?.value);
  const image = await pools.image(fullName, signal);
  if (image.kind === kind) return image;
  const [actualKind, option] =
    image.kind === 'iso' ? ['an ISO image, not a disk image', 'iso'] : ['a disk image, not an ISO image', 'image'];
  throw new AppError('IMAGE_INVALID', {
    message: `image ${name} is ${actualKind}`,
    hint: `Pass the image with the "${option}" option instead.`,
  });
};

/**
 * Returns the images and the size of a new VM.
 *
 * @throws The errors of `requireImage`, and AppError `INVALID_INPUT` if the disk is smaller than the image.
 */
export const applyImageDefaults = async (deps: VmsDeps, vm: NewVm, signal: AbortSignal) => {
  const { project, request } = vm;
  const [image, iso] = await Promise.all([
    findDiskImage(deps, vm, signal),
    request.iso === undefined ? null : requireImage(deps, { name: request.iso, kind: 'iso', project }, signal),
  ]);
  const size = getDefaultSize(image ?? iso);
  const diskBytes = toBytes(request.diskSize) ?? Math.max(size.diskBytes ?? MIB, getMinDiskBytes(image));
  requireDiskFits(diskBytes, image);
  const memoryBytes = toBytes(request.memory) ?? size.memoryBytes;
  return { image, iso, cpus: request.cpus ?? size.cpus, memoryBytes, diskBytes };
};

/**
 * Downloads the catalog image of a new VM if the plan found no build.
 *
 * @param hasDefaultSize - True if the request had no disk size. The disk is then enlarged if the image needs that.
 * @returns The VM's disks with the build's name, or null if the plan needs no download.
 * @throws The errors of a download, and AppError `INVALID_INPUT` if the requested disk is smaller than the image.
 */
export const downloadImage = async (
  deps: VmsDeps,
  { record, run }: TaskContext,
  hasDefaultSize: boolean,
): Promise<VmSpec['disks'] | null> => {
  const { spec, node } = record;
  const [disk, ...otherDisks] = spec.disks;
  if (!disk?.image || !isCatalogImageName(disk.image)) return null;
  const { arch, firmware } = getVmSettings(spec);
  const request = { image: disk.image, arch, by: spec.createdBy, node, pool: disk.volume.pool.name };
  const name = await deps.catalogs.provideBuild(request, run);
  const image = await requireImage(deps, { name, kind: 'disk', project: spec.project }, run.signal);
  // The VM's hardware was planned and placed before the image could be inspected.
  if (image.defaults.firmware === 'uefi' && firmware !== 'uefi')
    throw new AppError('IMAGE_INVALID', {
      message: `image ${disk.image} boots only with UEFI, which its catalog does not declare`,
      hint: 'The image is now downloaded. Create the VM again, and it will get UEFI firmware.',
    });
  const sizeBytes = hasDefaultSize ? Math.max(disk.sizeBytes, getMinDiskBytes(image)) : disk.sizeBytes;
  requireDiskFits(sizeBytes, image);
  return [{ ...disk, image: name, sizeBytes }, ...otherDisks];
};

/** Like `downloadImage`, but stores the disks in the VM's record, and returns the task with that record. */
export const withDownloadedImage = async (
  deps: VmsDeps,
  task: TaskContext,
  hasDefaultSize: boolean,
): Promise<TaskContext> => {
  const { store } = deps;
  const { run } = task;
  const { spec } = task.record;
  const disks = await downloadImage(deps, task, hasDefaultSize);
  if (disks === null) return task;
  const planWrite = async (found: VmResource | null) => {
    if (found?.value.task?.jobId !== run.id) throw supersededError(spec.name);
    const after = { ...found.value, spec: { ...found.value.spec, disks } };
    // Updating the allocation guard stops a concurrent deletion that has found the image unused.
    const { allocationGuard } = await store.inventory(run.signal);
    const admitted = await admitVm(deps, { before: found.value, after, allocationGuard }, run.signal);
    return { record: admitted.record, ...admitted.guard };
  };
  const updated = (await store.modify(spec.name, planWrite, { signal: run.signal })) as VmResource;
  return { ...task, record: updated.value };
};

const findDiskImage = async (deps: VmsDeps, { project, request, nodes }: NewVm, signal: AbortSignal) => {
  const name = request.image;
  if (name === undefined) return null;
  if (!isCatalogImageName(name))
    return requireImage(deps, { name, kind: 'disk', project }, signal).catch(async (error: unknown) => {
      if (!isAppError(error, 'NOT_FOUND')) throw error;
      const suggestion = await deps.catalogs.suggest(name, signal);
      const hint = joinAdvice([
        suggestion,
        advice`Run ${step('list-images')} or ${step('list-catalog-images')} to list the images.`,
      ]);
      throw new AppError('NOT_FOUND', { message: error.message, hint, data: error.data });
    });
  const entry = await deps.catalogs.find(name, signal);
  const { arch } = planNewSettings({ input: request, image: entry.defaults, nodes });
  const build = findBuild(entry, arch);
  const pending: NewVmImage = { name, kind: 'disk', sizeBytes: null, virtualBytes: null, defaults: {} };
  const image = build === null ? pending : await requireImage(deps, { name: build, kind: 'disk', project }, signal);
  return { ...image, defaults: { ...image.defaults, ...entry.defaults } };
};

/** Returns the smallest disk size in bytes that holds the image, or 0 without an image. */
export const getMinDiskBytes = (image: NewVmImage | null): number => Math.ceil((image?.virtualBytes ?? 0) / MIB) * MIB;

/** Throws `INVALID_INPUT` if the image does not fit into a disk of this size. */
export const requireDiskFits = (diskBytes: number, image: NewVmImage | null): void => {
  const minBytes = getMinDiskBytes(image);
  if (diskBytes < minBytes)
    throw new AppError('INVALID_INPUT', {
      message: `image ${image?.name} requires a disk of at least ${minBytes / MIB} MiB`,
      hint: 'Specify a larger disk size, or omit the size to use the default.',
    });
};
