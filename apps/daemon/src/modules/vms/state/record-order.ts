/** Says how recent a VM's record is, compared with the signed copies that nodes hold. */
import { createFenceOffsetStore } from '../../jobs/fencing/store';
import type { StoredVm, VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';

/**
 * Returns the order above which a signed copy is newer than the record. Returns null if no copy can be newer, because
 * the VM was created or changed in the current generation.
 */
export const readKnownOrder = async (
  { etcd, generation }: Pick<VmsDeps, 'etcd' | 'generation'>,
  { value, modRevision }: StoredVm,
  signal: AbortSignal,
): Promise<bigint | null> => {
  if (value.generation === generation) return value.provisional ? BigInt(value.provisional.order) : null;
  if (value.validUpToFence !== undefined) return BigInt(value.validUpToFence);
  const { byGeneration } = await createFenceOffsetStore(etcd).read(signal);
  return modRevision + (byGeneration.get(value.generation ?? 1) ?? 0n);
};

/**
 * Returns the record for a write that does not confirm it. The revision of a restored record shows which copies of the
 * VM are newer than the record. A write changes that revision, so it must store the bound.
 */
export const withLastFence = async (deps: VmsDeps, vm: StoredVm, signal: AbortSignal): Promise<VmRecord> =>
  vm.value.generation === deps.generation
    ? vm.value
    : { ...vm.value, validUpToFence: String(await readKnownOrder(deps, vm, signal)) };
