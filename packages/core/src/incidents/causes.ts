/**
 * Turns each failing health check into a possible cause, and says which other checks and which VMs a cause explains.
 * `diagnose.ts` groups them.
 */

import type { Cause, NextStep } from '../api/incidents';
import type { HealthCheckCode, PublishedFacts } from '../health/catalog';
import { describeNetworkFault } from '../health/checks/networks';
import { formatList } from '../health/format-list';
import type { HealthCheck } from '../health/health-check';
import type { NodeHealth } from '../health/health-view';
import type { NetworkFault } from '../nodes/network-faults';
import { stepsOf, withSteps } from '../steps/advice';
import type { Scope } from './record';

/** A VM that should run and does not. `host` is where it failed, even if it is already starting on another host. */
export type VmOutage = {
  readonly vm: string;
  readonly host: string;
  readonly state: 'down' | 'stalled' | 'unknown';
  readonly ha: boolean;
  readonly pools: readonly string[];
};

/** What the daemon's modules report in addition to the facts of the health checks. */
export type IncidentFacts = {
  readonly outages: readonly VmOutage[];
  /** The recent failovers. `atMs` is the time at which the VM ran again. */
  readonly restarts: readonly Readonly<Record<'vm' | 'from' | 'node', string> & { atMs: number }>[];
  /** The hosts of the replicated storage, and the storage pools that use it. */
  readonly storageHosts: readonly string[];
  readonly storagePools: readonly string[];
};
export const NO_INCIDENT_FACTS: IncidentFacts = { outages: [], restarts: [], storageHosts: [], storagePools: [] };

export type Evidence = IncidentFacts & {
  /** The failing checks that are not advice. */
  readonly checks: readonly HealthCheck[];
  readonly published: Partial<PublishedFacts>;
  readonly nodes: readonly NodeHealth[];
  /** The name of the replica that has collected the evidence. */
  readonly self: string;
  readonly isLeader: boolean;
};

export type Candidate = {
  readonly scope: Scope;
  readonly cause: Cause;
  readonly check: HealthCheck;
  readonly title: string;
  readonly nextStep: NextStep;
  /** The position in `CAUSES`. A lower rank is a better diagnosis. */
  readonly rank: number;
};

/** The checks that another cause can explain. `node` includes the VMs of a host, and `storage` those in Ceph. */
const SYMPTOMS = {
  replica: [
    ...(['MEMBER_UNREACHABLE', 'TOLERANCE_ZERO', 'REPLICAS_SLOW', 'ETCD_RESTARTING'] as const),
    ...(['BACKUP_FAILING', 'FILES_UNDER_REPLICATED', 'JOBS_WITHOUT_WORKER', 'JOBS_STALLED'] as const),
  ],
  node: [
    ...([
      'HOST_DOWN',
      'NODE_NOT_READY',
      'HOST_SERVICE_FAILED',
      'HOST_OPERATION_FAILED',
      'HA_NODE_NOT_REARMED',
    ] as const),
    ...(['HOST_REPLACEMENT_UNFINISHED', 'POOL_UNUSABLE', 'POOL_NEARLY_FULL', 'IMAGE_UNAVAILABLE'] as const),
    ...(['LOAD_BALANCER_UNHEALTHY', 'NETWORK_SERVICE_FAILED', 'VM_BACKUP_FAILED', 'VM_UNMANAGED'] as const),
  ],
  network: ['NETWORK_PEER_UNREACHABLE', 'HOST_NETWORK_DEGRADED'],
  storage: [
    ...(['STORAGE_NOT_RESPONDING', 'STORAGE_DATA_UNAVAILABLE', 'STORAGE_DEGRADED', 'STORAGE_MONITOR_DOWN'] as const),
    ...(['STORAGE_DISK_DOWN', 'STORAGE_DISK_SLOW', 'STORAGE_BYPASSED', 'STORAGE_CEPH_WARNING'] as const),
  ],
  pool: ['HOST_NFS_NOT_MOUNTED'],
  backup: [
    ...(['BACKUP_OFF_SITE_FAILING', 'BACKUP_LOCK_FAILING', 'BACKUP_STALE'] as const),
    ...(['SITE_BACKUP_INCOMPLETE', 'VM_BACKUP_FAILED', 'VM_BACKUP_OVERDUE', 'VM_BACKUP_MAINTENANCE_FAILING'] as const),
  ],
} as const satisfies Record<string, readonly HealthCheckCode[]>;
/** `all` explains everything, and `vms` every VM. */
type Area = keyof typeof SYMPTOMS | 'all' | 'vms';

export const QUORUM_KEY = 'cluster/NO_QUORUM';
export const STORAGE_KEY = 'pool/replicated storage';

export const intersects = (a: readonly string[], b: readonly string[]): boolean => a.some((item) => b.includes(item));

/** Returns the hosts that a check is about, or none if it is about the whole cluster. */
const listHosts = ({ code, subject }: HealthCheck, { published }: Evidence): readonly string[] => {
  if (subject !== null) return [subject];
  const items: readonly object[] = published[code as keyof PublishedFacts] ?? [];
  return items.flatMap((item) =>
    Object.entries(item).flatMap(([field, value]) =>
      ['host', 'hosts', 'node', 'from', 'down'].includes(field) ? (value ?? []) : [],
    ),
  );
};

/** Returns true if the cause with this scope explains the candidate. */
export const explains = (scope: Scope, { check, scope: own }: Candidate, evidence: Evidence): boolean => {
  if (scope.key === own.key || scope.areas.includes('all')) return true;
  const isStoragePool = check.code === 'POOL_UNUSABLE' && own.pools.every((it) => evidence.storagePools.includes(it));
  // A fault of one storage host can block the pool on every node.
  if (isStoragePool && scope.areas.includes('storage')) return true;
  const isSymptom = Object.entries<readonly string[]>(SYMPTOMS).some(
    ([area, codes]) => scope.areas.includes(area) && codes.includes(check.code),
  );
  const hosts = own.hosts.length > 0 ? own.hosts : listHosts(check, evidence);
  return isSymptom && (scope.hosts.length === 0 || hosts.length === 0 || intersects(scope.hosts, hosts));
};

type Details = Partial<Pick<Candidate, 'title' | 'nextStep'>> & {
  readonly cause: Cause;
  readonly key?: string;
  readonly areas?: readonly Area[];
  readonly hosts?: readonly string[];
  readonly pools?: readonly string[];
};
type Describe = (check: HealthCheck, evidence: Evidence) => readonly Details[];

const wholeHost = (host: string, { storageHosts }: Evidence): Pick<Details, 'areas' | 'hosts'> => ({
  hosts: [host],
  areas: ['replica', 'node', 'network', ...(storageHosts.includes(host) ? (['storage'] as const) : [])],
});

const describeHost: Describe = ({ subject, remedy }, evidence) => {
  const name = subject ?? '';
  const nextStep = { text: remedy, action: 'show-host', target: name } as const;
  return [{ cause: { kind: 'host', name }, nextStep, ...wholeHost(name, evidence) }];
};

/** Only the lease of a node shows that a host is down. Otherwise, a follower may have lost only its own link to it. */
const describeDeadHost: Describe = (check, evidence) => {
  const { subject: target } = check;
  if (!evidence.isLeader && !evidence.nodes.some(({ name }) => name === target)) return describeMember(check, evidence);
  const text = `Check the power and the network of ${target}. If the host cannot be repaired, replace it.`;
  const nextStep = { text, action: 'replace-host', target } as const;
  return describeHost(check, evidence).map((host) => ({ ...host, title: `Host ${target} is down.`, nextStep }));
};

const describeMember: Describe = (check, evidence) => {
  const isRemote = check.code === 'HOST_DOWN' || (!evidence.isLeader && check.subject !== evidence.self);
  const title = isRemote ? `${evidence.self} cannot reach the host ${check.subject}.` : check.title;
  return describeHost(check, evidence).map((host) => ({ ...host, title }));
};

/** The disk of the backups, and a disk that still has space, do not stop the host. */
const describeSystemDisk: Describe = ({ severity, subject, remedy }, evidence) => {
  const host = subject ?? '';
  const nextStep = { text: remedy, action: 'show-host-disks', target: host } as const;
  const scope = severity === 'critical' ? wholeHost(host, evidence) : {};
  return [{ cause: { kind: 'disk', name: `disk of ${host}` }, nextStep, ...scope }];
};

/** If the links of several hosts have the same fault, the cause is their switch. */
const describeLinks: Describe = ({ remedy }, { published, storageHosts }) => {
  const faults = published.NETWORK_LINK_FAILED ?? [];
  const getKind = ({ hosts, fault, networks }: NetworkFault) => (hosts.length === 1 ? `${fault} ${networks}` : null);
  return faults.map((fault): Details => {
    const kind = getKind(fault);
    const hosts = kind === null ? fault.hosts : faults.flatMap((other) => (getKind(other) === kind ? other.hosts : []));
    const areas: Area[] = [];
    if (fault.networks.includes('management')) areas.push('replica', 'network');
    if (fault.networks.includes('management') && kind !== null) areas.push('node');
    if (fault.networks.includes('storage') && intersects(hosts, storageHosts)) areas.push('storage');
    return {
      cause: { kind: 'link', name: hosts.length === 2 ? hosts.join(' and ') : formatList(hosts) },
      title: `${describeNetworkFault(fault, kind === null ? undefined : hosts)}.`,
      nextStep: { text: remedy, action: 'show-host-network', target: hosts[0] ?? null },
      areas,
      hosts,
    };
  });
};

type StorageDisk = { readonly host: string; readonly osd: number; readonly disk: string };
const describeStorageDisk = ({ host, osd, disk }: StorageDisk, state: string): Details => ({
  cause: { kind: 'disk', name: `${disk} on ${host}` },
  key: `disk/osd.${osd}`,
  title: `Disk ${disk} on ${host} is ${state}.`,
  nextStep: {
    text: `Check the disk, its cable and its controller, and replace the disk (OSD ${osd}) if it is faulty.`,
    action: 'replace-disk',
    target: `${osd}`,
  },
  areas: ['storage'],
  hosts: [host],
});

const describeStorage: Describe = ({ remedy }) => [
  {
    cause: { kind: 'pool', name: 'replicated storage' },
    nextStep: { text: remedy, action: 'show-storage', target: null },
    areas: ['storage'],
  },
];

const describePools: Describe = ({ code, severity, remedy }, { published }) => {
  const entries = published[code === 'POOL_UNUSABLE' ? code : 'POOL_NEARLY_FULL'] ?? [];
  const pools = [...new Set(entries.map(({ pool }) => pool))];
  const nextStep = { text: remedy, action: 'show-pool', target: pools[0] ?? null } as const;
  const cause = { kind: 'pool', name: formatList(pools) } as const;
  return [{ cause, key: `pool/${code}`, nextStep, ...(severity === 'critical' && { areas: ['pool'], pools }) }];
};

const describeDestination: Describe = ({ remedy }) => [
  {
    cause: { kind: 'destination', name: 'object store' },
    nextStep: { text: remedy, action: 'show-cluster-backups', target: null },
    areas: ['backup'],
  },
];

const describeCluster: Describe = ({ code }) => [
  { cause: { kind: 'cluster', name: 'cluster' }, key: `cluster/${code}`, areas: ['all'] },
];

/** These checks show a cause directly. */
const DIRECT_CAUSES = {
  NO_QUORUM: describeCluster,
  HOST_CLUSTER_SHUTDOWN: describeCluster,
  STORAGE_LOST: describeStorage,
  STORAGE_FULL: describeStorage,
  DISK_UNHEALTHY: describeSystemDisk,
  NETWORK_LINK_FAILED: describeLinks,
  HOST_DOWN: describeDeadHost,
  STORAGE_DISK_SLOW: (_, { published }) =>
    (published.STORAGE_DISK_SLOW ?? []).map((disk) => describeStorageDisk(disk, 'very slow')),
} satisfies Partial<Record<HealthCheckCode, Describe>>;

/** The checks that can name a cause, the best diagnosis first. Every other check is a cause that explains nothing. */
const CAUSES: Partial<Record<HealthCheckCode, Describe>> = {
  ...DIRECT_CAUSES,
  MEMBER_CORRUPT: describeHost,
  REJOIN_WAITING: describeHost,
  ETCD_RESTARTING: describeHost,
  MEMBER_UNREACHABLE: describeMember,
  NODE_NOT_READY: describeHost,
  STORAGE_BYPASSED: (check, evidence) =>
    (evidence.published.STORAGE_BYPASSED ?? []).flatMap(({ disk, hosts }) =>
      disk === null
        ? describeStorage(check, evidence).map((storage) => ({ ...storage, key: 'pool/bypass', hosts }))
        : describeStorageDisk(disk, 'out of service because it was very slow'),
    ),
  STORAGE_DISK_DOWN: (_, { published }) =>
    (published.STORAGE_DISK_DOWN ?? []).map((disk) => describeStorageDisk(disk, 'down')),
  STORAGE_DATA_UNAVAILABLE: describeStorage,
  STORAGE_NOT_RESPONDING: describeStorage,
  STORAGE_MONITOR_DOWN: describeStorage,
  STORAGE_DEGRADED: describeStorage,
  STORAGE_CEPH_WARNING: describeStorage,
  POOL_UNUSABLE: describePools,
  POOL_NEARLY_FULL: describePools,
  BACKUP_OFF_SITE_FAILING: describeDestination,
};
const RANKED_CODES = Object.keys(CAUSES);

/** Returns true if the check shows a cause, and is not merely what remains of an earlier one. */
export const isDirect = ({ check }: Candidate): boolean => Object.hasOwn(DIRECT_CAUSES, check.code);

/** Completes a candidate. By default, the check is its own cause. */
export const toCandidate = (check: HealthCheck, details?: Details): Candidate => {
  const { code, subject, remedy } = check;
  const {
    cause,
    key,
    areas = [],
    hosts = [],
    pools = [],
    title = check.title,
    nextStep,
  } = details ?? {
    cause: { kind: 'cluster', name: subject ?? 'cluster' },
    key: `check/${code}/${subject ?? ''}`,
  };
  const rank = RANKED_CODES.indexOf(code);
  const next: NextStep = nextStep ?? {
    text: remedy,
    ...(code.startsWith('VM_BACKUP')
      ? { action: 'show-vm-backups', target: null }
      : { action: 'show-help', target: code }),
  };
  return {
    scope: { key: key ?? `${cause.kind}/${cause.name}`, areas: [...areas], hosts: [...hosts], pools: [...pools] },
    cause,
    check,
    title,
    nextStep: { ...next, ...stepsOf(withSteps(next.text, check.steps)) },
    rank: rank < 0 ? RANKED_CODES.length : rank,
  };
};

/** Returns the possible causes, the best diagnosis first. */
export const listCandidates = (evidence: Evidence): Candidate[] =>
  evidence.checks
    .flatMap((check) => CAUSES[check.code]?.(check, evidence).map((it) => toCandidate(check, it)) ?? toCandidate(check))
    .sort((a, b) => a.rank - b.rank);
