/** The cluster's side of claims: who is given one, and what must hold before the disks of a machine with `ha` are opened anywhere. */

import { hasTaskTrait } from '@quorate/core/compute/task-kinds';
import { AppError } from '@quorate/core/errors/app-error';
import type { Here } from '../../../platform/context';
import { createClaimsStore } from './claims-store';
import type { VmRow, VmsStore } from './store';

type Deps = Pick<Here, 'clock' | 'config' | 'etcd' | 'gate' | 'generation' | 'signal'> & { readonly store: VmsStore };
type OfRun = { readonly id: string; readonly run: string };
type By = { readonly node: string; readonly signal: AbortSignal };

export const createClaims = ({ clock, config, etcd, gate, generation, signal: life, store }: Deps) => {
  const claims = createClaimsStore(etcd);
  const ttlSeconds = config.node.lease / 1_000;
  let commandsSinceMs = Number.POSITIVE_INFINITY;
  let isOpen = generation === 1;
  gate.opened(life).then(
    () => {
      commandsSinceMs = clock.monotonic();
    },
    () => undefined,
  );

  /** Restored and recovered data do not know who has claims, nor even all nodes. So a whole lease is waited for, once in a generation. */
  const haveFormerRunOut = async (signal: AbortSignal): Promise<boolean> => {
    // An undone recovery returns to a generation that has already waited.
    if (await claims.isClosed(signal)) return false;
    isOpen ||= await claims.isOpen(generation, signal);
    if (isOpen || clock.monotonic() - commandsSinceMs < config.node.lease) return isOpen;
    await claims.open(generation, signal);
    isOpen = true;
    return true;
  };
  const requireFormerRunOut = async (name: string, signal: AbortSignal): Promise<void> => {
    if (!(await haveFormerRunOut(signal)))
      throw busy(
        `the cluster was restored or recovered, so VM ${name} may still be running on another node for up to ${ttlSeconds} s`,
      );
  };

  /** The record first, then the lease: the read proves that the leader who renews it is not a deposed one. */
  const hold = async (
    { id, run, isHeld }: OfRun & { readonly isHeld: boolean },
    { node, signal }: By,
  ): Promise<{ ttlSeconds: number }> => {
    for (;;) {
      const found = await claims.get(id, signal);
      if (found !== null && (found.value.node !== node || found.value.run !== run))
        throw busy(`node ${found.value.node} holds the HA lease of this VM`);
      if (found !== null) {
        const left = await claims.renew(found.lease, signal);
        if (left > 0) return { ttlSeconds: left };
        throw new AppError('JOB_LEASE_LOST', { message: "the VM's HA lease has expired" });
      }
      const record = (await store.look(signal)).vms.find(({ value }) => value.spec.id === id);
      if (record?.value.node !== node || (!isHeld && isToStayStopped(record.value)))
        throw new AppError('JOB_LEASE_LOST', {
          message: `this VM must remain stopped or is not assigned to node ${node}`,
        });
      const { name } = record.value.spec;
      // One that still runs within its time is the former holder, and has answered.
      if (!isHeld) await requireFormerRunOut(name, signal);
      if (await claims.take({ id, node, run, ttlSeconds, given: store.unchanged(name, record.modRevision) }, signal))
        return { ttlSeconds };
    }
  };
  const release = async ({ id, run }: OfRun, { node, signal }: By): Promise<Record<string, never>> => {
    const found = await claims.get(id, signal);
    if (found?.value.node === node && found.value.run === run) await claims.release(found.lease, signal);
    return {};
  };

  /** Throws VM_BUSY, which passes, while a process may run it on another node than `but`. QEMU reads the tables of a disk when it opens it, before it has a claim. */
  const requireUnclaimed = async (
    { spec }: VmRow,
    { but, signal }: { readonly but: string | null; readonly signal: AbortSignal },
  ): Promise<void> => {
    await requireFormerRunOut(spec.name, signal);
    const holder = (await claims.get(spec.id, signal))?.value.node;
    if (holder !== undefined && holder !== but)
      throw busy(
        `VM ${spec.name} may still be running on node ${holder}, whose HA lease expires within ${ttlSeconds} s unless it is renewed`,
      );
  };
  return {
    hold,
    release,
    haveFormerRunOut,
    requireFormerRunOut,
    requireUnclaimed,
    claimed: claims.claimed,
    unclaimed: claims.unclaimed,
    changes: claims.changes,
  };
};
export type Claims = ReturnType<typeof createClaims>;

/** A start that was overtaken may still be on its way to the node. */
const isToStayStopped = ({ wanted, task }: VmRow): boolean =>
  wanted === 'stopped' && (task === null || task.isDone || hasTaskTrait(task.kind, 'stopsVm'));

const busy = (message: string): AppError =>
  new AppError('VM_BUSY', { message, hint: "Retry after the VM's HA lease has expired.", data: { isFinal: false } });
