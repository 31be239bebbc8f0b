/** The parts of a cluster that can fail, and what runs on what. A health check names its part with `about`. */

import type { Cause, NextStep } from './cause';

/** A kind and its names, joined by slashes, such as `host/n1`. The name `*` stands for all parts of the kind. */
export type Part = string;

/** The hosts of the replicated storage, and the storage pools that use it. */
export type Topology = { readonly storageHosts: readonly string[]; readonly storagePools: readonly string[] };

/** What a failing check, or one item of its list, is about. */
export type Placement = {
  /** The part that has the problem. Two checks about the same part describe the same problem. */
  readonly part: Part;
  /** Other parts whose failure can cause the problem, apart from those on which `part` always runs. */
  readonly needs?: readonly Part[];
  /** True if the check observes the fault itself, and not merely that the part does not work. */
  readonly isDirect?: boolean;
  /** True if the title also belongs in the effect of another cause. */
  readonly isEffect?: boolean;
  /** How long the problem must last before it can be called a cause. The default is three seconds. */
  readonly graceMs?: number;
  /** These replace the title of the check, and the cause and the next step of the part's kind. */
  readonly title?: string;
  readonly cause?: Cause;
  readonly nextStep?: Partial<Omit<NextStep, 'steps'>>;
};

/** A Ceph daemon that has crashed, has frozen or is restarted on request is back within this time, and a load peak is over. */
export const PASSING_MS = 60_000;
export const OBJECT_STORE: Part = 'destination/object store';
export const QUORUM_KEY = 'cluster/NO_QUORUM';

/** `key` identifies the cause among the incidents, and `hosts` are those whose hardware or services have failed. */
type Identity = Pick<NextStep, 'action' | 'target'> & {
  readonly cause: Cause;
  readonly key?: string;
  readonly hosts?: readonly string[];
};
type Kind = {
  /** The parts that fail, or can fail, with this one. */
  readonly affects?: (names: readonly string[], topology: Topology) => readonly Part[];
  /** Absent if a failure of the part is only a symptom. It is then its own cause, unless another one explains it. */
  readonly identify?: (names: readonly [string, ...string[]]) => Identity;
  /** The longest time between the failure and the first failing check. The default is ten seconds. */
  readonly detectionMs?: number;
};

const onHost = (host: string | undefined, ...kinds: string[]): Part[] => kinds.map((kind) => `${kind}/${host}`);

const wholeCluster = (code: string): Kind => ({
  affects: () => ['quorum', 'host/*', 'port/*', 'link/*', 'vm/*', 'stall/*'],
  identify: () => ({
    cause: { kind: 'cluster', name: 'cluster' },
    key: `cluster/${code}`,
    action: 'show-help',
    target: code,
  }),
  detectionMs: 15_000,
});

const ofHost: Kind['identify'] = ([name]) => ({
  cause: { kind: 'host', name },
  hosts: [name],
  action: 'show-host',
  target: name,
});

const ofSystemDisk: Kind['identify'] = ([host]) => ({
  cause: { kind: 'disk', name: `disk of ${host}` },
  action: 'show-host-disks',
  target: host,
});

/** The first name lists the networks, and the others are the hosts. `affectsHost` applies to the management network. */
const network = (affectsHost: string): Kind => ({
  affects: ([networks = '', ...hosts]) =>
    hosts.flatMap((host) => [
      ...onHost(host, 'network'),
      ...(networks.includes('management') ? onHost(host, affectsHost) : []),
      ...(networks.includes('storage') ? onHost(host, 'ceph') : []),
    ]),
  identify: ([, ...hosts]) => ({
    cause: { kind: 'link', name: hosts.join(' and ') },
    hosts,
    action: 'show-host-network',
    target: hosts[0] ?? null,
  }),
  detectionMs: 60_000,
});

const storage = (key: string, affects?: Kind['affects']): Kind => ({
  ...(affects && { affects }),
  identify: () => ({ cause: { kind: 'pool', name: 'replicated storage' }, key, action: 'show-storage', target: null }),
  detectionMs: 60_000,
});
const STORAGE_KEY = 'pool/replicated storage';
const toPools: Kind['affects'] = (_, { storagePools }) => storagePools.map((pool) => `pool/${pool}`);

const pool = (keyPrefix: string): Kind => ({
  identify: ([name]) => ({
    cause: { kind: 'pool', name },
    key: `${keyPrefix}/${name}`,
    action: 'show-pool',
    target: name,
  }),
  detectionMs: 90_000,
});

const ofVm: Kind['identify'] = (names) => {
  const name = names.join('/');
  return { cause: { kind: 'vm', name }, action: 'show-vm', target: name };
};

/**
 * The kinds of parts, the best diagnosis first. A redundant service does not fail with one of its members, so the
 * members affect only `voters` and `storage-members`. `quorum` and `storage` need a check of their own.
 */
const KINDS = {
  quorum: wholeCluster('NO_QUORUM'),
  shutdown: wholeCluster('HOST_CLUSTER_SHUTDOWN'),
  'storage-lost': storage('pool/lost storage', () => ['storage']),
  'storage-full': storage('pool/storage space', () => ['storage', 'storage-members']),
  'system-disk': {
    affects: ([host]) => onHost(host, 'host', 'disk-space'),
    identify: (names) => ({ ...ofSystemDisk(names), hosts: [names[0]] }),
    detectionMs: 60_000,
  },
  /** The own link of a host. */
  port: network('host'),
  /** The link between two hosts. */
  link: network('replica'),
  host: {
    affects: ([host]) => onHost(host, 'replica', 'node', 'ceph', 'network'),
    identify: ofHost,
    detectionMs: 20_000,
  },
  /** A frozen process of a host, which was restarted. */
  process: { affects: ([host]) => onHost(host, 'replica', 'node'), identify: ofHost, detectionMs: 30_000 },
  replica: { affects: () => ['voters'], identify: ofHost },
  /** The agent and the other services of a host that runs VMs. */
  node: { identify: ofHost },
  /** The names are the host, the OSD's number and the disk. */
  osd: {
    affects: ([host]) => onHost(host, 'disks'),
    identify: ([host, osd = '', ...disk]) => ({
      cause: { kind: 'disk', name: `${disk.join('/')} on ${host}` },
      key: `disk/osd.${osd}`,
      hosts: [host],
      action: 'replace-disk',
      target: osd,
    }),
    detectionMs: 60_000,
  },
  bypass: storage('pool/bypass', (hosts) => hosts.flatMap((host) => onHost(host, 'disks'))),
  storage: storage(STORAGE_KEY, (names, topology) => ['storage-members', ...toPools(names, topology)]),
  monitors: storage(STORAGE_KEY, () => ['storage-members']),
  copies: storage(STORAGE_KEY),
  manager: storage(STORAGE_KEY),
  'disk-space': { identify: ofSystemDisk, detectionMs: 60_000 },
  /** The names of a pool's parts are the pool and, unless all hosts are affected, the host. */
  'pool-full': { ...pool('pool-space'), affects: (names) => [['pool', ...names].join('/')] },
  pool: pool('pool'),
  'storage-space': storage('pool/storage space'),
  'pool-space': pool('pool-space'),
  destination: {
    identify: ([name]) => ({ cause: { kind: 'destination', name }, action: 'show-cluster-backups', target: null }),
    detectionMs: 60_000,
  },
  /** A VM that is down. */
  vm: { identify: ofVm },
  /** A VM that waits for its disks, or does not respond. */
  stall: { identify: ofVm },
  /** The Ceph daemons and the Ceph clients of a host. */
  ceph: { affects: ([host]) => onHost(host, 'disks') },
  /** The disks that a host has in replicated storage. */
  disks: {
    affects: ([host = ''], { storageHosts }) =>
      host === '*' || storageHosts.includes(host) ? ['storage-members'] : [],
  },
  /** The interfaces and the tunnels of a host. */
  network: {},
  voters: {},
  'storage-members': {},
  /** Anything on which nothing else runs. The first name says what it is. */
  other: {},
} as const satisfies Record<string, Kind>;
type KindName = keyof typeof KINDS;
const KIND_NAMES: readonly string[] = Object.keys(KINDS);

export const toPart = (kind: KindName, ...names: readonly (string | number | null | undefined)[]): Part =>
  [kind, ...names.filter((name) => name != null)].join('/');

/** Places a problem on which nothing else runs. `topic` and `name` identify it. */
export const toSymptom = (topic: string, name: string | null | undefined, ...needs: readonly Part[]): Placement => ({
  part: toPart('other', topic, name),
  needs,
});

/** A stored part can have a kind that this version lacks. */
const parse = (part: Part): { name: string; kind: Kind; names: string[] } => {
  const [name = '', ...names] = part.split('/');
  return { name, kind: Object.hasOwn(KINDS, name) ? KINDS[name as KindName] : {}, names };
};

export const hasKind = (part: Part, ...kinds: readonly KindName[]): boolean =>
  kinds.some((kind) => part === kind || part.startsWith(`${kind}/`));

/** `rank` is lower for a better diagnosis. `identity` is undefined for a part whose failure is only a symptom. */
export const describePart = (part: Part) => {
  const { name, kind, names } = parse(part);
  const [first = '', ...rest] = names;
  return {
    rank: KIND_NAMES.indexOf(name),
    identity: kind.identify?.([first, ...rest]),
    detectionMs: kind.detectionMs ?? 10_000,
    isInfrastructure: kind.affects !== undefined || name === 'node' || name === 'pool',
  };
};

/** Returns a test of whether a part is one of `failed`, or runs on one of them. */
export const findAffected = (failed: Iterable<Part>, topology: Topology): ((part: Part) => boolean) => {
  const affected = new Set(failed);
  for (const part of affected) {
    const { kind, names } = parse(part);
    for (const other of kind.affects?.(names, topology) ?? []) affected.add(other);
  }
  return (part) => affected.has(part) || affected.has(`${part.split('/', 1)[0]}/*`);
};
