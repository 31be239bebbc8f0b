/**
 * Updates the VM records after a quorum recovery is undone. The cluster then returns to its old data and its old
 * generation number, although the VMs may have changed in the meantime.
 */
import type { EtcdClient } from '@quorate/etcd/api';
import { createResources } from '../../../../platform/resources/resource-store';
import { commit } from '../../../../platform/store/txn';
import { requestAutomaticScans } from '../../backups/automatic-scan';
import { createVmsStore, type VmRecord } from '../../definitions/vm';
import { readUnsettledRecovery, type UndoneRecoveryContext } from '../../recovery/undone-recovery-effects';
import { createClaimsStore } from '../leases/claims-store';

/** No cluster has this generation, so a record or task that names it is never treated as current. */
const NO_GENERATION = 0;

type UndoneRecovery = {
  /** The generation that serves again. */
  readonly generation: number;
  /** When the undone recovery began, in milliseconds since the epoch. */
  readonly recoveredAtMs: number;
  /** The TTL of an HA claim's lease, in seconds. */
  readonly claimSeconds: number;
};

/**
 * Marks the VM records as possibly out of date. Call it before the undo is written to the audit log, which happens
 * once.
 */
export const settleUndoneRecovery = async (context: UndoneRecoveryContext, signal: AbortSignal): Promise<void> => {
  const state = await readUnsettledRecovery(context);
  if (state === null) return;
  const claimSeconds = Math.ceil(context.clusterSettings.getLease().longestMs / 1_000);
  await unconfirmVmRecords(
    context.etcd,
    { generation: context.generation, recoveredAtMs: state.startedAtMs, claimSeconds },
    signal,
  );
};

/**
 * Treats the VM records as restored ones, because the VMs may have been migrated, resized or started while the
 * recovered cluster served. Each record is compared with the nodes before its next task, and no HA VM starts until the
 * claims of the recovered cluster have expired. This function is idempotent.
 */
export const unconfirmVmRecords = async (
  etcd: EtcdClient,
  { generation, recoveredAtMs, claimSeconds }: UndoneRecovery,
  signal: AbortSignal,
): Promise<void> => {
  const store = createVmsStore(createResources({ etcd }));
  await createClaimsStore(etcd).close(claimSeconds, signal);
  await requestAutomaticScans(etcd, generation, signal);
  // The recovered cluster issued fencing tokens that start at its start time in microseconds.
  const validUpToFence = String(BigInt(Math.floor(recoveredAtMs)) * 1_000n);
  // Another replica can rename a VM in the meantime.
  const findCurrent = async ({ spec: { id, name } }: VmRecord) => {
    const named = await store.get(name, signal);
    return named?.value.spec.id === id ? named : (await store.read(signal)).find('id', id)[0];
  };

  for (const { value } of (await store.inventory(signal)).vms) {
    for (
      let found = await findCurrent(value);
      found?.value.generation === generation;
      found = await findCurrent(value)
    ) {
      const task = found.value.task && { ...found.value.task, generation: NO_GENERATION, interrupted: undefined };
      const record: VmRecord = { ...found.value, generation: NO_GENERATION, task, validUpToFence };
      if (
        (
          await commit(
            { etcd },
            { compares: [store.unchanged(found.name, found.modRevision)], then: [store.put(record)] },
            { signal },
          )
        ).ok
      )
        break;
    }
  }
};
