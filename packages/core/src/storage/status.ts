/** Translates Ceph's state into the status of replicated storage, and into the facts of its health checks. */

import type { ReplicatedStorageFacts } from '../health/checks/replicated-storage';
import { evaluatePublished } from '../health/evaluate';
import { advice, step, stepsOf } from '../steps/advice';
import { pluralize } from '../text/format';
import { compareNatural } from '../text/natural-order';
import { describeBypass, findSlowDisk, isBypassed } from './bypass';
import { computeCapacity, sumByHost } from './capacity';
import { type CephState, COPIES, DEFAULT_RATIOS, MONITOR_COUNT, type Osd } from './ceph';
import { findInsecureKeys, KEY_TYPE_CHECKS } from './key-types';
import { listRunningHosts } from './reconcile';
import { describeRelease } from './release';
import { findHostRemovalRisk, findRemovalRisk } from './removal';
import type { StorageDisk, StorageStatus } from './schemas';

export type CephView = {
  /** Null if Ceph does not respond. */
  readonly state: CephState | null;
  /** The hosts of the cluster. If Ceph does not respond, the status lists exactly these. */
  readonly hosts: readonly { readonly name: string; readonly isOnline: boolean }[];
  /** The version whose notice an administrator has acknowledged. */
  readonly acknowledged: string | null;
  /** Unix milliseconds. */
  readonly nowMs: number;
};

export const NO_STORAGE_PROBLEMS: ReplicatedStorageFacts = {
  STORAGE_NOT_RESPONDING: [],
  STORAGE_DATA_UNAVAILABLE: [],
  STORAGE_DEGRADED: [],
  STORAGE_MONITOR_DOWN: [],
  STORAGE_DISK_DOWN: [],
  STORAGE_DISK_SLOW: [],
  STORAGE_BYPASSED: [],
  STORAGE_NEARLY_FULL: [],
  STORAGE_FULL: [],
  STORAGE_DETACHED: [],
  STORAGE_LOST: [],
  STORAGE_RELEASE_UNSUPPORTED: [],
  STORAGE_KEYS_INSECURE: [],
  STORAGE_CEPH_WARNING: [],
};

/** Quorate warns from this used share of a disk, so that there is time to buy disks. */
const EARLY_WARNING_RATIO = 0.75;
const MIN_COPIES = 2;
const MIN_REPORTERS = 2;
/** Stands for the host and the disk of an OSD that Quorate has not created. */
const UNKNOWN = 'unknown';

/** Ceph's checks that are not shown. Quorate uses no manager module, and Debian 13 cannot load any. */
const HARMLESS_CHECKS = ['MGR_MODULE_DEPENDENCY', 'MGR_MODULE_ERROR', 'RECENT_MGR_MODULE_CRASH', 'TELEMETRY_CHANGED'];
const FULL_CHECKS = ['OSD_FULL', 'POOL_FULL'];
const NEARLY_FULL_CHECKS = ['OSD_NEARFULL', 'POOL_NEARFULL', 'OSD_BACKFILLFULL', 'POOL_BACKFILLFULL'];
/** Quorate's own checks and the progress of the recovery report the same conditions. */
const COVERED_CHECKS = [
  ...['OSD_SLOW_PING_TIME_BACK', 'OSD_SLOW_PING_TIME_FRONT'],
  ...['MON_DOWN', 'MGR_DOWN', 'OSD_DOWN', 'OSD_HOST_DOWN', 'OSD_ROOT_DOWN', 'TOO_FEW_OSDS'],
  ...['PG_AVAILABILITY', 'PG_DEGRADED', 'OBJECT_MISPLACED', ...FULL_CHECKS, ...NEARLY_FULL_CHECKS],
  ...KEY_TYPE_CHECKS,
];

const STALE: StorageStatus['problems'][number] = {
  severity: 'warning',
  message: 'Ceph has not responded in time, so the other values are up to 90 seconds old.',
  remedy: 'Wait a moment. If this persists, check the storage hosts and the network between them.',
};

/** Returns the failing checks as the status lists them. */
export const describeProblems = (facts: ReplicatedStorageFacts): StorageStatus['problems'] =>
  evaluatePublished(facts).map(({ severity, title, impact, evidence, remedy, steps }) => ({
    severity,
    message: `${title.slice(0, -1)}: ${evidence}. ${impact}`,
    remedy,
    ...(steps && { steps }),
  }));

/** Describes a Ceph cluster that exists. The health is never `healthy` unless Ceph has current data to show it. */
export const describeCeph = (
  reported: CephView,
): Pick<
  StorageStatus,
  'health' | 'problems' | 'capacity' | 'recovery' | 'hosts' | 'release' | 'needsKeyRotation' | 'isFull'
> => {
  const view = withUnreportedFailures(reported);
  const { state } = view;
  const facts = findStorageProblems(view);
  const problems = describeProblems(facts);
  return {
    health: state === null ? 'unknown' : rateHealth(state, facts),
    problems: problems.toSorted((a, b) => Number(b.severity === 'critical') - Number(a.severity === 'critical')),
    capacity: state && describeCapacity(state),
    recovery: state && describeRecovery(state),
    hosts: describeHosts(view).map((host) => withRemovalRisks(host, reported.state)),
    release: findRelease(view),
    needsKeyRotation: facts.STORAGE_KEYS_INSECURE.some(({ owners }) => owners === 'daemons'),
    isFull: facts.STORAGE_FULL.length > 0,
  };
};

/** Marks a status that comes from an earlier read. Ceph may have failed since then, so the status claims no health. */
export const markStale = (status: StorageStatus): StorageStatus => {
  if (status.health === null) return { ...status, isStale: true };
  const health = status.health === 'unavailable' ? status.health : 'unknown';
  return { ...status, health, problems: [STALE, ...status.problems], isStale: true };
};

/** Overrides Ceph's opinion of itself with what its clients see: stalled `vms`, and `nodes` that have lost the pool. */
export const markStalled = <Status extends Pick<StorageStatus, 'health' | 'problems'>>(
  status: Status,
  { vms, nodes }: Readonly<Record<'vms' | 'nodes', readonly string[]>>,
): Status => {
  // If Ceph does not respond at all, it is no news that the nodes cannot reach it.
  if (status.health === 'unavailable' || vms.length + (status.health === 'unknown' ? 0 : nodes.length) === 0)
    return status;
  const sentences = [
    ...(vms.length > 0 ? [`${pluralize(vms.length, 'VM')} cannot read or write.`] : []),
    ...(nodes.length > 0 ? [`The pool is unreachable from ${nodes.join(', ')}.`] : []),
  ];
  const remedy = advice`Run ${step('show-status')} for the cause.`;
  const problem = {
    severity: 'critical',
    message: sentences.join(' '),
    remedy: String(remedy),
    ...stepsOf(remedy),
  };
  return { ...status, health: 'stalled', problems: [problem, ...status.problems] };
};

/** Returns the facts of all checks of replicated storage. The list of a check that passes is empty. */
export const findStorageProblems = (reported: CephView): ReplicatedStorageFacts => {
  const view = withUnreportedFailures(reported);
  const { state } = view;
  if (state === null) return { ...NO_STORAGE_PROBLEMS, STORAGE_NOT_RESPONDING: [{ missing: 'monitors' }] };
  const release = findRelease(view);
  const owners = findInsecureKeys(state);
  const { bypass } = state;
  const slowDisk = findSlowDisk(state);
  const isExpected = (host: string | null): boolean => host !== null && state.maintenanceHosts.includes(host);
  const downMonitors = state.monitors.filter(({ isInQuorum }) => !isInQuorum).map(({ name }) => name);
  const lacksMonitors = state.pool !== null && state.monitors.length < MONITOR_COUNT;
  return {
    ...NO_STORAGE_PROBLEMS,
    ...(state.pool === null ? {} : { ...findDataProblems(state), ...findSpaceProblems(state) }),
    STORAGE_MONITOR_DOWN:
      lacksMonitors || !downMonitors.every(isExpected)
        ? [
            {
              down: downMonitors,
              offline: downMonitors.filter((name) => !isOnline(view, name)),
              inQuorum: state.monitors.length - downMonitors.length,
            },
          ]
        : [],
    STORAGE_DISK_DOWN: listDownOsds(state)
      .filter(
        (osd) => !osd.isRemoving && !isExpected(osd.host) && (bypass?.kind === 'link' || !isBypassed(bypass, osd)),
      )
      .map((osd) => ({ ...toStorageDisk(osd), isOnline: isOnline(view, osd.host) })),
    STORAGE_DISK_SLOW: slowDisk === null ? [] : [toStorageDisk(slowDisk)],
    STORAGE_BYPASSED: listBypass(state),
    STORAGE_RELEASE_UNSUPPORTED:
      release?.notice && !release.isAcknowledged ? [{ version: release.version, notice: release.notice }] : [],
    STORAGE_KEYS_INSECURE: owners === null ? [] : [{ owners }],
    STORAGE_CEPH_WARNING: [...listForeignHosts(state, view), ...listOtherChecks(state)],
  };
};

const toStorageDisk = ({ id, host, diskId }: Osd) => ({ host: host ?? UNKNOWN, osd: id, disk: diskId ?? UNKNOWN });

const listBypass = (state: CephState): ReplicatedStorageFacts['STORAGE_BYPASSED'] => {
  const { bypass } = state;
  if (bypass === null) return [];
  const osds = state.osds.filter((osd) => isBypassed(bypass, osd));
  const disk = bypass.kind === 'disk' && osds[0] !== undefined ? toStorageDisk(osds[0]) : null;
  return [{ name: describeBypass(bypass, state), hosts: listHostsOf(osds), disk }];
};

/**
 * Ceph marks an OSD as down when OSDs on two other hosts report it, and otherwise only after 15 minutes. Without those
 * hosts, an OSD counts as down if its host is offline and has left the monitors' quorum. Source: the defaults of
 * `mon_osd_min_down_reporters` and `mon_osd_report_timeout`.
 */
const withUnreportedFailures = (view: CephView): CephView => {
  const { state } = view;
  if (state === null) return view;
  const silent = state.monitors.flatMap(({ name, isInQuorum }) => (isInQuorum || isOnline(view, name) ? [] : name));
  const osds = state.osds.map((osd) => (silent.includes(osd.host ?? UNKNOWN) ? { ...osd, isUp: false } : osd));
  return listHostsOf(osds.filter(({ isUp }) => isUp)).length < MIN_REPORTERS
    ? { ...view, state: { ...state, osds } }
    : view;
};

const isOnline = ({ hosts }: CephView, name: string | null): boolean =>
  hosts.some((host) => host.name === name && host.isOnline);
const hasCheck = ({ checks }: CephState, codes: readonly string[]): boolean =>
  checks.some(({ code }) => codes.includes(code));
const listDownOsds = ({ osds }: CephState): Osd[] => osds.filter(({ hasStarted, isUp }) => hasStarted && !isUp);
const listHostsOf = (osds: readonly Osd[]): string[] =>
  [...new Set(osds.map(({ host }) => host ?? UNKNOWN))].sort(compareNatural);

const findRelease = ({ state, acknowledged, nowMs }: CephView) =>
  describeRelease(state?.osds.flatMap(({ version }) => version ?? []) ?? [], acknowledged, nowMs);

/** The list of OSDs comes from the monitors, so it also counts while the manager's statistics are missing or late. */
const findDataProblems = (state: CephState): Partial<ReplicatedStorageFacts> => {
  const { data, osds, maintenanceHosts } = state;
  const down = listDownOsds(state);
  const hosts = listHostsOf(down);
  const upHostCount = listHostsOf(osds.filter(({ isUp }) => isUp)).length;
  // Placement groups are inactive for a moment whenever a disk is added. Ceph's check ignores that.
  const isStuck = data !== null && data.inactive > 0 && (hosts.length > 1 || hasCheck(state, ['PG_AVAILABILITY']));
  if (upHostCount < MIN_COPIES || isStuck) return { STORAGE_DATA_UNAVAILABLE: [{ hosts }] };
  const isUnknown = data === null || data.unknown > 0 || data.placementGroups === 0;
  const isDegraded =
    (data?.degraded ?? 0) > 0 || upHostCount < COPIES || down.some((osd) => osd.isIn && !osd.isRemoving);
  const isPlanned = hosts.length > 0 && hosts.every((host) => maintenanceHosts.includes(host));
  const canHeal = listHostsOf(osds.filter(({ isUp, isRemoving }) => isUp && !isRemoving)).length >= COPIES;
  return {
    STORAGE_NOT_RESPONDING: isUnknown ? [{ missing: 'manager' }] : [],
    STORAGE_DEGRADED: isDegraded ? [{ hosts, isPlanned, canHeal }] : [],
  };
};

const findSpaceProblems = (state: CephState): Partial<ReplicatedStorageFacts> => {
  const { osds, pool, ratios } = state;
  const { usedBytes, safeBytes, isReserveReleased } = describeCapacity(state);
  if (pool?.isFull || hasCheck(state, FULL_CHECKS)) return { STORAGE_FULL: [{ isReserveReleased }] };
  const fullest = Math.max(0, ...osds.map((osd) => (osd.sizeBytes > 0 ? (osd.usedBytes ?? 0) / osd.sizeBytes : 0)));
  const isUrgent = fullest >= ratios.nearFull || hasCheck(state, NEARLY_FULL_CHECKS);
  const isLow = isUrgent || fullest >= EARLY_WARNING_RATIO || (safeBytes > 0 && (usedBytes ?? 0) > safeBytes);
  const space = { usedBytes, safeBytes, fullestPercent: Math.floor(fullest * 100), isUrgent, isReserveReleased };
  return { STORAGE_NEARLY_FULL: isLow || isReserveReleased ? [space] : [] };
};

const listForeignHosts = (state: CephState, { hosts }: CephView): CephState['checks'] =>
  listRunningHosts(state)
    .filter((name) => !hosts.some((host) => host.name === name))
    .map((name) => ({
      code: 'HOST_NOT_IN_CLUSTER',
      isError: false,
      message: `${name} is not a host of the cluster, but runs Ceph and can access all data`,
    }));

const listOtherChecks = ({ bypass, checks, maintenanceHosts, osds, pool }: CephState): CephState['checks'] => {
  // Quorate sets `noout` during a maintenance, and `noup` for a bypass and in the last step of a removal.
  const hasOwnFlags = maintenanceHosts.length > 0 || bypass !== null || osds.some(({ isRemoving }) => isRemoving);
  const hidden = [...HARMLESS_CHECKS, ...COVERED_CHECKS, ...(hasOwnFlags ? ['OSD_FLAGS'] : [])];
  const others = checks.filter(({ code }) => !hidden.includes(code));
  if (pool === null || (pool.copies >= COPIES && pool.minCopies >= MIN_COPIES)) return others;
  const message = `the pool was changed to size ${pool.copies} and min_size ${pool.minCopies}, and needs 3 and 2`;
  return [{ code: 'POOL_SIZE', isError: true, message }, ...others];
};

const rateHealth = (state: CephState, facts: ReplicatedStorageFacts): StorageStatus['health'] => {
  const { data, monitors, pool } = state;
  if (facts.STORAGE_DATA_UNAVAILABLE.length > 0 || facts.STORAGE_FULL.length > 0) return 'unavailable';
  if (facts.STORAGE_DEGRADED.length > 0) return 'degraded';
  if (pool === null || data === null || facts.STORAGE_NOT_RESPONDING.length > 0) return 'unknown';
  const lacksMonitor = monitors.filter(({ isInQuorum }) => isInQuorum).length < MONITOR_COUNT;
  if (lacksMonitor || facts.STORAGE_CEPH_WARNING.some(({ isError }) => isError)) return 'degraded';
  return data.clean < data.placementGroups ? 'rebalancing' : 'healthy';
};

export const describeCapacity = ({ osds, pool, ratios }: CephState): NonNullable<StorageStatus['capacity']> => {
  const disks = osds
    .filter(({ hasStarted, isIn, isRemoving, sizeBytes }) => hasStarted && isIn && !isRemoving && sizeBytes > 0)
    .map(({ host, sizeBytes }) => ({ host: host ?? UNKNOWN, sizeBytes }));
  // While the third host is missing, the other two still accept writes until the smaller one is full.
  const sizes = [...sumByHost(disks).values()];
  const missing = pool !== null && sizes.length === MIN_COPIES ? [{ host: '', sizeBytes: Math.min(...sizes) }] : [];
  return {
    ...computeCapacity([...disks, ...missing], ratios),
    usedBytes: pool?.storedBytes ?? null,
    // Ceph stores the ratios with single precision.
    isReserveReleased: ratios.full > DEFAULT_RATIOS.full + 0.001,
  };
};

const describeRecovery = ({ data }: CephState): StorageStatus['recovery'] => {
  if (data === null || data.recovering === 0 || data.objectCopies === 0) return null;
  const { objectCopies, pendingCopies, recoveredPerSecond } = data;
  return {
    percent: Math.max(0, Math.floor((100 * (objectCopies - pendingCopies)) / objectCopies)),
    remainingSeconds: recoveredPerSecond > 0 ? Math.ceil(pendingCopies / recoveredPerSecond) : null,
  };
};

const describeDisk = (osd: Osd): StorageDisk => {
  const { id, diskId, hasStarted, isUp, isRemoving, sizeBytes, usedBytes, latencyMs } = osd;
  const unlessStarted = hasStarted ? 'down' : 'incomplete';
  const unlessRemoving = isUp ? 'up' : unlessStarted;
  return {
    osd: id,
    id: diskId ?? UNKNOWN,
    state: isRemoving ? 'removing' : unlessRemoving,
    sizeBytes,
    usedBytes,
    latencyMs,
  };
};

/** `state` is what Ceph has reported, because the request for a removal is checked against that. */
const withRemovalRisks = (host: StorageStatus['hosts'][number], state: CephState | null) => {
  if (state === null) return host;
  const disks = host.disks.map((disk) => {
    const uuids = state.osds.flatMap(({ id, uuid }) => (id === disk.osd ? uuid : []));
    return { ...disk, removalRisk: findRemovalRisk(state, { uuids }) ?? undefined };
  });
  return { ...host, disks, removalRisk: findHostRemovalRisk(state, host.name) ?? undefined };
};

const describeHosts = (view: CephView): StorageStatus['hosts'] => {
  const { state, hosts } = view;
  if (state === null)
    return hosts.map((host) => ({ name: host.name, isOnline: host.isOnline, monitor: null, disks: [] }));
  const names = new Set([...listHostsOf(state.osds), ...state.monitors.map(({ name }) => name)]);
  return [...names].sort(compareNatural).map((name) => {
    const monitor = state.monitors.find((candidate) => candidate.name === name);
    const monitorState = monitor?.isInQuorum ? 'up' : 'down';
    return {
      name,
      isOnline: isOnline(view, name),
      monitor: monitor === undefined ? null : monitorState,
      disks: state.osds.filter(({ host }) => (host ?? UNKNOWN) === name).map(describeDisk),
    };
  });
};
