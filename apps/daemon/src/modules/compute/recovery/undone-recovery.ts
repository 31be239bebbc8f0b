/** What must change in the old data after a recovery is undone. The generation number is the same as before the recovery. */
import type { EtcdClient } from '@quorate/etcd/api';
import { commit } from '../../../platform/store/txn';
import { createClaimsStore } from '../vms/claims-store';
import { createVmsStore, type VmRow } from '../vms/store';

/** No cluster has this generation, so a record or task that names it is never taken for a current one. */
const NO_GENERATION = 0;

type Undone = {
  /** The generation that serves again. */
  readonly generation: number;
  /** When the undone recovery began, in milliseconds since the epoch. */
  readonly recoveredAtMs: number;
  /** The lease of the claim of a highly available VM. */
  readonly claimSeconds: number;
};

/**
 * Treats the VM records as restored ones, because the VMs may have been moved, resized or started while the recovered
 * cluster served. Each record is compared with the nodes before its next task, and no highly available VM starts until
 * the claims of the recovered cluster have expired. Safe to repeat. Throws as an etcd write does.
 */
export const unconfirmVmRecords = async (
  etcd: EtcdClient,
  { generation, recoveredAtMs, claimSeconds }: Undone,
  signal: AbortSignal,
): Promise<void> => {
  const store = createVmsStore(etcd);
  await createClaimsStore(etcd).close(claimSeconds, signal);
  // The recovered cluster issued tokens from its start time in microseconds upwards.
  const trueUpToFence = String(BigInt(Math.floor(recoveredAtMs)) * 1_000n);

  for (const { value } of (await store.look(signal)).vms) {
    const { name } = value.spec;
    for (
      let found = await store.get(name, signal);
      found?.value.generation === generation;
      found = await store.get(name, signal)
    ) {
      const task = found.value.task && { ...found.value.task, generation: NO_GENERATION };
      const row: VmRow = { ...found.value, generation: NO_GENERATION, task, trueUpToFence };
      if (
        (
          await commit(
            { etcd },
            { compares: [store.unchanged(name, found.modRevision)], then: [store.put(row)] },
            { signal },
          )
        ).ok
      )
        break;
    }
  }
};
