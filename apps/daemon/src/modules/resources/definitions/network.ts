/**
 * Stores network records, by name. A network's type, bridge, subnet and VLAN never change. A project's default network
 * has a record only after its rules or settings have been changed.
 */

import { type NetworkSpec, networkKind } from '@quorate/core/api/networks';
import { DEFAULT_NETWORK, getDefaultNetwork, type NetworkPlan } from '@quorate/core/networks/network';
import { type NetworkRules, NetworkRulesSchema } from '@quorate/core/networks/network-rules';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { getLocalName } from '@quorate/core/resources/names';
import { NetworkConfigSchema } from '@quorate/core/vms/vm';
import * as z from 'zod';
import { ProjectRecordSchema, type Resources } from '../../../platform/resources/resource-store';
import { createProjectsStore } from './project';
import type { KindDefinition } from './standard';

const NetworkRecordSchema = ProjectRecordSchema.extend({
  ...NetworkConfigSchema.shape,
  range: z.object({ first: z.ipv4(), last: z.ipv4() }).nullable(),
  rules: NetworkRulesSchema.optional(),
});
export type NetworkRecord = z.infer<typeof NetworkRecordSchema>;
export type NetworkWithRules = NetworkPlan & Pick<NetworkRecord, 'rules'>;

/** The nodes that do not have the bridge of a bridge network. */
const NetworkReportSchema = z.object({ nodesWithoutBridge: z.array(z.string()) });
export type NetworkReport = z.infer<typeof NetworkReportSchema>;

/** The rules that apply to a network whose record cannot be read. */
export const DENY_ALL: NetworkRules = { allow: [], deny: ['0.0.0.0/0'] };

/** Returns true for the name of any project's built-in network. */
export const isDefaultNetwork = (name: string): boolean => getLocalName(name) === DEFAULT_NETWORK.name;

/** Returns undefined if both lists are empty. */
export const omitEmptyRules = (rules: NetworkRules | undefined): NetworkRules | undefined =>
  rules?.allow.length || rules?.deny.length ? rules : undefined;

/** Returns the spec with which a request or a manifest would create the same network. */
export const getNetworkSpec = (network: NetworkWithRules): NetworkSpec => ({
  type: network.type,
  bridge: network.bridge ?? undefined,
  cidr: network.cidr ?? undefined,
  gateway: network.type === 'overlay' ? undefined : (network.gateway ?? undefined),
  dns: network.dns ?? [],
  searchDomains: network.searchDomains,
  mtu: network.mtu,
  vlan: network.vlan,
  range: network.range ?? undefined,
  rules: omitEmptyRules(network.rules),
});

export const networkResource: KindDefinition<typeof networkKind, NetworkRecord, NetworkReport> = {
  kind: networkKind,
  schema: NetworkRecordSchema,
  reportSchema: NetworkReportSchema,
  getIdentity: (record) => record,
  getSpec: getNetworkSpec,
  indexes: {},
};

/** Returns the store of networks. A network's spec is written together with the allocation guard of the VMs. */
export const createNetworksStore = (resources: Resources) => {
  const store = resources.of(networkResource);
  const projects = createProjectsStore(resources);
  const getBuiltIn = (project: string): NetworkWithRules => {
    const network = getDefaultNetwork(project);
    const isUnreadable = store.cache.unreadable().includes(network.name);
    const {
      rules,
      dns,
      searchDomains,
      mtu,
      range = null,
    }: Partial<NetworkRecord> = store.cache.get(network.name)?.value ?? {};
    const settings = { ...(dns && { dns }), ...(searchDomains && { searchDomains }), ...(mtu && { mtu }), range };
    return { ...network, ...settings, rules: isUnreadable ? DENY_ALL : rules };
  };
  const listProjects = (): string[] => [
    ...new Set([DEFAULT_PROJECT, ...projects.cache.all().map(({ name }) => name), ...projects.cache.unreadable()]),
  ];
  const listCached = (): NetworkWithRules[] => [
    ...listProjects().map(getBuiltIn),
    ...store.cache.all().flatMap(({ name, value }) => (isDefaultNetwork(name) ? [] : [value])),
  ];
  return {
    ...store,
    /** Returns a project's default network from the cache, without checking that the project exists. */
    getBuiltIn,
    /** Returns the outbound rules of the cached networks that have any, by the network's name. */
    getRules: (): Map<string, NetworkRules> =>
      new Map([
        ...store.cache.all().flatMap(({ name, value }) => (value.rules ? [[name, value.rules] as const] : [])),
        ...store.cache.unreadable().map((name) => [name, DENY_ALL] as const),
      ]),
    /** Like `all`, but does not wait for the caches of the networks and the projects. */
    listCached,
    /** Returns the default network of each project, followed by the other readable networks. */
    all: (signal: AbortSignal) => Promise.all([store.read(signal), projects.read(signal)]).then(listCached),
  };
};
