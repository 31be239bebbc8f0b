/** Keeps the nodes' network states current with the watch caches. They are computed again only after a relevant change. */

import { isDeepStrictEqual } from 'node:util';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import type { BalancerResource } from '@quorate/core/networks/load-balancer';
import type { NetworkRules } from '@quorate/core/networks/network-rules';
import type { Peer } from '@quorate/core/networks/network-state';
import type { GroupDefinition } from '@quorate/core/networks/security-groups';
import { memoizeByObject, memoizeLast } from '@quorate/kit/memoize';
import { createSnapshot, type Snapshot } from '@quorate/network/state/snapshot';
import type { ServiceContext } from '../../platform/context';
import type { Resource, ResourceChange } from '../../platform/resources/resource-store';
import { serialForKey } from '../nodes/admission';
import { createLoadBalancersStore } from '../resources/definitions/load-balancer';
import { createNetworksStore } from '../resources/definitions/network';
import { createNodesStore, type NodeRecord } from '../resources/definitions/node';
import { createSecurityGroupsStore } from '../resources/definitions/security-group';
import { createVmsStore, type VmResource } from '../resources/definitions/vm';
import { createVniStore } from './assignments';
import {
  listBalancerChanges,
  listGroupChanges,
  listPossibleChanges,
  listVmChanges,
  type NetworkChange,
} from './changes';
import { createStatePlanner, getNetworkView, type PlannedNetwork, planPeers } from './plan-state';
import type { Subject } from './subjects';

export type StateCacheContext = Pick<
  ServiceContext,
  'clusterId' | 'config' | 'etcd' | 'generation' | 'resources' | 'restoreHold'
> & {
  readonly clusterSettings: Pick<ServiceContext['clusterSettings'], 'subscribe'>;
  readonly revokedCertificates: { readonly serials: () => readonly string[] };
};
/** Everything that decides which packets pass. */
type Filters = {
  readonly vms: readonly VmResource[];
  readonly groups: readonly GroupDefinition[];
  readonly balancers: readonly BalancerResource[];
  /** The outbound rules, by the name of the network. */
  readonly rules: ReadonlyMap<string, NetworkRules>;
};
/** The desired state of the cluster's networks, which is current at `revision`. */
export type NetworkStates = {
  readonly revision: string;
  /** The number of the latest write that the states include. See `Listeners.onWrite`. */
  readonly writeNumber: number;
  readonly peers: Snapshot;
  readonly nodeIndexes: ReadonlyMap<string, number>;
  /** The networks by their ID. */
  readonly networks: ReadonlyMap<string, PlannedNetwork>;
  /** True while the cluster is on hold. Nodes then keep the state that they have. */
  readonly isOnHold: boolean;
  readonly filters: Filters;
};
type Listeners = {
  /** Called when the state of any node may have changed. */
  readonly onChange: () => void;
  /** Called for each write that affects a network, before any read includes it. The numbers increase. */
  readonly onWrite: (changes: readonly NetworkChange[], writeNumber: number) => void;
};

const getSerial = memoizeByObject(({ publicKeyPem }: NodeRecord) =>
  publicKeyPem === null ? '' : serialForKey(publicKeyPem),
);

const hasSpecChanged = ({ before, after }: ResourceChange<unknown>): boolean =>
  before?.createRevision !== after?.createRevision || before?.metadata.generation !== after?.metadata.generation;

/** Numbers and reports the writes, from the first call of the returned function. It returns the latest number. */
const followWrites = (
  { etcd, resources }: StateCacheContext,
  { onChange, onWrite }: Listeners,
  getPlanned: () => NetworkStates['networks'],
) => {
  const vms = createVmsStore(resources);
  const nodes = createNodesStore(etcd, resources);
  const groups = createSecurityGroupsStore(resources);
  const balancers = createLoadBalancersStore(resources);
  let writeNumber = 0;
  let isStarted = false;
  const report = (changes: readonly NetworkChange[]): void => {
    if (changes.length === 0) return;
    writeNumber += 1;
    onWrite(changes, writeNumber);
  };
  vms.subscribe((write) => {
    if (!isStarted || write.before === write.after) return;
    report(listVmChanges(write, () => ({ groups: groups.definitions(), balancers: balancers.cache.all() })));
  });
  groups.subscribe((write) => {
    if (!isStarted || !hasSpecChanged(write)) return;
    report(listGroupChanges({ before: write.before?.value, after: write.after?.value }, vms.cache.all()));
  });
  balancers.subscribe((write) => {
    if (!isStarted || (!hasSpecChanged(write) && write.before?.value.owner === write.after?.value.owner)) return;
    const names = nodes.cache.all().map(({ name }) => name);
    report(listBalancerChanges(write, { groups: groups.definitions(), nodes: names }));
  });
  createNetworksStore(resources).subscribe((write) => {
    const { name } = write;
    if (isStarted && hasSpecChanged(write)) report([{ network: name, subject: `network/${name}`, nodes: [] }]);
  });
  resources.onReload(() => {
    if (!isStarted) return;
    report(listPossibleChanges(getPlanned(), groups.definitions()));
    onChange();
  });
  return (): number => {
    isStarted = true;
    return writeNumber;
  };
};

/** Returns a function that plans the peers and the indexes. Each result stays the same object until it changes. */
const createNodePlanner = (generation: number) => {
  let all: Peer[] = [];
  let peers = createSnapshot([]);
  let nodeIndexes: NetworkStates['nodeIndexes'] = new Map();
  return memoizeLast((nodes: readonly Resource<NodeRecord>[], revokedSerials: string) => {
    // A cluster restore can bring back the record of a removed node, but it does not undo the revocation.
    const revoked = new Set<string>(JSON.parse(revokedSerials));
    const records = nodes.flatMap(({ value }) => (revoked.has(getSerial(value)) ? [] : [value]));
    const next = planPeers(records, generation);
    if (!isDeepStrictEqual(next, all)) peers = createSnapshot(next.map((peer) => ({ type: 'peer', ...peer })));
    all = next;
    const indexes = new Map(records.flatMap(({ name, overlay }) => (overlay ? [[name, overlay.index]] : [])));
    if (!isDeepStrictEqual(indexes, nodeIndexes)) nodeIndexes = indexes;
    return { peers, nodeIndexes };
  });
};

export const createStateCache = (context: StateCacheContext, { onChange, onWrite }: Listeners) => {
  const { generation, resources } = context;
  const planner = createStatePlanner();
  let planned: NetworkStates['networks'] = new Map();
  const getWriteNumber = followWrites(context, { onChange, onWrite }, () => planned);
  let latest: Omit<NetworkStates, 'isOnHold' | 'revision' | 'writeNumber'> | null = null;
  const planNodes = createNodePlanner(generation);
  const invalidate = (): void => {
    latest = null;
    onChange();
  };
  const vms = createVmsStore(resources);
  const nodes = createNodesStore(context.etcd, resources);
  const networks = createNetworksStore(resources);
  const groups = createSecurityGroupsStore(resources);
  const balancers = createLoadBalancersStore(resources);
  const vnis = createVniStore(resources, invalidate);
  context.clusterSettings.subscribe(invalidate);
  for (const store of [nodes, networks, groups, balancers])
    store.subscribe(({ before, after }) => {
      if (before !== after || after === undefined) invalidate();
    });
  for (const after of vms.cache.all()) planner.setVm({ after });
  vms.subscribe(({ before, after }) => {
    if (isDeepStrictEqual(before && getNetworkView(before), after && getNetworkView(after))) return;
    planner.setVm({ before, after });
    invalidate();
  });

  const getGeneration = (subject: Subject): number => {
    const [kind, name = ''] = subject.split('/') as ['network' | 'group' | 'balancer', string];
    return { network: networks, group: groups, balancer: balancers }[kind].cache.get(name)?.metadata.generation ?? 1;
  };
  const compute = () => {
    const { peers, nodeIndexes } = planNodes(nodes.cache.all(), JSON.stringify(context.revokedCertificates.serials()));
    const filters: Filters = {
      vms: vms.cache.all(),
      groups: groups.definitions(),
      balancers: balancers.cache.all(),
      rules: networks.getRules(),
    };
    planned = planner.plan({
      ...filters,
      networks: networks.listCached(),
      vnis: vnis.get(),
      nodeIndexes,
      getGeneration,
      virtualIps: getVirtualIpAddresses(context.config.virtual_ip),
    });
    return { peers, nodeIndexes, networks: planned, filters };
  };

  return {
    nodes,
    vnis,
    /** Returns states that include every write that was acknowledged before the call. Fails without a quorum. */
    read: async (signal: AbortSignal): Promise<NetworkStates> => {
      // The hold is read first, because its end follows the last write of the review.
      const isOnHold = (await context.restoreHold.read(signal)) !== null;
      const stores = [vms, nodes, networks, groups, balancers, vnis];
      await Promise.all(stores.map((store) => store.read(signal)));
      latest ??= compute();
      return { ...latest, isOnHold, revision: String(vms.cache.revision()), writeNumber: getWriteNumber() };
    },
  };
};
