/** The manifest handler for networks. Only the rules and the metadata of a network can change. */
import { DEFAULT_NETWORK } from '@quorate/core/compute/network';
import { NO_RULES } from '@quorate/core/compute/network-rules';
import { compareValues } from '@quorate/core/manifests/compare';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import {
  createNetworksStore,
  getNetworkSpec,
  isDefaultNetwork,
  networkResource,
  omitEmptyRules,
} from '../../compute/definitions/network';
import { planNetwork } from '../../compute/networks/plan-network';
import { fieldError, type KindHandler, requireMutable, type Step } from '../kind-handler';
import { atField } from './references';
import { createStandardHandler } from './standard';

const standard = createStandardHandler(networkResource);

const setRules = (name: string, rules = NO_RULES): Step => ({
  procedure: 'networks.update',
  input: { name, spec: { rules } },
  path: ['spec', 'rules'],
});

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
        return { name, project, ...getLabelFields(), spec, isBuiltIn: true, isImplicit: spec.rules === undefined };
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
    return { ...spec, searchDomains, rules };
  },
  // An automatic subnet must not take a subnet that another document requests.
  getPriority: ({ spec }) => (spec.cidr === undefined ? 0 : 1),
  create: (network, context) => {
    const { name, project, spec } = network;
    if (isDefaultNetwork(name)) {
      // The same manifest creates the project, and with it this network.
      const builtIn = getNetworkSpec(DEFAULT_NETWORK);
      requireMutable(compareValues(builtIn, { ...spec, cidr: spec.cidr ?? builtIn.cidr }, ['spec']), ['rules']);
      return spec.rules === undefined ? [] : [setRules(name, spec.rules)];
    }
    atField(['spec'], () => planNetwork({ name, project, ...spec }, []));
    return standard.create(network, context);
  },
  update: ({ name, spec, changes }) => {
    requireMutable(changes, ['rules']);
    return [setRules(name, spec.rules)];
  },
};
