/** Validates the ISO images for a VM's CD drives, and copies them into the pool of the VM's first disk. */

import { AppError } from '@quorate/core/errors/app-error';
import type { VmIso, VmSpec } from '@quorate/core/vms/vm';
import type { JobRun } from '../../jobs/job-kind';
import type { VmsDeps } from '../state/deps';
import type { IsoNames } from '../state/describe';
import { requireImage } from './new-vm-image';

type Destination = { readonly record: { readonly spec: VmSpec; readonly node: string }; readonly run: JobRun };

/**
 * Checks that the images can be inserted into a VM's drives, and returns their full names for a job's payload.
 *
 * @throws The errors of `requireImage`.
 */
export const resolveIsos = async (
  deps: VmsDeps,
  { vm, iso, secondIso }: IsoNames & { readonly vm: Pick<VmSpec, 'project'> },
  signal: AbortSignal,
) => {
  const resolve = async (name: string) =>
    (await requireImage(deps, { name, kind: 'iso', project: vm.project }, signal)).name;
  return { iso: iso ? await resolve(iso) : null, ...(secondIso && { secondIso: await resolve(secondIso) }) };
};

/** Makes an ISO image available to a VM on its node, and returns the image with its volume. */
export const provideIso = async (
  { pools }: VmsDeps,
  { record: { spec, node }, run }: Destination,
  image: string,
): Promise<VmIso> => {
  const pool = spec.disks[0]?.volume.pool;
  if (pool === undefined) throw new AppError('VM_STATE', { message: `VM ${spec.name} has no disk` });
  return { image, volume: await pools.provideImage({ image, node, pool }, run) };
};

/** Makes the images available to a VM on its node, and returns the VM's spec with these images in its drives. */
export const withInsertedIsos = async (
  deps: VmsDeps,
  destination: Destination,
  { iso, secondIso }: IsoNames,
): Promise<VmSpec> => ({
  ...destination.record.spec,
  ...(iso && { iso: await provideIso(deps, destination, iso) }),
  ...(secondIso && { secondIso: await provideIso(deps, destination, secondIso) }),
});
