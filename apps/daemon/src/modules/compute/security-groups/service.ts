/** The API operations on security groups. The networks service resolves the stored groups and sends them to the nodes. */
import type { ExplainConnectionInput } from '@quorate/core/compute/connection-explanation';
import { explainConnection } from '@quorate/core/compute/explain-connection';
import { listBackends } from '@quorate/core/compute/load-balancer';
import type { GuestFilter } from '@quorate/core/compute/network-rules';
import type { NodeInfo } from '@quorate/core/compute/node';
import { selectVms, usesSecurityGroups } from '@quorate/core/compute/security-groups';
import { ALL_PROJECTS } from '../../../platform/rpc/project-scope';
import { createLoadBalancersStore } from '../definitions/load-balancer';
import { createSecurityGroupsStore, securityGroupResource } from '../definitions/security-group';
import { createVmsStore } from '../definitions/vm';
import { createResourceService } from '../resources/service';
import type { WriterContext } from '../resources/writer';
import { listEnforcement, type VmEnforcement } from './enforcement';

type GroupsDeps = {
  readonly nodes: (signal: AbortSignal) => Promise<readonly NodeInfo[]>;
  readonly readFilter: (signal: AbortSignal) => Promise<GuestFilter>;
};

/** Replicas evaluate every group against every VM. */
const MAX_GROUPS = 256;

export const createSecurityGroupsService = (context: WriterContext, deps: GroupsDeps) => {
  const store = createSecurityGroupsStore(context.resources);
  const vmStore = createVmsStore(context.resources);
  /** Also brings the cache of the groups up to date. */
  const readVms = async (signal: AbortSignal): Promise<VmEnforcement[]> => {
    const [nodes, vms] = await Promise.all([deps.nodes(signal), vmStore.read(signal), store.read(signal)]);
    return listEnforcement(vms, { groups: store.definitions(), nodes });
  };
  return {
    ...createResourceService(context, securityGroupResource, {
      maxCount: MAX_GROUPS,
      prepareDescribe: async (_groups, signal) => {
        const vms = await readVms(signal);
        return ({ value: { project, spec } }) => ({
          status: { vms: selectVms(vms, project, spec.selector).map(describeMember) },
        });
      },
    }),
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
        project: balancer.value.project,
        address: balancer.value.address,
        backends: listBackends(balancer, vmStore.cache.all()),
      }));
      const isVisible = ({ project }: { readonly project: string }) => projects.includes(project);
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

const describeMember = ({ name, node, nics, warning }: VmEnforcement) => {
  const nic = nics.find((entry) => !usesSecurityGroups(entry));
  const unfiltered = nic && `Security groups are off for the NIC in bridge network ${nic.network.name}.`;
  return { name, node, warning: warning ?? unfiltered ?? null };
};
