/** The manifest handler for networks. Only the rules and the metadata of a network can change. */
import { DEFAULT_NETWORK, getDefaultNetwork, type NetworkPlan } from '@quorate/core/compute/network';
import { type NetworkRules, NO_RULES } from '@quorate/core/compute/network-rules';
import { compareValues } from '@quorate/core/manifests/compare';
import type { ManifestSpec } from '@quorate/core/manifests/documents';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import { getLocalName, getProjectOf } from '@quorate/core/resources/names';
import { createNetworksStore } from '../../compute/definitions/network';
import { createNetworkRulesStore } from '../../compute/definitions/network-rules';
import { createProjectsStore } from '../../compute/definitions/project';
import { planNetwork } from '../../compute/networks/plan-network';
import { describeMetadata, fieldError, type KindHandler, requireMutable, type Step } from '../kind-handler';
import { atField } from './references';

const omitEmpty = (rules: NetworkRules | undefined) => (rules?.allow.length || rules?.deny.length ? rules : undefined);

const toSpec = (network: NetworkPlan, rules?: NetworkRules): ManifestSpec<'Network'> => ({
  type: network.type,
  bridge: network.bridge ?? undefined,
  cidr: network.cidr ?? undefined,
  gateway: network.type === 'overlay' ? undefined : (network.gateway ?? undefined),
  dns: network.dns ?? [],
  searchDomains: network.searchDomains,
  mtu: network.mtu,
  vlan: network.vlan,
  range: network.range ?? undefined,
  rules: omitEmpty(rules),
});

const setRules = (name: string, rules = NO_RULES): Step => ({
  procedure: 'networks.setRules',
  input: { name, ...rules },
  path: ['spec', 'rules'],
});

export const networkHandler: KindHandler<'Network'> = {
  readProcedure: 'networks.get',
  labelProcedure: 'resources.networks.update',
  list: async ({ etcd, resources, signal }) => {
    const [networks, projects, { byNetwork }] = await Promise.all([
      createNetworksStore(resources).read(signal),
      createProjectsStore(resources).read(signal),
      createNetworkRulesStore(etcd).all({ signal }),
    ]);
    const builtIn = [DEFAULT_PROJECT, ...projects.all().map(({ name }) => name)].map((project) => {
      const network = getDefaultNetwork(project);
      const spec = toSpec(network, byNetwork.get(network.name));
      return { name: network.name, ...getLabelFields(), spec, isBuiltIn: true, isImplicit: spec.rules === undefined };
    });
    const stored = networks
      .all()
      .map((network) => ({ ...describeMetadata(network), spec: toSpec(network.value, byNetwork.get(network.name)) }));
    return [...builtIn, ...stored];
  },
  resolve: ({ name, spec, current }) => {
    const rules = omitEmpty(spec.rules ?? current?.spec.rules);
    const searchDomains = spec.searchDomains?.length ? spec.searchDomains : undefined;
    if (spec.type === 'overlay') return { ...spec, searchDomains, rules, cidr: spec.cidr ?? current?.spec.cidr };
    if (rules !== undefined) throw fieldError(['spec', 'rules'], 'is valid only in an overlay network');
    if (getProjectOf(name) !== DEFAULT_PROJECT)
      throw fieldError(['metadata', 'project'], 'must be "default", because bridge networks belong to the cluster');
    return { ...spec, searchDomains, rules };
  },
  // An automatic subnet must not take a subnet that another document requests.
  getPriority: ({ spec }) => (spec.cidr === undefined ? 0 : 1),
  create: ({ name, spec: { rules, ...spec } }) => {
    const ruleSteps = rules === undefined ? [] : [setRules(name, rules)];
    if (getLocalName(name) === DEFAULT_NETWORK.name) {
      // The same manifest creates the project, and with it this network.
      const builtIn = toSpec(DEFAULT_NETWORK);
      requireMutable(compareValues(builtIn, { ...spec, cidr: spec.cidr ?? builtIn.cidr }, ['spec']), []);
      return ruleSteps;
    }
    atField(['spec'], () => planNetwork({ name, ...spec }, []));
    return [{ procedure: 'networks.create', input: { name, ...spec } }, ...ruleSteps];
  },
  update: ({ name, spec, changes }) => {
    requireMutable(changes, ['rules']);
    return [setRules(name, spec.rules)];
  },
  remove: ({ name }) => [{ procedure: 'networks.delete', input: { name } }],
};
