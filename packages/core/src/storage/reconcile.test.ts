import { describe, expect, it } from 'vitest';
import { GIB } from '../units';
import { type CephMembership, type CephState, DEFAULT_RATIOS, type Osd } from './ceph';
import { listDaemonAddresses, planStorageChanges, type ReconcileView } from './reconcile';
import { findHostRemovalRisk, findRemovalRisk } from './removal';

const THREE = ['n1', 'n2', 'n3'];
const FOUR = [...THREE, 'n4'];

const getAddress = (host: string) => `10.0.0.${host.slice(1)}`;
const createOsd = (host: string, fields: Partial<Osd> = {}): Osd => ({
  ...{ id: 0, uuid: `osd-of-${host}`, host, diskId: 'disk', hasStarted: true, isUp: true, isIn: true },
  ...{
    address: getAddress(host),
    isRemoving: false,
    sizeBytes: 100 * GIB,
    usedBytes: 0,
    latencyMs: 0,
    version: '18.2.7',
    ...fields,
  },
});

type Cluster = { hosts?: string[]; monitors?: string[]; down?: string[]; removing?: string[]; storedGib?: number };

const createState = ({
  hosts = THREE,
  monitors = THREE,
  down = [],
  removing = [],
  storedGib = 10,
}: Cluster = {}): CephState => ({
  fsid: 'fsid',
  monitors: monitors.map((name) => ({ name, address: getAddress(name), isInQuorum: !down.includes(name) })),
  osds: hosts.map((host) => createOsd(host, { isUp: !down.includes(host), isRemoving: removing.includes(host) })),
  pool: { copies: 3, minCopies: 2, isFull: false, storedBytes: storedGib * GIB },
  ...{ maintenanceHosts: [], bypass: null, isTuned: true, data: null, ratios: DEFAULT_RATIOS, checks: [] },
});

const createMembership = (host: string, { monitors, osds }: CephState): CephMembership => ({
  ...{ fsid: 'fsid', address: getAddress(host), reservedMemoryBytes: GIB },
  hasMonitor: monitors.some(({ name }) => name === host),
  osds: osds.flatMap(({ uuid, host: owner }) => (owner === host ? { uuid, diskId: 'disk', isComplete: true } : [])),
});

/** Returns a view in which the record, the hosts and the pool agree with Ceph. */
const createView = (cluster: Cluster = {}): ReconcileView => {
  const state = createState(cluster);
  const names = [...new Set([...(cluster.hosts ?? THREE), ...(cluster.monitors ?? THREE)])];
  const online = names.filter((name) => !cluster.down?.includes(name));
  return {
    ...{ state, isComplete: true, recordedHosts: names, configuredHosts: new Set(names), maintenanceHost: null },
    newAddresses: new Map(),
    memberships: new Map(online.map((name) => [name, createMembership(name, state)])),
    trustedNodes: [],
    deletedNodes: [],
    nodes: names.map((name) => ({ name, isAlive: online.includes(name), hasClient: true })),
    pool: { monitors: state.monitors.map(({ address }) => `${address}:3300`), nodes: names },
  };
};
const withMembership = (view: ReconcileView, host: string, membership: CephMembership | null): ReconcileView => ({
  ...view,
  memberships: new Map([...view.memberships, [host, membership]]),
});
const planMonitors = (view: ReconcileView) =>
  planStorageChanges(view).flatMap((change) =>
    change.kind === 'addMonitor' || change.kind === 'removeMonitor' ? `${change.kind} ${change.host}` : [],
  );

describe('planStorageChanges', () => {
  it.each<[string, Cluster]>([
    ['a healthy cluster', {}],
    ['a fourth host', { hosts: FOUR }],
    ['a host that is only offline', { hosts: FOUR, down: ['n3'] }],
  ])('changes nothing for %s', (_, cluster) => {
    expect(planStorageChanges(createView(cluster))).toEqual([]);
  });

  it.each<[string, Cluster, string[]]>([
    ['adds a monitor before it removes a working one', { hosts: FOUR, removing: ['n1'] }, ['addMonitor n4']],
    ['then removes that of the leaving host', { hosts: FOUR, monitors: FOUR, removing: ['n1'] }, ['removeMonitor n1']],
    ['removes a surplus monitor', { hosts: FOUR, monitors: FOUR }, ['removeMonitor n4']],
    ['removes the monitor of a dead host first', { hosts: FOUR, down: ['n3'], removing: ['n3'] }, ['removeMonitor n3']],
    ['restores the third monitor', { hosts: FOUR, monitors: ['n1', 'n2'], down: ['n3'] }, ['addMonitor n4']],
    ['keeps a working monitor that has no successor', { removing: ['n3'] }, []],
    ['adds no monitor while another is down', { hosts: FOUR, down: ['n2'], removing: ['n1'] }, []],
    [
      'removes no working monitor while another is down',
      { hosts: FOUR, monitors: FOUR, down: ['n2'], removing: ['n1'] },
      [],
    ],
  ])('%s', (_, cluster, expected) => {
    expect(planMonitors(createView(cluster))).toEqual(expected);
  });

  it('removes the monitor of a blank host that has the name of a dead one, and stops asking that host', () => {
    expect(planStorageChanges(withMembership(createView({ down: ['n3'] }), 'n3', null))).toEqual([
      { kind: 'recordHosts', hosts: ['n1', 'n2'] },
      { kind: 'removeMonitor', host: 'n3' },
    ]);
  });

  it('records a host in which Ceph sees a running daemon, but not a dead one', () => {
    const plan = (down: string[]) => {
      const view = createView({ hosts: FOUR, down });
      const memberships = new Map([...view.memberships].filter(([name]) => name !== 'n4'));
      return planStorageChanges({ ...view, memberships, recordedHosts: THREE });
    };
    expect(plan([])).toEqual([{ kind: 'recordHosts', hosts: FOUR }]);
    expect(plan(['n4'])).toEqual([]);
  });

  it.each([[[]], [['n4']]])('leaves a storage host alone that a restored cluster lacks (down: %j)', (down) => {
    const restored = { ...createView(), pool: null };
    const state = createState({ hosts: FOUR, monitors: ['n1', 'n2', 'n4'], down });
    const memberships = new Map(THREE.map((name) => [name, createMembership(name, state)]));
    expect(planStorageChanges({ ...restored, state, memberships })).toEqual([]);
  });

  it('admits a host without a node only while it has a monitor or a running disk', () => {
    const admits = (cluster: Cluster) => listDaemonAddresses(createState(cluster)).includes(getAddress('n4'));
    expect(admits({ hosts: FOUR })).toBe(true);
    expect(admits({ hosts: FOUR, down: ['n4'] })).toBe(false);
  });

  it('removes the monitor of a deleted host once it is down', () => {
    const plan = (down: string[]) => planMonitors({ ...createView({ down }), deletedNodes: ['n3'] });
    expect(plan([])).toEqual([]);
    expect(plan(['n3'])).toEqual(['removeMonitor n3']);
  });

  it('moves a host once its monitor has left the quorum, and finishes an interrupted move', () => {
    const view = createView();
    const state = createState({ down: ['n3'] });
    const move = [{ kind: 'move', host: 'n3' }];
    const newAddresses = new Map([['n3', '10.0.0.33']]);
    expect(planStorageChanges({ ...view, newAddresses })).toEqual([]);
    expect(planStorageChanges({ ...view, state, newAddresses })).toEqual(move);
    expect(planStorageChanges({ ...view, state, newAddresses: new Map([['n3', '10.0.0.1']]) })).toEqual([]);
    const membership = createMembership('n3', state);
    expect(planStorageChanges(withMembership(view, 'n3', { ...membership, move: 'injected' }))).toEqual(move);
    const moved = withMembership({ ...view, state }, 'n3', { ...membership, address: '10.0.0.33' });
    expect(planStorageChanges(moved)).toEqual(move);
  });

  it('cleans up a removed disk, and lets only a host without daemons leave', () => {
    const before = createState({ hosts: FOUR });
    const view = createView({ hosts: FOUR });
    const state = { ...before, osds: before.osds.filter(({ host }) => host === 'n1' || host === 'n2') };
    expect(planStorageChanges({ ...view, state })).toEqual([
      { kind: 'cleanUp', host: 'n3', mayLeave: false },
      { kind: 'cleanUp', host: 'n4', mayLeave: true },
    ]);
  });

  it('moves the maintenance flag, and no monitor during a maintenance', () => {
    const view = createView({ hosts: FOUR, monitors: ['n1', 'n2'] });
    const state = { ...view.state, maintenanceHosts: ['n1'] };
    expect(planStorageChanges({ ...view, state, maintenanceHost: 'n2' })).toEqual([
      { kind: 'setMaintenance', host: 'n2', isOn: true },
      { kind: 'setMaintenance', host: 'n1', isOn: false },
    ]);
    expect(planStorageChanges({ ...createView(), maintenanceHost: 'n9' })).toEqual([]);
  });

  it('admits a new node before it joins the pool, and installs its client first', () => {
    const view = { ...createView(), configuredHosts: new Set(['n1', 'n2']), trustedNodes: ['n9'] };
    const plan = (hasClient: boolean) =>
      planStorageChanges({ ...view, nodes: [...view.nodes, { name: 'n9', isAlive: true, hasClient }] });
    const configure = { kind: 'configure', host: 'n3' };
    expect(plan(false)).toEqual([configure, { kind: 'installClient', host: 'n9' }]);
    expect(plan(true)).toEqual([configure, { kind: 'addPoolNode', host: 'n9' }]);
  });

  it('adds a storage host to the pool, but no other node that is not trusted', () => {
    const view = createView();
    const nodes = [...view.nodes, { name: 'n9', isAlive: true, hasClient: true }];
    const pool = { monitors: THREE.map(getAddress), nodes: ['n1', 'n2'] };
    expect(planStorageChanges({ ...view, nodes, pool })).toEqual([{ kind: 'addPoolNode', host: 'n3' }]);
  });

  it("updates the pool's monitors, and never creates a missing pool", () => {
    const view = createView({ hosts: FOUR, monitors: ['n1', 'n2', 'n4'] });
    expect(planStorageChanges({ ...view, pool: createView({ hosts: FOUR }).pool })).toEqual([
      { kind: 'setPoolMonitors' },
    ]);
    expect(planStorageChanges({ ...view, pool: null })).toEqual([]);
  });

  it('finishes a monitor that is in the quorum without its manager', () => {
    const view = createView();
    const membership = { ...createMembership('n2', view.state), isMonitorIncomplete: true };
    expect(planMonitors(withMembership(view, 'n2', membership))).toEqual(['addMonitor n2']);
    expect(planMonitors(withMembership(createView({ down: ['n2'] }), 'n2', membership))).toEqual([]);
  });

  it('releases a removed disk during an unfinished set-up, and lets no host leave', () => {
    const state = createState({ hosts: ['n1', 'n2'], monitors: ['n1', 'n2'] });
    const view = { ...createView(), isComplete: false, state };
    expect(planStorageChanges(view)).toEqual([{ kind: 'cleanUp', host: 'n3', mayLeave: false }]);
  });

  it('only finishes removals during an unfinished set-up', () => {
    const view = createView({ hosts: ['n1', 'n2'], down: ['n3'], removing: ['n2'] });
    expect(planStorageChanges({ ...view, isComplete: false })).toEqual([{ kind: 'finishRemoval', uuid: 'osd-of-n2' }]);
  });
});

describe('the removal rules', () => {
  const uuids = ['osd-of-n3'];

  it.each<[string, Cluster]>([
    ['a dead disk of the third host', { down: ['n3'] }],
    ['a disk that is already being removed', { removing: ['n3'] }],
    ['a working disk if the data fits on three other hosts', { hosts: FOUR, storedGib: 84 }],
  ])('allow %s', (_, cluster) => {
    expect(findRemovalRisk(createState(cluster), { uuids })).toBeNull();
    expect(findHostRemovalRisk(createState(cluster), 'n3')).toBeNull();
  });

  it.each<[Cluster, string]>([
    [{}, 'remain on 2 hosts'],
    [{ hosts: FOUR, down: ['n1'] }, 'remain on 2 hosts'],
    [{ hosts: FOUR, removing: ['n1'] }, 'remain on 2 hosts'],
    [{ hosts: FOUR, storedGib: 86 }, 'can hold only 85'],
  ])('keep a working disk in %j', (cluster, reason) => {
    expect(findRemovalRisk(createState(cluster), { uuids })).toContain(reason);
    expect(findHostRemovalRisk(createState(cluster), 'n3')).toContain(reason);
  });

  it('keep a working disk while the amount of data is unknown', () => {
    const pool = { copies: 3, minCopies: 2, isFull: false, storedBytes: null };
    expect(findRemovalRisk({ ...createState({ hosts: FOUR }), pool }, { uuids })).toContain('how much data');
  });

  it('count a replacement only if it keeps three hosts and holds the data', () => {
    const replace = (host: string, gib: number) =>
      findRemovalRisk(createState({ storedGib: 50 }), { uuids, added: [{ host, sizeBytes: gib * GIB }] });
    expect([replace('n3', 100), replace('n4', 100)]).toEqual([null, null]);
    expect(replace('n1', 100)).toContain('2 hosts');
    expect(replace('n3', 50)).toContain('can hold only');
  });

  it('keep a host whose working monitor has no successor', () => {
    expect(findHostRemovalRisk(createState({ hosts: ['n1', 'n2'] }), 'n3')).toContain('monitor');
    expect(findHostRemovalRisk(createState({ hosts: ['n1', 'n2'], down: ['n3'] }), 'n3')).toBeNull();
    expect(findHostRemovalRisk(createState({ hosts: ['n1', 'n2', 'n4'] }), 'n3')).toBeNull();
  });
});
