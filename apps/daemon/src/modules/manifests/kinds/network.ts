/** The manifest handler for networks. The type, bridge, subnet and VLAN of a network cannot change. */
import type { FieldChange } from '@quorate/core/api/manifests';
import { compareValues } from '@quorate/core/manifests/compare';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { NO_RULES } from '@quorate/core/networks/network-rules';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import { planNetwork } from '../../networks/plan-network';
import {
  createNetworksStore,
  getNetworkSpec,
  isDefaultNetwork,
  networkResource,
  omitEmptyRules,
} from '../../resources/definitions/network';
import { fieldError, type KindHandler, requireMutable, type Step, type Target } from '../kind-handler';
import { atField } from './references';
import { createStandardHandler } from './standard';

const standard = createStandardHandler(networkResource);

/** Returns the request that applies the changes. Throws `INVALID_INPUT` for an immutable field or invalid settings. */
const planUpdate = (
  network: Pick<Target<'Network'>, 'name' | 'project' | 'spec'>,
  changes: readonly FieldChange[],
): Step[] => {
  const { name, project, spec } = network;
  const { rules = NO_RULES, dns, searchDomains = [], mtu = null, gateway = null, range = null } = spec;
  const mutable = { rules, dns, searchDomains, mtu, gateway, range };
  requireMutable(changes, Object.keys(mutable));
  atField(['spec'], () => planNetwork({ name, project, ...spec }, []));
  const changed = Object.entries(mutable).filter(([field]) => changes.some(({ path }) => path[1] === field));
  if (changed.length === 0) return [];
  return [{ procedure: 'networks.update', input: { name, spec: Object.fromEntries(changed) }, path: ['spec'] }];
};

export const networkHandler: KindHandler<'Network'> = {
  ...standard,
  list: async (context) => {
    const [networks, stored] = await Promise.all([
      createNetworksStore(context.resources).all(context.signal),
      standard.list(context),
    ]);
    const builtIn = networks
      .filter(({ name }) => isDefaultNetwork(name))
      .map((network) => {
        const { name, project } = network;
        const spec = getNetworkSpec(network);
        const isImplicit = compareValues(getNetworkSpec(DEFAULT_NETWORK), spec, ['spec']).length === 0;
        return { name, project, ...getLabelFields(), spec, isBuiltIn: true, isImplicit };
      });
    return [...builtIn, ...stored.filter(({ name }) => !isDefaultNetwork(name))];
  },
  resolve: ({ project, spec, current }) => {
    const rules = omitEmptyRules(spec.rules ?? current?.spec.rules);
    const searchDomains = spec.searchDomains?.length ? spec.searchDomains : undefined;
    if (spec.type === 'overlay') return { ...spec, searchDomains, rules, cidr: spec.cidr ?? current?.spec.cidr };
    if (rules !== undefined) throw fieldError(['spec', 'rules'], 'is valid only in an overlay network');
    if (project !== DEFAULT_PROJECT)
      throw fieldError(['metadata', 'project'], 'must be "default", because bridge networks belong to the cluster');
    // The default is the MTU of the bridge, which was determined when the network was created.
    return { ...spec, searchDomains, rules, mtu: spec.mtu ?? current?.spec.mtu };
  },
  // An automatic subnet must not take a subnet that another document requests.
  getPriority: ({ spec }) => (spec.cidr === undefined ? 0 : 1),
  create: (network, context) => {
    const { name, project, spec } = network;
    if (isDefaultNetwork(name)) {
      // The same manifest creates the project, and with it this network.
      const builtIn = getNetworkSpec(DEFAULT_NETWORK);
      return planUpdate(network, compareValues(builtIn, { ...spec, cidr: spec.cidr ?? builtIn.cidr }, ['spec']));
    }
    atField(['spec'], () => planNetwork({ name, project, ...spec }, []));
    return standard.create(network, context);
  },
  update: (network) => planUpdate(network, network.changes),
};
