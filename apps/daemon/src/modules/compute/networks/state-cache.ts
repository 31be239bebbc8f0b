/** Keeps the nodes' network states current with the watch caches. They are computed again only after a relevant change. */
import { isDeepStrictEqual } from 'node:util';
import type { ClusterNetworkState, Peer } from '@quorate/core/compute/network-state';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { ServiceContext } from '../../../platform/context';
import { createLoadBalancersStore } from '../definitions/load-balancer';
import { createNetworksStore } from '../definitions/network';
import { createNodesStore, type NodeRecord } from '../definitions/node';
import { createProjectsStore } from '../definitions/project';
import { createSecurityGroupsStore } from '../definitions/security-group';
import { createVmsStore } from '../definitions/vm';
import { serialForKey } from '../nodes/admission';
import { createVniStore } from './assignments';
import { getNetworkView, planNetworkState, planPeers } from './plan-state';

export type StateCacheContext = Pick<ServiceContext, 'clusterId' | 'config' | 'etcd' | 'generation' | 'resources'> & {
  readonly revokedCertificates: { readonly serials: () => readonly string[] };
};

const getSerial = memoizeByObject(({ publicKeyPem }: NodeRecord) =>
  publicKeyPem === null ? '' : serialForKey(publicKeyPem),
);

/** Creates the cache. `onChange` is called when the state of any node may have changed. */
export const createStateCache = (context: StateCacheContext, onChange: () => void) => {
  const { clusterId, generation, resources } = context;
  let latest: ReturnType<typeof compute> | null = null;
  let peers: { readonly all: Peer[]; readonly byNode: Map<string, Peer[]> } = { all: [], byNode: new Map() };
  const invalidate = (): void => {
    latest = null;
    onChange();
  };
  const vms = createVmsStore(resources);
  const nodes = createNodesStore(context.etcd, resources);
  const networks = createNetworksStore(resources);
  const projects = createProjectsStore(resources);
  const groups = createSecurityGroupsStore(resources);
  const balancers = createLoadBalancersStore(resources);
  const vnis = createVniStore(resources, invalidate);
  for (const store of [nodes, networks, projects, groups, balancers])
    store.subscribe(({ before, after }) => {
      if (before !== after || after === undefined) invalidate();
    });
  vms.subscribe(({ before, after }) => {
    if (!isDeepStrictEqual(before && getNetworkView(before), after && getNetworkView(after))) invalidate();
  });

  const compute = () => {
    // A cluster restore can bring back the record of a removed node, but it does not undo the revocation.
    const revoked = new Set(context.revokedCertificates.serials());
    const records = nodes.cache.all().flatMap(({ value }) => (revoked.has(getSerial(value)) ? [] : [value]));
    const all = planPeers(records, generation);
    if (!isDeepStrictEqual(all, peers.all)) peers = { all, byNode: new Map() };
    const { byNode } = peers;
    const revision = String(vms.cache.revision());
    const { overlayNetworks, forNode } = planNetworkState({
      networks: networks.listCached(),
      vnis: vnis.get(),
      nodeIndexes: new Map(records.flatMap(({ name, overlay }) => (overlay ? [[name, overlay.index]] : []))),
      vms: vms.cache.all(),
      groups: groups.definitions(),
      balancers: balancers.cache.all(),
      virtualIps: getVirtualIpAddresses(context.config.virtual_ip),
    });
    const getState = (node: string): ClusterNetworkState | null => {
      const own = forNode(node);
      const others = byNode.get(node) ?? all.filter(({ name }) => name !== node);
      byNode.set(node, others);
      return own && { clusterId, generation, revision, peers: others, ...own };
    };
    return { overlayNetworks, getState };
  };

  return {
    nodes,
    vnis,
    /** Returns states that include every write that was acknowledged before the call. Fails without a quorum. */
    read: async (signal: AbortSignal) => {
      await Promise.all([vms, nodes, networks, projects, groups, balancers, vnis].map((store) => store.read(signal)));
      latest ??= compute();
      return latest;
    },
  };
};
