/**
 * Removes the node of a replica that has left the cluster, so that it does not stay listed as not ready.
 *
 * Only a departure that this replica sees while it serves counts. A restore or a recovery also changes the members, but
 * its records may not know all VMs of a node, so those nodes stay. If no replica sees the departure,
 * `quorate host remove` removes the node.
 */
import type { Member } from '@quorate/core/cluster/member';
import { isAppError } from '@quorate/core/errors/app-error';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { PlanWrite } from '../../../platform/resources/resource-store';
import type { NodeRecord, NodesStore } from '../../resources/definitions/node';
import { createVmsStore } from '../../resources/definitions/vm';
import type { PoolsService } from '../../storage/pools/service';
import type { VmBackupsService } from '../../vm-backups/service';

type DeparturesContext = Pick<
  ServiceContext,
  'etcd' | 'resources' | 'events' | 'logger' | 'observer' | 'signal' | 'untilServing'
>;
type DeparturesDeps = Pick<VmBackupsService, 'backupsOn'> &
  Pick<PoolsService, 'imagesOnlyOn'> & {
    readonly store: NodesStore;
    /** Rejects with `STORAGE_AT_RISK` while the host must remain a node for replicated storage. */
    readonly requireNoStorage: (node: string, signal: AbortSignal, options: { isForced: boolean }) => Promise<void>;
  };
type Departed = Pick<Member, 'name' | 'role' | 'join'>;

/** How often a postponed removal is tried again. Each departure also wakes the loop. */
const RETRY_MS = 15_000;

/**
 * Watches for departed replicas until this replica stops. Every replica does this, and one of them wins the
 * transaction.
 */
export const watchDepartures = (context: DeparturesContext, deps: DeparturesDeps): void => {
  const { logger, observer, signal } = context;
  const departed = new Set<Departed>();
  const removeAll = async (runSignal: AbortSignal): Promise<void> => {
    for (const member of departed)
      if ((await removeDepartedNode({ ...context, ...deps }, member, runSignal)) === 'done') departed.delete(member);
  };
  const removalLoop = runLoop({
    name: 'node cleanup after replica removal',
    everyMs: RETRY_MS,
    backoff: { baseMs: 1_000, maxMs: 30_000 },
    signal,
    logger,
    run: removeAll,
  });
  const watch = async (runSignal: AbortSignal): Promise<void> => {
    await context.untilServing(runSignal);
    let before = observer.feed.get().members;
    for await (const { members } of observer.feed.watch(runSignal)) {
      for (const member of before)
        if (!member.isSelf && !members.some(({ id }) => id === member.id)) departed.add(member);
      if (departed.size > 0) removalLoop.wake();
      before = members;
    }
  };
  runLoop({ name: 'departures', everyMs: 1_000, signal, logger, run: watch });
};

/**
 * Returns true if the node's record may be removed with the member. For a learner, that applies only to a node that its
 * join created, because a failed join must not remove an earlier node of that name. A drained node stays, because it
 * must still be drained if the replica comes back. A vacant node stays for the new host of a replacement.
 */
const isNodeOfDeparted = (
  node: Pick<NodeRecord, 'publicKeyPem' | 'isDrained' | 'isVacant' | 'joinedAtMs'>,
  { role, join }: Omit<Departed, 'name'>,
): boolean => {
  if (node.publicKeyPem !== null || node.isDrained || node.isVacant) return false;
  return role !== 'learner' || (join !== null && node.joinedAtMs >= Date.parse(join.startedAt));
};

type RemovalDeps = DeparturesDeps &
  Pick<ServiceContext, 'etcd' | 'resources'> & { readonly events: Pick<ServiceContext['events'], 'toPut'> };

/**
 * Removes the departed member's node, unless a member has its name again, or the node has VMs, VM backups or the last
 * copy of an image.
 *
 * @returns `postponed` while Ceph runs on the host. The packet filter never drops a running monitor or OSD, so the host
 *   would keep its access to replicated storage without being a node.
 */
export const removeDepartedNode = async (
  { backupsOn, etcd, events, imagesOnlyOn, requireNoStorage, resources, store }: RemovalDeps,
  member: Departed,
  signal: AbortSignal,
): Promise<'done' | 'postponed'> => {
  const { name } = member;
  if (name === '') return 'done';
  const plan: PlanWrite<NodeRecord> = async (found) => {
    if (found === null || !isNodeOfDeparted(found.value, member)) return null;
    const [members, inventory, backups, images] = await Promise.all([
      etcd.memberList({ signal }),
      createVmsStore(resources).inventory(signal),
      backupsOn(name, signal),
      imagesOnlyOn(name, signal),
    ]);
    const isInUse =
      inventory.unreadable.length > 0 || inventory.vms.some(({ value }) => value.node === name) || backups.length > 0;
    if (isInUse || images.length > 0 || members.some((other) => other.name === name)) return null;
    await requireNoStorage(name, signal, { isForced: true });
    const event = await events.toPut(
      { type: 'node.removed', subject: name, detail: 'The host was removed because its host left the cluster' },
      signal,
    );
    // The allocation guard fails the transaction if a VM was placed in the meantime.
    const { compares, then } = inventory.allocationGuard;
    return { record: null, compares, then: [event, ...then, store.removeLiveness(name)] };
  };
  try {
    await store.modify(name, plan, { signal });
    return 'done';
  } catch (error) {
    if (isAppError(error, 'STORAGE_AT_RISK')) return 'postponed';
    throw error;
  }
};
