/** Keeps the nodes' network states current with the watch caches. They are computed again only after a relevant change. */
import { isDeepStrictEqual } from 'node:util';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import type { Peer } from '@quorate/core/networks/network-state';
import { memoizeByObject } from '@quorate/kit/memoize';
import { createSnapshot, type Snapshot } from '@quorate/network/state/snapshot';
import type { ServiceContext } from '../../platform/context';
import type { ResourceChange } from '../../platform/resources/resource-store';
import { serialForKey } from '../nodes/admission';
import { createHoldStore, type Hold } from '../resources/definitions/hold';
import { createLoadBalancersStore } from '../resources/definitions/load-balancer';
import { createNetworksStore } from '../resources/definitions/network';
import { createNodesStore, type NodeRecord } from '../resources/definitions/node';
import { createProjectsStore } from '../resources/definitions/project';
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
import { applyHold, type Filters, listHeldSubjects, listReleasedSubjects } from './filters-in-force';
import { createStatePlanner, getNetworkView, type PlannedNetwork, planPeers } from './plan-state';
import type { Subject } from './subjects';

export type StateCacheContext = Pick<ServiceContext, 'clusterId' | 'config' | 'etcd' | 'generation' | 'resources'> & {
  readonly clusterSettings: Pick<ServiceContext['clusterSettings'], 'subscribe'>;
  readonly revokedCertificates: { readonly serials: () => readonly string[] };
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
  /** Null unless a restore awaits acceptance. Only then can `inForce` differ from `recorded`. */
  readonly hold: Hold | null;
  readonly recorded: Filters;
  readonly inForce: Filters;
  /** The resources that nodes do not receive as they are recorded. */
  readonly heldSubjects: ReadonlySet<Subject>;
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

/** A hold treats a VM differently once its record is confirmed. */
const getConfirmation = (vm: VmResource | undefined) => [vm?.value.generation, vm?.value.provisional === undefined];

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

export const createStateCache = (context: StateCacheContext, { onChange, onWrite }: Listeners) => {
  const { generation, resources } = context;
  const planNetworks = createStatePlanner();
  let planned: NetworkStates['networks'] = new Map();
  const getWriteNumber = followWrites(context, { onChange, onWrite }, () => planned);
  let latest: Omit<NetworkStates, 'revision' | 'writeNumber'> | null = null;
  let peers = { all: [] as Peer[], snapshot: createSnapshot([]) };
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
  const holds = createHoldStore(resources);
  holds.subscribe(invalidate);
  context.clusterSettings.subscribe(invalidate);
  for (const store of [nodes, networks, projects, groups, balancers])
    store.subscribe(({ before, after }) => {
      if (before !== after || after === undefined) invalidate();
    });
  vms.subscribe(({ before, after }) => {
    if (!isDeepStrictEqual(before && getNetworkView(before), after && getNetworkView(after))) invalidate();
    else if (latest?.hold && !isDeepStrictEqual(getConfirmation(before), getConfirmation(after))) invalidate();
  });

  const getGeneration = (subject: Subject): number => {
    const [kind, name = ''] = subject.split('/') as ['network' | 'group' | 'balancer', string];
    return { network: networks, group: groups, balancer: balancers }[kind].cache.get(name)?.metadata.generation ?? 1;
  };
  const getProjectId = (project: string) => projects.cache.get(project)?.metadata.id;
  const compute = () => {
    // A cluster restore can bring back the record of a removed node, but it does not undo the revocation.
    const revoked = new Set(context.revokedCertificates.serials());
    const records = nodes.cache.all().flatMap(({ value }) => (revoked.has(getSerial(value)) ? [] : [value]));
    const all = planPeers(records, generation);
    if (!isDeepStrictEqual(all, peers.all))
      peers = { all, snapshot: createSnapshot(all.map((peer) => ({ type: 'peer', ...peer }))) };
    const nodeIndexes = new Map(records.flatMap(({ name, overlay }) => (overlay ? [[name, overlay.index]] : [])));
    const hold = holds.get();
    const recorded: Filters = {
      vms: vms.cache.all(),
      groups: groups.definitions(),
      balancers: balancers.cache.all(),
      rules: networks.getRules(),
    };
    const servingNodes = records.flatMap(({ name, isAlive, overlay }) => (isAlive && overlay?.identity ? name : []));
    const inForce = hold === null ? recorded : applyHold(recorded, hold, { generation, servingNodes, getProjectId });
    const heldSubjects = hold === null ? new Set<Subject>() : listHeldSubjects(recorded, inForce);
    planned = planNetworks({
      ...inForce,
      networks: networks.listCached(),
      vnis: vnis.get(),
      nodeIndexes,
      getGeneration: (subject) => (heldSubjects.has(subject) ? 0 : getGeneration(subject)),
      getProjectId,
      listReleased:
        hold === null || hold.isComplete
          ? undefined
          : (project) => listReleasedSubjects(hold, { project, vms: recorded.vms }, generation),
      virtualIps: getVirtualIpAddresses(context.config.virtual_ip),
    });
    return { peers: peers.snapshot, nodeIndexes, networks: planned, hold, recorded, inForce, heldSubjects };
  };

  return {
    nodes,
    vnis,
    /** Returns states that include every write that was acknowledged before the call. Fails without a quorum. */
    read: async (signal: AbortSignal): Promise<NetworkStates> => {
      const stores = [holds, vms, nodes, networks, projects, groups, balancers, vnis];
      await Promise.all(stores.map((store) => store.read(signal)));
      latest ??= compute();
      return { ...latest, revision: String(vms.cache.revision()), writeNumber: getWriteNumber() };
    },
  };
};
