/** The API operations on security groups. The networks service resolves the stored groups and sends them to the nodes. */
import type {
  CreateSecurityGroupInput,
  ExplainConnectionInput,
  SecurityGroup,
  UpdateSecurityGroupInput,
} from '@quorate/core/api/security-groups';
import { explainConnection } from '@quorate/core/compute/explain-connection';
import { listBackends } from '@quorate/core/compute/load-balancer';
import type { GuestFilter } from '@quorate/core/compute/network-rules';
import type { NodeInfo } from '@quorate/core/compute/node';
import { selectVms, usesSecurityGroups } from '@quorate/core/compute/security-groups';
import { AppError } from '@quorate/core/errors/app-error';
import { getLabelFields } from '@quorate/core/resources/metadata';
import { getProjectOf } from '@quorate/core/resources/names';
import type { ServiceContext } from '../../../platform/context';
import type { Resource } from '../../../platform/resources/resource-store';
import { ALL_PROJECTS } from '../../../platform/rpc/project-scope';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import { admitToProject, requireFreeShare } from '../admission/admission';
import { createLoadBalancersStore } from '../definitions/load-balancer';
import { createSecurityGroupsStore, type GroupRecord } from '../definitions/security-group';
import { createVmsStore } from '../definitions/vm';
import { listEnforcement, type VmEnforcement } from './enforcement';

type GroupsContext = Pick<ServiceContext, 'clock' | 'etcd' | 'resources'>;
type GroupsDeps = {
  readonly nodes: (signal: AbortSignal) => Promise<readonly NodeInfo[]>;
  readonly readFilter: (signal: AbortSignal) => Promise<GuestFilter>;
};

/** Replicas evaluate every group against every VM. */
const MAX_GROUPS = 256;

/** Creates the service. Operations that name an existing group throw `NOT_FOUND`. */
export const createSecurityGroupsService = (context: GroupsContext, deps: GroupsDeps) => {
  const store = createSecurityGroupsStore(context.resources);
  const vmStore = createVmsStore(context.resources);
  /** Also brings the cache of the groups up to date. */
  const readVms = async (signal: AbortSignal): Promise<VmEnforcement[]> => {
    const [nodes, vms] = await Promise.all([deps.nodes(signal), vmStore.read(signal), store.read(signal)]);
    return listEnforcement(vms, { groups: store.definitions(), nodes });
  };
  const get = async (name: string, signal: AbortSignal): Promise<SecurityGroup> =>
    toApiGroup((await store.get(name, signal)) ?? throwNotFound(name), await readVms(signal));

  return {
    get,
    list: async (signal: AbortSignal): Promise<SecurityGroup[]> => {
      const vms = await readVms(signal);
      return store.cache.all().map((group) => toApiGroup(group, vms));
    },
    /** Throws `CONFLICT` if the name is taken, or `QUOTA_EXCEEDED`. */
    create: async (input: CreateSecurityGroupInput, mutation: AuditedMutationContext) => {
      await saveGroup(context, { ...input, isNew: true }, mutation);
      return get(input.name, mutation.signal);
    },
    /** Throws `CONFLICT` if `resourceVersion` is outdated. */
    update: async (input: UpdateSecurityGroupInput, mutation: AuditedMutationContext) => {
      await saveGroup(context, { ...input, isNew: false }, mutation);
      return get(input.name, mutation.signal);
    },
    /** Deletes a group, even an unreadable one. */
    remove: async (name: string, { audit, idempotency, signal }: AuditedMutationContext) => {
      const cache = await store.read(signal);
      const found = cache.get(name);
      audit.change({ target: name, before: found?.value.spec ?? null });
      if (found === undefined && !cache.unreadable().includes(name))
        return idempotency.isRetry ? { name } : throwNotFound(name);
      const compares = found === undefined ? [] : [store.unchanged(name, found.modRevision)];
      const { ok } = await commit(context, { compares, then: [...store.remove(name)] }, { signal });
      return ok || (await store.get(name, signal)) === null ? { name } : throwChanged(name);
    },
    /** Throws the errors of `explainConnection`. */
    explain: async (input: ExplainConnectionInput, signal: AbortSignal, projects = ALL_PROJECTS) => {
      const [vms, filter, stored] = await Promise.all([
        readVms(signal),
        deps.readFilter(signal),
        createLoadBalancersStore(context.resources).read(signal),
      ]);
      const balancers = stored.all().map((balancer) => ({
        ...balancer.value.spec,
        name: balancer.name,
        address: balancer.value.address,
        backends: listBackends(balancer, vmStore.cache.all()),
      }));
      const isVisible = ({ name }: { readonly name: string }) => projects.includesName(name);
      return explainConnection(input, {
        vms: vms.filter(isVisible),
        filter,
        balancers: balancers.filter(isVisible),
        groups: store.definitions(),
      });
    },
  };
};
export type SecurityGroupsService = ReturnType<typeof createSecurityGroupsService>;

const throwNotFound = (name: string): never => {
  throw new AppError('NOT_FOUND', {
    message: `security group ${name} does not exist`,
    hint: 'Run "quorate security-group list" to list the security groups.',
  });
};

const throwChanged = (name: string): never => {
  throw new AppError('CONFLICT', {
    message: `security group ${name} was changed by another request`,
    hint: 'Review the current rules, and retry your change.',
  });
};

const describeUnfilteredNic = ({ nics }: VmEnforcement): string | null => {
  const nic = nics.find((entry) => !usesSecurityGroups(entry));
  return nic === undefined ? null : `Security groups are off for the NIC in bridge network ${nic.network.name}.`;
};

const toApiGroup = (
  { name, metadata, value }: Resource<GroupRecord>,
  vms: readonly VmEnforcement[],
): SecurityGroup => ({
  name,
  ...getLabelFields(metadata),
  resourceVersion: metadata.resourceVersion,
  spec: value.spec,
  vms: selectVms(vms, metadata.project, value.spec.selector).map((vm) => ({
    name: vm.name,
    node: vm.node,
    warning: vm.warning ?? describeUnfilteredNic(vm),
  })),
  createdAt: value.createdAt,
  createdBy: value.createdBy,
});

const saveGroup = async (
  context: GroupsContext,
  input: UpdateSecurityGroupInput & { readonly isNew: boolean },
  { actor, audit, idempotency, signal }: AuditedMutationContext,
): Promise<void> => {
  const { name, spec, resourceVersion, isNew } = input;
  const store = createSecurityGroupsStore(context.resources);
  audit.change({ target: name, after: spec });
  const requestId = idempotency.seed('save security group').toString('hex', 0, 8);
  for (;;) {
    const found = await store.get(name, signal);
    if (found?.value.requestId === requestId) return;
    const project = getProjectOf(name);
    const admission = await admitToProject(context.resources, { project }, signal);
    if (isNew && found !== null)
      throw new AppError('CONFLICT', {
        message: `security group ${name} already exists`,
        hint: `Choose a different name, or change the group with "quorate security-group set ${name}".`,
      });
    if (isNew && (await store.read(signal)).all().length >= MAX_GROUPS)
      throw new AppError('QUOTA_EXCEEDED', {
        message: `the limit of ${MAX_GROUPS} security groups has been reached`,
        hint: 'Delete a security group. One group can select many VMs by label.',
      });
    if (isNew) requireFreeShare(store.cache.all(), { project, clusterLimit: MAX_GROUPS, nouns: 'security groups' });
    if (!isNew && found === null) throwNotFound(name);
    if (resourceVersion !== undefined && resourceVersion !== found?.metadata.resourceVersion) throwChanged(name);
    audit.change({ before: found?.value.spec ?? null });
    const { labels = found?.metadata.labels, description = found?.metadata.description } = input;
    const record: GroupRecord = {
      ...(found?.value ?? { v: 1, createdAt: new Date(context.clock.now()).toISOString(), createdBy: actor.name }),
      metadata: { ...(found?.value.metadata ?? { createdBySet: actor.manifestSet }), labels, description },
      name,
      spec,
      requestId,
    };
    const compares = [store.unchanged(name, found?.modRevision ?? 0n), ...admission.compares];
    if ((await commit(context, { compares, then: [store.put(record)] }, { signal })).ok) return;
  }
};
