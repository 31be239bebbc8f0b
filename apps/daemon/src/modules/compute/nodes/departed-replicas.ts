/**
 * Removes the node of a replica that has left the cluster, so that it does not stay listed as not ready.
 *
 * Only a departure that this replica sees while it serves counts. A restore or a recovery also changes the members, but its records
 * may not know all VMs of a node, so those nodes stay. If no replica sees the departure, `quorate node delete` removes the node.
 */
import type { Member } from '@quorate/core/cluster/member';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import { commit } from '../../../platform/store/txn';
import type { VmBackupsRoom } from '../backups/service';
import { createVmsStore } from '../vms/store';
import type { NodeRow, NodesStore } from './store';

type DeparturesHere = Pick<Here, 'etcd' | 'events' | 'logger' | 'observer' | 'signal' | 'untilServing'>;
type Given = Pick<VmBackupsRoom, 'backupsOn'> & { readonly store: NodesStore };
type Departed = Pick<Member, 'name' | 'role' | 'join'>;

/** The loop is woken by each departure. */
const IDLE_MS = 3_600_000;

/** Runs until this replica stops. Every replica does this, and one of them wins the transaction. */
export const followDepartures = (here: DeparturesHere, given: Given): void => {
  const { logger, observer, signal } = here;
  const departed = new Set<Departed>();
  const removeAll = async (at: AbortSignal): Promise<void> => {
    for (const member of departed) {
      await removeNodeOf({ ...here, ...given }, member, at);
      departed.delete(member);
    }
  };
  const removing = runLoop({
    name: 'node cleanup after replica removal',
    everyMs: IDLE_MS,
    backoff: { baseMs: 1_000, maxMs: 30_000 },
    signal,
    logger,
    run: removeAll,
  });
  const watch = async (at: AbortSignal): Promise<void> => {
    await here.untilServing(at);
    let before = observer.feed.get().members;
    for await (const { members } of observer.feed.watch(at)) {
      for (const member of before)
        if (!member.isSelf && !members.some(({ id }) => id === member.id)) departed.add(member);
      if (departed.size > 0) removing.wake();
      before = members;
    }
  };
  runLoop({ name: 'departures', everyMs: 1_000, signal, logger, run: watch });
};

/**
 * Whether the node's record may go with the member. A learner takes only a node with it that its join created; version 0.3.2 creates
 * the node before the learner is promoted. A drained node stays, because it must still be drained if the replica comes back.
 */
const isNodeOfDeparted = (
  node: Pick<NodeRow, 'publicKeyPem' | 'isDrained' | 'joinedAtMs'>,
  { role, join }: Omit<Departed, 'name'>,
): boolean => {
  if (node.publicKeyPem !== null || node.isDrained) return false;
  return role !== 'learner' || (join !== null && node.joinedAtMs >= Date.parse(join.startedAt));
};

type Removing = Given & Pick<Here, 'etcd'> & { readonly events: Pick<Here['events'], 'toPut'> };

/** Removes the departed member's node, unless it has VMs or VM backups or its name is a member again. Throws what etcd does. */
export const removeNodeOf = async (
  { backupsOn, etcd, events, store }: Removing,
  member: Departed,
  signal: AbortSignal,
): Promise<void> => {
  const { name } = member;
  if (name === '') return;
  for (;;) {
    const found = await store.get(name, signal);
    if (found === null || !isNodeOfDeparted(found.value, member)) return;
    const [members, look, backups] = await Promise.all([
      etcd.memberList({ signal }),
      createVmsStore(etcd).look(signal),
      backupsOn(name, signal),
    ]);
    const isInUse =
      look.unreadable.length > 0 || look.vms.some(({ value }) => value.node === name) || backups.length > 0;
    if (isInUse || members.some((other) => other.name === name)) return;
    const event = await events.toPut(
      { type: 'node.removed', subject: name, detail: 'The node was removed because its replica left the cluster' },
      signal,
    );
    // The turn fails the transaction if a VM was placed meanwhile.
    const compares = [...look.turn.compares, store.unchanged(name, found.modRevision)];
    if ((await commit({ etcd }, { compares, then: [event, ...look.turn.then, ...store.remove(name)] }, { signal })).ok)
      return;
  }
};
