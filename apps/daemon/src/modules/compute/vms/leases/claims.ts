/**
 * The cluster's side of HA claims, which ensure that a high-availability VM never runs twice. This file grants, renews
 * and releases claims for agents, and provides the checks that jobs run before the disks of an HA VM are opened.
 */

import type { ProcessRef } from '@quorate/core/compute/claims';
import { hasTaskTrait } from '@quorate/core/compute/task-kinds';
import { AppError } from '@quorate/core/errors/app-error';
import type { ServiceContext } from '../../../../platform/context';
import type { VmRecord, VmsStore } from '../../definitions/vm';
import { createClaimsStore } from './claims-store';
import { createNodeLeases, type Requester } from './node-lease';

type Deps = Pick<ServiceContext, 'clock' | 'config' | 'etcd' | 'gate' | 'generation' | 'logger' | 'signal'> & {
  readonly store: VmsStore;
  /** Returns false while the claims of an undone recovery may be in use without this cluster knowing it. */
  readonly mayGrantClaims: (signal: AbortSignal) => Promise<boolean>;
  /** Returns the node's evidence that it runs an HA VM whose record a restore has lost, or null if it has none. */
  readonly checkUnrecorded: (id: string, requester: Requester) => Promise<'signed' | 'unverified' | null>;
};

export const createClaims = (deps: Deps) => {
  const { clock, config, etcd, gate, generation, signal: serviceSignal, store } = deps;
  const nodeLeases = createNodeLeases(deps);
  const claims = createClaimsStore(etcd);
  const ttlSeconds = config.node.lease / 1_000;
  let gateOpenedAtMs = Number.POSITIVE_INFINITY;
  let isOpen = generation === 1;
  gate.opened(serviceSignal).then(
    () => {
      gateOpenedAtMs = clock.monotonic();
    },
    () => undefined,
  );

  /**
   * Returns true if the claims of earlier generations have expired. Restored or recovered data does not list the claim
   * holders, or even all nodes, so the cluster waits for one full lease period, once per generation.
   */
  const havePreviousClaimsExpired = async (signal: AbortSignal): Promise<boolean> => {
    // An undone recovery returns to a generation that has already waited, so it blocks claims with a separate key.
    // The guard is asked first, because it passes as soon as the recovered replica has written that key.
    if (!(await deps.mayGrantClaims(signal)) || (await claims.isClosed(signal))) return false;
    isOpen ||= await claims.isOpen(generation, signal);
    if (isOpen || clock.monotonic() - gateOpenedAtMs < config.node.lease) return isOpen;
    await claims.open(generation, signal);
    isOpen = true;
    return true;
  };
  const requirePreviousClaimsExpired = async (name: string, signal: AbortSignal): Promise<void> => {
    if (!(await havePreviousClaimsExpired(signal)))
      throw vmBusyError(
        `the cluster was restored, recovered or unavailable, so VM ${name} may still be running on another node for up to ${ttlSeconds} s`,
      );
  };

  /** Checks that a node may acquire a VM's claim, and returns the conditions for `take`. */
  const requireAssigned = async ({ id, isHeld }: { id: string; isHeld: boolean }, { node, signal }: Requester) => {
    const stored = (await store.read(signal)).find('id', id)[0];
    // After a restore, the adoption can take longer than the lease, or wait for an administrator.
    const evidence = stored === undefined && isHeld ? await deps.checkUnrecorded(id, { node, signal }) : null;
    if (evidence !== null) return { isUnverified: evidence === 'unverified' };
    if (stored?.value.node !== node || (!isHeld && mustStayStopped(stored.value)))
      throw new AppError('JOB_LEASE_LOST', {
        message: `this VM must remain stopped or is not assigned to node ${node}`,
      });
    // A process that is still within its deadline is itself the previous holder, so it does not have to wait.
    if (!isHeld) await requirePreviousClaimsExpired(stored.name, signal);
    return { isUnverified: false, precondition: store.unchanged(stored.name, stored.modRevision) };
  };

  /** Acquires or renews one claim. */
  const hold = async (
    { id, run, isHeld }: ProcessRef & { readonly isHeld: boolean },
    { node, signal }: Requester,
  ): Promise<{ ttlSeconds: number }> => {
    for (;;) {
      const found = await claims.get(id, signal);
      if (found?.value.node === node && found.value.run === run) {
        const renewedSeconds = await nodeLeases.renewOne({ id, run }, { node, signal });
        if (renewedSeconds !== null) return { ttlSeconds: renewedSeconds };
        throw new AppError('JOB_LEASE_LOST', { message: "the VM's HA lease has expired" });
      }
      // Only one process can be within its deadline, so a verified one shows that an unverified claim is false.
      const mayReplace = isHeld && found?.value.isUnverified === true && found.value.node !== node;
      if (found !== null && !mayReplace) throw heldByError(found.value.node);
      const grant = await requireAssigned({ id, isHeld }, { node, signal });
      if (found !== null && grant.isUnverified) throw heldByError(found.value.node);
      const request = { ...grant, id, node, run, ttlSeconds, replaces: found?.createRevision };
      if (await claims.take(request, signal)) return { ttlSeconds };
    }
  };

  /**
   * Throws a retryable `VM_BUSY` while the VM may be running on a node other than `exceptNode`. This check is needed
   * because QEMU reads a disk's metadata when it opens the disk, before it has a claim.
   */
  const requireUnclaimed = async (
    { spec }: VmRecord,
    { exceptNode, signal }: { readonly exceptNode: string | null; readonly signal: AbortSignal },
  ): Promise<void> => {
    await requirePreviousClaimsExpired(spec.name, signal);
    const holder = (await claims.get(spec.id, signal))?.value.node;
    if (holder !== undefined && holder !== exceptNode)
      throw vmBusyError(
        `VM ${spec.name} may still be running on node ${holder}, whose HA lease expires within ${ttlSeconds} s unless it is renewed`,
      );
  };
  return {
    hold,
    renew: nodeLeases.renewAll,
    release: (process: ProcessRef, requester: Requester) => releaseClaim(claims, process, requester),
    havePreviousClaimsExpired,
    requirePreviousClaimsExpired,
    requireUnclaimed,
    list: claims.list,
    unclaimed: claims.unclaimed,
    unclaimedByOthers: claims.unclaimedByOthers,
    isClaimed: async (id: string, signal: AbortSignal): Promise<boolean> => (await claims.get(id, signal)) !== null,
    changesAfter: claims.changesAfter,
  };
};
export type Claims = ReturnType<typeof createClaims>;

const releaseClaim = async (
  claims: ReturnType<typeof createClaimsStore>,
  { id, run }: ProcessRef,
  { node, signal }: Requester,
): Promise<Record<string, never>> => {
  for (;;) {
    const found = await claims.get(id, signal);
    if (found?.value.node !== node || found.value.run !== run) return {};
    if (await claims.remove(id, found.modRevision, signal)) return {};
  }
};

/** Returns true if the VM must not start. A superseded start call may still be on its way to the node. */
const mustStayStopped = ({ desired, task }: VmRecord): boolean =>
  desired === 'stopped' && (task === null || task.isDone || hasTaskTrait(task.kind, 'stopsVm'));

const heldByError = (node: string): AppError => vmBusyError(`node ${node} holds the HA lease of this VM`);

const vmBusyError = (message: string): AppError =>
  new AppError('VM_BUSY', { message, hint: "Retry after the VM's HA lease has expired.", data: { isFinal: false } });
