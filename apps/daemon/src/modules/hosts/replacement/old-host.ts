/** Finds the dead host that a replacement concerns, and removes it. See DESIGN.md. */

import type { HostReplacementPlan } from '@quorate/core/api/host-replacements';
import { isTaskOpen } from '@quorate/core/api/tasks';
import { withMaintenance } from '@quorate/core/cluster/duties';
import { isUp } from '@quorate/core/cluster/member';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type OldNetwork, toOldNetwork } from '@quorate/core/hosts/network/takeover';
import { advice, step } from '@quorate/core/steps/advice';
import { nodeSerial } from '@quorate/pki/names';
import type { Operation } from '../../../platform/operations/definition';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { toRejoinTokenName } from '../../cluster/membership/rejoins';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import { toJobMutation } from '../../resources/api/writer';
import type { Replacement, ReplacementDeps } from './deps';

type OldHost = Pick<Replacement, 'name' | 'replica' | 'isNode' | 'memberId'>;
type Lookup = { readonly name: string; readonly earlier: Operation<Replacement> | null };

/**
 * Returns the roles of a host that can be replaced. `earlier` is its latest replacement.
 *
 * @throws AppError `NOT_FOUND`, `HOST_ONLINE`, `MEMBER_REMOVE_REFUSED`, or `CONFLICT` if a new host has the name.
 */
export const findOldHost = async (
  deps: ReplacementDeps,
  { name, earlier }: Lookup,
  signal: AbortSignal,
): Promise<OldHost> => {
  const hosts = await deps.listHosts(signal);
  const { member = null, node = null, isOnline = false } = hosts.find((host) => host.name === name) ?? {};
  const isNodeTaken = node !== null && !(await deps.nodeReplacement.isVacant(name, signal));
  const isMemberTaken = member !== null && member.id !== earlier?.data.memberId;
  if (earlier !== null && isTaskOpen(earlier) && (isMemberTaken || (isNodeTaken && earlier.step !== 'remove')))
    throw new AppError('CONFLICT', {
      message: `a new host has already joined as ${name}`,
      hint: advice`Run ${step('finish-host-replacement', name)}. To replace the new host too, cancel this replacement first.`,
    });
  if (isOnline || node?.isAlive)
    throw new AppError('HOST_ONLINE', { message: `host ${name} is online, and cannot be replaced` });
  if (member !== null) {
    const { verdict, consequences } = deps.cluster.membership.previewRemoval(member.id);
    if (verdict === 'refused')
      throw new AppError('MEMBER_REMOVE_REFUSED', { message: `cannot replace ${name}: ${consequences.join(' ')}` });
    return {
      name,
      replica: member.role === 'standby' ? 'standby' : 'voter',
      isNode: node !== null,
      memberId: member.id,
    };
  }
  if (earlier !== null && earlier.state !== 'succeeded' && !isNodeTaken)
    return { name, replica: earlier.data.replica, isNode: node !== null, memberId: earlier.data.memberId };
  // An administrator, or a standby that took its vote, may have removed the member already.
  const isStandby = deps.observer.duties().standbys?.some((standby) => standby.name === name) === true;
  if (!isStandby) findHost(hosts, name);
  if (node?.isReplica === false) return { name, replica: null, isNode: true, memberId: null };
  return { name, replica: isStandby ? 'standby' : 'voter', isNode: node !== null, memberId: null };
};

/** Returns the network configuration of the old host, which an unfinished replacement may have copied already. */
export const readOldNetwork = async (
  { inventory }: ReplacementDeps,
  { name, earlier }: Lookup,
  signal: AbortSignal,
): Promise<OldNetwork | undefined> =>
  toOldNetwork((await inventory.readRecords(signal)).get(name)?.report?.network) ?? earlier?.data.network;

/** Describes the replacement without changing anything. Throws like `findOldHost`. */
export const planReplacement = async (
  deps: ReplacementDeps,
  { name, earlier }: Lookup,
  signal: AbortSignal,
): Promise<HostReplacementPlan> => {
  const { nodeReplacement } = deps;
  const { replica, isNode } = await findOldHost(deps, { name, earlier }, signal);
  const down = deps.observer.feed
    .get()
    .members.filter((member) => member.role === 'voter' && member.name !== name && !isUp(member));
  const warnings = isNode ? await nodeReplacement.listWarnings(name, signal) : [];
  warnings.push(...(await deps.storageGuards.listReplacementWarnings(name, signal)));
  if (replica !== null)
    warnings.push(
      ...down.map(
        (voter) => `Voter ${voter.name} is also down. No control plane host can join until it is started or removed.`,
      ),
      "The old host's disk holds the cluster's keys. If an untrusted person can read the disk, rotate the CA and the cluster key.",
    );
  if ((await readOldNetwork(deps, { name, earlier }, signal)) === undefined)
    warnings.push('Quorate did not manage the network of the old host, so the new host keeps its own configuration.');
  const vms = isNode ? await nodeReplacement.listVms(name, { onlyLost: false }, signal) : [];
  return { name, replica, isNode, isInProgress: earlier !== null && isTaskOpen(earlier), vms, warnings };
};

/**
 * Locks the old host out and frees its name. The member goes last, because a new replica could join from then on.
 *
 * @throws AppError `HOST_ONLINE`, and the errors of the removal of a member.
 */
export const removeOldHost = async (
  deps: ReplacementDeps,
  { data: record, startedBy: by }: Operation<Replacement>,
  signal: AbortSignal,
): Promise<void> => {
  const { clock, cluster, stores } = deps;
  const { name, memberId } = record;
  if (record.isNode) await deps.nodeReplacement.vacate(name, signal);
  // The user has confirmed that the host is off, so its VMs need not wait for it any longer.
  if (record.isNode) await deps.ha.confirmOff({ name, confirm: name }, { actor: { name: by }, signal });
  deps.failpoint('host-replacement.vacated');
  if (record.replica === null) return;
  const { standbys = [] } = await stores.duties.change(
    async (duties) =>
      duties.maintenance.some((mark) => mark.name === name) ? { duties: withMaintenance(duties, name, null) } : null,
    signal,
  );
  // A revoked certificate can still request a rejoin, so the key itself is revoked.
  const revoked = [...(await stores.replicas.list({ signal })), ...standbys].flatMap((entry) =>
    entry.name === name && entry.publicKeySha256
      ? { serial: nodeSerial(entry.publicKeySha256), atMs: clock.now() }
      : [],
  );
  await stores.revocations.add(revoked, { signal });
  // The old host may have saved the token of an approved rejoin, with which it would join with a new key.
  for (const token of await cluster.join.tokens.list(signal))
    if (token.name === toRejoinTokenName(name) && token.state !== 'expired')
      await cluster.join.tokens.revoke(token.id, toJobMutation(by, signal));
  if (memberId === null) return;
  // The removal of a member that is down never costs the cluster a vote.
  await cluster.membership.removeMember({ id: memberId, force: true }, { name: by }, signal).catch((error: unknown) => {
    if (!isAppError(error, 'MEMBER_NOT_FOUND')) throw error;
  });
};

/** Returns true if a new host is online with all roles of the old one. */
export const hasJoined = async ({ listHosts }: ReplacementDeps, record: Replacement, signal: AbortSignal) => {
  const host = (await listHosts(signal)).find(({ name }) => name === record.name);
  const hasReplica = record.replica === null || (host?.member != null && host.member.id !== record.memberId);
  return host?.isOnline === true && hasReplica && (!record.isNode || host.node?.isAlive === true);
};

/** Revokes the invitations for a host's name, except the token with the ID `except`. */
export const revokeInvitations = async (
  { cluster: { join } }: ReplacementDeps,
  { name, except }: { readonly name: string; readonly except?: string },
  { actor, signal }: AuditedMutationContext,
): Promise<void> => {
  // A join that is rolled back returns its use, so an exhausted token can become active again.
  for (const { id, replaces, state } of await join.tokens.list(signal))
    if (replaces === name && id !== except && state !== 'expired')
      await join.tokens.revoke(id, toJobMutation(actor.name, signal));
};
