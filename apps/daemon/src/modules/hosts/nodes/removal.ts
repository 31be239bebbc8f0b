/** Removes a host from the cluster, with its replica and its node. See "Removal" in ../DESIGN.md. */
import type { HostRemovalPlan, RemoveHostInput, RemoveHostOutput } from '@quorate/core/api/hosts';
import { isUp } from '@quorate/core/cluster/member';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { RECOVERY_USER } from '@quorate/core/storage/keys';
import { REVOKE_EXPORT_NOTICE } from '@quorate/core/text/pool-access';
import { requireConsent } from '../../../platform/consent/consent';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { describeLastFileCopies } from '../../cluster/duties/hosted-vms';
import type { ClusterModule } from '../../cluster/module';
import { type ClusterHost, findHost, type ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { StoragePort } from '../../storage/module';
import type { NodeOperations } from './service';

type RemovalDeps = {
  readonly listHosts: ListClusterHosts;
  readonly listFilesOnlyOn: (replica: string, signal: AbortSignal) => Promise<readonly string[]>;
  readonly membership: Pick<ClusterModule['membership'], 'previewRemoval' | 'removeMember'>;
  readonly nodes: Pick<NodeOperations['api'], 'delete' | 'listContents' | 'listSharedPools' | 'markLeaving'>;
  readonly storageGuards: Pick<StoragePort, 'requireNoStorage'>;
};

export const createHostRemoval = (deps: RemovalDeps) => ({
  /** Throws `NOT_FOUND`. */
  plan: async (name: string, signal: AbortSignal): Promise<HostRemovalPlan> =>
    planRemoval(deps, findHost(await deps.listHosts(signal), name), signal),
  /** Throws `NOT_FOUND`, `NOT_SAFE`, `MEMBER_REMOVE_UNSAFE` or `CONFIRMATION_REQUIRED` before anything changes. */
  remove: (input: RemoveHostInput, mutation: AuditedMutationContext): Promise<RemoveHostOutput> =>
    removeHost(deps, input, mutation),
});
export type HostRemoval = ReturnType<typeof createHostRemoval>;

/** The node of a running replica cannot be deleted, because it would register again with all its VMs. */
const isRunningReplica = ({ member, node }: ClusterHost): boolean =>
  member !== null && (isUp(member) || node?.isAlive === true);

/** Names the access that a removal cannot revoke, because it deletes nothing on the host. */
const describeKeptAccess = async (deps: RemovalDeps, { name, member }: ClusterHost, signal: AbortSignal) => {
  const pools = await deps.nodes.listSharedPools(name, signal);
  const external = pools.filter(({ ceph }) => ceph?.user !== RECOVERY_USER).map(({ place }) => place.name);
  // The preview of a voter's removal names the keys itself.
  const keys = "The host's disk keeps the cluster's keys. Erase it, or rotate the CA and the cluster key.";
  const files = 'No files are deleted. To return, the host needs a new invitation.';
  const storage = `The host may keep its access to these storage pools until you revoke it on their servers: ${external.join(', ')}.`;
  return [
    ...(member === null ? [files] : []),
    ...(member?.role === 'learner' ? [keys] : []),
    ...(external.length === 0 ? [] : [storage]),
  ];
};

const planRemoval = async (deps: RemovalDeps, host: ClusterHost, signal: AbortSignal): Promise<HostRemovalPlan> => {
  const { name, member, node } = host;
  const quorum = member && deps.membership.previewRemoval(member.id);
  // etcd rejects a removal that would cost the quorum, but only after the host's node has been deleted.
  const isRefused = quorum !== null && (quorum.verdict === 'refused' || !quorum.after.hasQuorum);
  // This plan names the host's pools instead of the general notice.
  const ofMember = quorum?.consequences.filter((line) => line !== REVOKE_EXPORT_NOTICE) ?? [];
  const storageBlockers = await deps.storageGuards.requireNoStorage(name, signal, { isForced: true }).then(
    () => [],
    (error: unknown) => {
      if (!isAppError(error, 'STORAGE_AT_RISK')) throw error;
      return [`${error.message}. Remove it from replicated storage first, or replace it.`];
    },
  );
  const files = member === null ? [] : await deps.listFilesOnlyOn(name, signal);
  const contents = [
    ...(node === null ? [] : (await deps.nodes.listContents(name, signal)).map(({ text }) => `${text}.`)),
    ...(files.length === 0 ? [] : [`${describeLastFileCopies(name, files)}.`]),
  ];
  const mustBeEmpty = isRunningReplica(host);
  return {
    name,
    blockers: [...(isRefused ? quorum.consequences : []), ...storageBlockers, ...(mustBeEmpty ? contents : [])],
    consequences: isRefused ? [] : [...ofMember, ...(await describeKeptAccess(deps, host, signal))],
    needsForce: quorum?.verdict === 'unsafe',
    losses: mustBeEmpty ? [] : contents,
  };
};

const removeHost = async (
  deps: RemovalDeps,
  input: RemoveHostInput,
  mutation: AuditedMutationContext,
): Promise<RemoveHostOutput> => {
  const { name, confirm } = input;
  const { actor, audit, idempotency, signal } = mutation;
  const hosts = await deps.listHosts(signal);
  // An earlier attempt of the same request has already removed the host.
  if (idempotency.isRetry && !hosts.some((host) => host.name === name)) return { name, removedVms: [] };
  const host = findHost(hosts, name);
  const { member, node } = host;
  requireAccepted(await planRemoval(deps, host, signal), input);
  if (node !== null) await requireConsent(mutation, { change: { nodes: [[name, null]] } });
  let removedVms: string[] = [];
  // `watchDepartures` deletes the node of a running replica once its member is gone.
  if (node?.isReplica && node.isAlive) await deps.nodes.markLeaving(name, mutation);
  else if (node !== null)
    ({ removedVms } = await deps.nodes.delete({ name, force: confirm === name, confirm }, mutation));
  audit.change({ target: name });
  if (member !== null) await deps.membership.removeMember({ id: member.id, force: input.force }, actor, signal);
  return { name, removedVms };
};

const requireAccepted = (plan: HostRemovalPlan, { name, force, confirm }: RemoveHostInput): void => {
  if (plan.blockers.length > 0)
    throw new AppError('NOT_SAFE', {
      message: `${name} cannot be removed. ${plan.blockers.join(' ')}`,
      hint: 'Move or delete what the host stores, and retry. Nothing was changed.',
      data: { reasons: plan.blockers },
    });
  if (plan.needsForce && !force)
    throw new AppError('MEMBER_REMOVE_UNSAFE', {
      message: `removing ${name} is not safe: ${plan.consequences.join(' ')}`,
    });
  if (plan.losses.length > 0 && confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `removing ${name} abandons data. ${plan.losses.join(' ')}`,
      hint: 'To accept the loss, confirm with the name of the host. To keep the data, move it or replace the host.',
    });
};
