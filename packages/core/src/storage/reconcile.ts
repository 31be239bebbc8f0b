/** Plans the automatic changes of replicated storage. See apps/daemon/src/modules/storage/replicated/DESIGN.md. */
import { type CephMembership, type CephState, MONITOR_COUNT } from './ceph';

export type ReconcileView = {
  readonly state: CephState;
  /** False until the set-up has finished. Its monitors and hosts must then stay as they are, so that it can resume. */
  readonly isComplete: boolean;
  /** The hosts that the record allows to be asked about Ceph. */
  readonly recordedHosts: readonly string[];
  /** The responses of the recorded hosts. The value is null for a host that is not in this Ceph cluster. */
  readonly memberships: ReadonlyMap<string, CephMembership | null>;
  /** The members whose daemons must get another address, with that address. */
  readonly newAddresses: ReadonlyMap<string, string>;
  /** The members that have the current lists of peers and monitors. */
  readonly configuredHosts: ReadonlySet<string>;
  /** All nodes of the cluster. `hasClient` is false until the installation of Ceph's client has been checked. */
  readonly nodes: readonly { readonly name: string; readonly isAlive: boolean; readonly hasClient: boolean }[];
  /** The former nodes that an administrator has deleted, in contrast to those that a restored cluster lacks. */
  readonly deletedNodes: readonly string[];
  /** The replicas and the trusted nodes, which get the pool's key without a request of an administrator. */
  readonly trustedNodes: readonly string[];
  /** The host that a maintenance, a reboot or an update is taking out of service. */
  readonly maintenanceHost: string | null;
  /** The storage pool, whose monitors can have ports. */
  readonly pool: { readonly monitors: readonly string[]; readonly nodes: readonly string[] } | null;
};

export type StorageChange =
  | { readonly kind: 'setMaintenance'; readonly host: string; readonly isOn: boolean }
  | { readonly kind: 'finishRemoval'; readonly uuid: string }
  | { readonly kind: 'cleanUp'; readonly host: string; readonly mayLeave: boolean }
  | { readonly kind: 'recordHosts'; readonly hosts: readonly string[] }
  | { readonly kind: 'setPoolMonitors' | 'tune' }
  | {
      readonly kind: 'configure' | 'addMonitor' | 'removeMonitor' | 'move' | 'installClient' | 'addPoolNode';
      readonly host: string;
    };

/**
 * Lists the changes that are due, the most urgent first. Each one is safe in the observed state, so the caller skips a
 * change that fails or has to wait. After it has changed Ceph, the caller must observe and plan again.
 */
export const planStorageChanges = (view: ReconcileView): StorageChange[] => {
  const removals = view.state.osds
    .filter(({ isRemoving }) => isRemoving)
    .map(({ uuid }) => ({ kind: 'finishRemoval' as const, uuid }));
  if (!view.isComplete) return [...planMaintenance(view), ...removals, ...planCleanUps(view)];
  return [
    ...planMaintenance(view),
    ...planDeletedMonitors(view),
    ...planRecordedHosts(view),
    ...planConfiguration(view),
    ...planMoves(view),
    ...removals,
    ...planCleanUps(view),
    ...planMonitors(view),
    ...planManagers(view),
    ...planPool(view),
    ...(view.state.isTuned ? [] : [{ kind: 'tune' as const }]),
  ];
};

/** Returns the hosts on which Ceph sees a running daemon. */
export const listRunningHosts = ({ monitors, osds }: CephState): string[] => [
  ...new Set([
    ...monitors.flatMap(({ name, isInQuorum }) => (isInQuorum ? name : [])),
    ...osds.flatMap(({ host, isUp }) => (isUp && host !== null ? host : [])),
  ]),
];

/**
 * Returns the addresses that Ceph needs to reach its ports, in addition to those of the nodes. A restored cluster can
 * lack a node that runs Ceph. The address of an OSD that is down is left out, so a deleted host cannot start it again.
 */
export const listDaemonAddresses = ({ monitors, osds }: CephState): string[] => [
  ...monitors.map(({ address }) => address),
  ...osds.flatMap(({ address, isUp }) => (isUp && address !== null ? address : [])),
];

const isNode = ({ nodes }: ReconcileView, host: string): boolean => nodes.some(({ name }) => name === host);
const isSameSet = (left: readonly string[], right: readonly string[]): boolean =>
  left.every((item) => right.includes(item)) && right.every((item) => left.includes(item));
const listMembers = ({ memberships }: ReconcileView) =>
  [...memberships].flatMap(([host, membership]) => (membership === null ? [] : [{ host, membership }]));

const planMaintenance = ({ state, maintenanceHost: current }: ReconcileView): StorageChange[] => {
  const isMissing =
    current !== null && !state.maintenanceHosts.includes(current) && state.osds.some(({ host }) => host === current);
  return [...(isMissing ? [current] : []), ...state.maintenanceHosts.filter((host) => host !== current)].map(
    (host) => ({
      kind: 'setMaintenance',
      host,
      isOn: host === current,
    }),
  );
};

/** A packet filter cannot keep a monitor out, because the other monitors connect to it. */
const planDeletedMonitors = ({ deletedNodes, state }: ReconcileView): StorageChange[] =>
  state.monitors.flatMap(({ name, isInQuorum }) =>
    isInQuorum || !deletedNodes.includes(name) ? [] : { kind: 'removeMonitor', host: name },
  );

/** A dead host is not added, because any new node can take its name. An offline host stays, so that it is cleaned up. */
const planRecordedHosts = (view: ReconcileView): StorageChange[] => {
  const { memberships, recordedHosts, state } = view;
  const hosts = [...new Set([...recordedHosts, ...listRunningHosts(state)])].filter(
    (host) => isNode(view, host) && memberships.get(host) !== null,
  );
  return hosts.length === 0 || isSameSet(hosts, recordedHosts) ? [] : [{ kind: 'recordHosts', hosts: hosts.sort() }];
};

const planConfiguration = (view: ReconcileView): StorageChange[] =>
  listMembers(view).flatMap(({ host }) => (view.configuredHosts.has(host) ? [] : { kind: 'configure', host }));

const planMoves = (view: ReconcileView): StorageChange[] =>
  listMembers(view).flatMap(({ host, membership }) => {
    const { monitors } = view.state;
    const address = view.newAddresses.get(host) ?? membership.address;
    const monitor = membership.hasMonitor ? monitors.find(({ name }) => name === host) : undefined;
    const isMisplaced = monitor !== undefined && monitor.address !== address;
    // Ceph must first notice that the monitor has left its old address, and the new one must be free.
    if (isMisplaced && (monitor.isInQuorum || monitors.some((other) => other.address === address))) return [];
    return isMisplaced || address !== membership.address || membership.move ? { kind: 'move', host } : [];
  });

const planCleanUps = (view: ReconcileView): StorageChange[] =>
  listMembers(view).flatMap(({ host, membership }) => {
    const hasListedMonitor = view.state.monitors.some(({ name }) => name === host);
    const listed = view.state.osds.filter((osd) => osd.host === host).map(({ uuid }) => uuid);
    const mayLeave = view.isComplete && !hasListedMonitor && listed.length === 0;
    const hasLeftovers =
      (membership.hasMonitor && !hasListedMonitor) || membership.osds.some(({ uuid }) => !listed.includes(uuid));
    return mayLeave || hasLeftovers ? { kind: 'cleanUp', host, mayLeave } : [];
  });

/** Whether a host has left is decided from Ceph alone, because a restored cluster can lack some of its nodes. */
const planMonitors = (view: ReconcileView): StorageChange[] => {
  const { memberships, state } = view;
  const { monitors } = state;
  if (view.maintenanceHost !== null) return [];
  const listOsds = (name: string) => state.osds.filter(({ host, isRemoving }) => host === name && !isRemoving);
  const isLeaving = (name: string): boolean => listOsds(name).length === 0;
  const isLost = (name: string): boolean => memberships.has(name) && memberships.get(name)?.hasMonitor !== true;
  const down = monitors.filter(({ isInQuorum }) => !isInQuorum).map(({ name }) => name);
  // While a monitor is down, a new one that fails to start would take the quorum.
  if (down.length > 0)
    return down.filter((host) => isLeaving(host) || isLost(host)).map((host) => ({ kind: 'removeMonitor', host }));
  const names = monitors.map(({ name }) => name);
  const leaving = names.filter(isLeaving);
  if (names.length > MONITOR_COUNT)
    return (leaving.length > 0 ? leaving : names.slice(-1)).map((host) => ({ kind: 'removeMonitor', host }));
  if (names.length - leaving.length >= MONITOR_COUNT) return [];
  return listMembers(view)
    .filter(({ host, membership }) => !membership.hasMonitor && !names.includes(host))
    .flatMap(({ host }) => (listOsds(host).some(({ isUp }) => isUp) ? { kind: 'addMonitor', host } : []));
};

/** A monitor can enter the quorum after its creation has failed. Repeating the creation starts its manager. */
const planManagers = (view: ReconcileView): StorageChange[] =>
  listMembers(view).flatMap(({ host, membership }) => {
    const isInQuorum = view.state.monitors.some((monitor) => monitor.name === host && monitor.isInQuorum);
    return membership.isMonitorIncomplete && isInQuorum ? { kind: 'addMonitor', host } : [];
  });

const planPool = (view: ReconcileView): StorageChange[] => {
  const { maintenanceHost, nodes, pool, recordedHosts, state, trustedNodes } = view;
  if (pool === null) return [];
  const hasMonitors = isSameSet(
    pool.monitors.map((monitor) => monitor.replace(/:\d+$/, '')),
    state.monitors.map(({ address }) => address),
  );
  const nodeChanges = nodes.flatMap(({ name: host, isAlive, hasClient }): StorageChange[] => {
    if (!isAlive || host === maintenanceHost) return [];
    if (!hasClient) return [{ kind: 'installClient', host }];
    // The pool's key gives access to all VM disks. A storage host has that access anyway.
    const isAutomatic = trustedNodes.includes(host) || recordedHosts.includes(host);
    return isAutomatic && !pool.nodes.includes(host) ? [{ kind: 'addPoolNode', host }] : [];
  });
  return hasMonitors ? nodeChanges : [{ kind: 'setPoolMonitors' }, ...nodeChanges];
};
