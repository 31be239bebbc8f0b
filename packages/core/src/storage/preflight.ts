/** Decides whether hosts and disks are suitable for replicated storage, before anything is erased. */

import { withoutPrefixLength } from '../hosts/network/config';
import { type Check, type CheckResult, failed, passed, warning } from '../plans/check';
import { advice, step } from '../steps/advice';
import { formatBytes, formatElapsed, pluralize } from '../text/format';
import { cidrContains } from '../text/ip-ranges';
import { GIB } from '../units';
import { computeCapacity, type HostDisk, sumByHost } from './capacity';
import { type CephPreflight, type CephState, COPIES, DEFAULT_RATIOS } from './ceph';
import { getReservedMemory } from './memory';
import { getMajorVersion } from './release';
import type { CandidateDisk } from './schemas';

export type PreflightHost = {
  readonly name: string;
  /** The response to `preflightCeph`, or the reason why there is none, such as "the host is offline". */
  readonly preflight: CephPreflight | string;
  /** `preflight.nowMs` minus the replica's clock when the response arrived. */
  readonly clockOffsetMs: number;
  /** The addresses at which the cluster reaches the host, without prefix lengths. The first usable one is chosen. */
  readonly clusterAddresses: readonly string[];
  /** The addresses that the host got from DHCP, with their prefix lengths. */
  readonly dynamicAddresses?: readonly string[] | undefined;
  /** The memory of the host's VMs, if it is known. */
  readonly allocatedMemoryBytes?: number | undefined;
};

export type PreflightView = {
  /** The selected disks that are available. */
  readonly disks: readonly Pick<CandidateDisk, 'host' | 'id' | 'sizeBytes' | 'isRotational' | 'contents'>[];
  /** The other selected disks. `reason` follows the disk's name, as in "is mounted at /srv". */
  readonly unavailableDisks?: readonly Readonly<Record<'host' | 'id' | 'reason', string>>[] | undefined;
  /** The hosts of the selected disks. */
  readonly hosts: readonly PreflightHost[];
  /** The cluster that gets the disks, or null for a new one. Its lists are empty if its set-up has only just started. */
  readonly existing: Pick<CephState, 'fsid' | 'monitors' | 'osds'> | null;
  readonly network: string | null;
  /** All nodes, with their addresses. An address can have a prefix length. */
  readonly nodes: readonly { readonly name: string; readonly addresses?: readonly string[] | undefined }[];
};

type CheckId = 'hosts' | 'disks' | 'memory' | 'clock' | 'network' | 'latency' | 'packages';
type RespondingHost = PreflightHost & { readonly preflight: CephPreflight };

const OLDEST_MAJOR_VERSION = 16;
/** What a host needs for its system and for Quorate. */
const SYSTEM_MEMORY_BYTES = GIB;
/** Ceph warns at 50 ms, but the measurement includes the delay of the response. */
const CLOCK_OFFSET_MS = { warning: 500, failed: 10_000 };
/** etcd's hardware guidance for the 99th percentile. The monitor usually shares its disk with etcd. */
const MAX_SYNC_LATENCY_MS = 10;
const MONITOR_SPACE_BYTES = { warning: 10 * GIB, failed: GIB };
const LINK_SPEED_MBPS = { warning: 10_000, failed: 1_000 };
const SMALL_DISK_BYTES = 10 * GIB;
/** Unequal hosts cause a warning if less than this share of the disks can be used. */
const MIN_USABLE_SHARE = 0.8;

/** Runs all checks. `addresses` has the address for Ceph of each host, unless a check of that host has failed. */
export const evaluatePreflight = (view: PreflightView): { checks: Check[]; addresses: Map<string, string> } => {
  const checks: Check[] = [];
  const addresses = new Map<string, string>();
  const add = (id: CheckId, host: string | null, results: readonly CheckResult[]): void => {
    checks.push(...results.map((result) => ({ id, ...(host !== null && { host }), ...result })));
  };
  add('hosts', null, [checkHostCount(view)]);
  for (const { host, id, reason } of view.unavailableDisks ?? [])
    add('disks', host, [failed(`Disk ${id} of ${host} ${reason}.`)]);
  for (const disk of view.disks) add('disks', disk.host, checkDisk(disk));
  add('disks', null, checkBalance(view));
  for (const { preflight, ...rest } of view.hosts) {
    const { name } = rest;
    if (typeof preflight === 'string') {
      add('hosts', name, [failed(`Quorate cannot check ${name}: ${preflight}.`)]);
      continue;
    }
    const host = { ...rest, preflight };
    add('hosts', name, checkMembership(host, view));
    add('memory', name, [checkMemory(host, view)]);
    add('clock', name, [checkClock(host)]);
    add('latency', name, [checkLatency(host)]);
    add('disks', name, checkMonitorSpace(host));
    add('packages', name, [checkPackages(host)]);
    const link = chooseAddress(host, view.network);
    add('network', name, [checkLink(name, link, view.network)]);
    if (link === undefined) continue;
    add('network', name, checkFixedAddress(host, link));
    addresses.set(name, link.address);
  }
  add('network', null, [...checkUniqueAddresses(addresses, view), ...checkClients(view)]);
  add('packages', null, checkVersions(view));
  return { checks, addresses };
};

/** Lists the disks that the pool has afterward. A disk whose set-up is resumed is counted once. */
const listAllDisks = ({ disks, existing }: PreflightView): HostDisk[] => [
  ...disks,
  ...(existing?.osds ?? []).flatMap(({ host, diskId, sizeBytes, hasStarted, isRemoving }) =>
    host === null || !hasStarted || isRemoving || disks.some((disk) => disk.host === host && disk.id === diskId)
      ? []
      : [{ host, sizeBytes }],
  ),
];

const checkHostCount = (view: PreflightView): CheckResult => {
  const count = sumByHost(listAllDisks(view)).size;
  if (count >= COPIES) return passed(`${count} hosts store the data, with three copies on different hosts.`);
  // A cluster that has lost hosts must be able to get them back one at a time.
  if (new Set(view.existing?.osds.filter(({ hasStarted }) => hasStarted).map(({ host }) => host)).size >= COPIES)
    return warning(`Only ${pluralize(count, 'host')} will have disks. Three copies require disks on three hosts.`);
  if (view.nodes.length >= COPIES)
    return failed(`Select a disk on each of at least three hosts. The selection covers ${pluralize(count, 'host')}.`);
  return failed(
    `Replicated storage requires three hosts that run VMs, and the cluster has ${view.nodes.length}. Two hosts and a witness are not enough. Add hosts, or use an NFS server or an external Ceph cluster for VM failover. Without failover, a mirror protects against a failed disk, and VM backups protect against a failed host.`,
  );
};

const checkDisk = ({ host, id, sizeBytes, isRotational, contents }: PreflightView['disks'][number]): CheckResult[] => {
  const name = `Disk ${id} of ${host}`;
  const problems = [
    contents.length > 0 && `${name} is not empty. Its contents will be erased: ${contents.join(', ')}.`,
    isRotational && `${name} is a hard disk. VMs will be slow, especially while Ceph restores copies. Use an SSD.`,
    sizeBytes < SMALL_DISK_BYTES && `${name} has only ${formatBytes(sizeBytes)}, and Ceph needs a part for metadata.`,
  ].filter((problem) => problem !== false);
  return problems.length > 0
    ? problems.map((problem) => warning(problem))
    : [passed(`${name} is an empty SSD of ${formatBytes(sizeBytes)}.`)];
};

const checkBalance = (view: PreflightView): CheckResult[] => {
  const disks = listAllDisks(view);
  const { usableBytes } = computeCapacity(disks);
  const idealBytes = (disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) / COPIES) * DEFAULT_RATIOS.full;
  if (usableBytes === 0 || usableBytes >= idealBytes * MIN_USABLE_SHARE) return [];
  return [
    warning(
      `The hosts have different amounts of disk space, and the smallest one fills first. The pool holds ${formatBytes(usableBytes)}, and equal hosts would hold ${formatBytes(Math.round(idealBytes))}.`,
    ),
  ];
};

const checkMembership = ({ name, preflight: { membership } }: RespondingHost, view: PreflightView): CheckResult[] =>
  membership === null || membership.fsid === view.existing?.fsid
    ? []
    : [
        failed(
          advice`${name} already belongs to the Ceph cluster ${membership.fsid}. If you have restored a cluster backup, run ${step('enable-storage', null, '--attach')}.`,
        ),
      ];

const checkMemory = (
  { name, preflight, allocatedMemoryBytes = 0 }: RespondingHost,
  view: PreflightView,
): CheckResult => {
  const { memoryBytes } = preflight;
  const reservedBytes = getReservedMemory(memoryBytes, listAllDisks(view).filter(({ host }) => host === name).length);
  const leftBytes = memoryBytes - reservedBytes - SYSTEM_MEMORY_BYTES;
  const summary = `Ceph needs ${formatBytes(reservedBytes)} of the ${formatBytes(memoryBytes)} of memory on ${name}.`;
  if (leftBytes < 0) return failed(`${summary} Too little remains for the system. Add memory, or select fewer disks.`);
  if (allocatedMemoryBytes > leftBytes)
    return warning(`${summary} Its VMs already have ${formatBytes(allocatedMemoryBytes)}. Stop or migrate some first.`);
  return reservedBytes > memoryBytes / 2 ? warning(`${summary} Little remains for VMs.`) : passed(summary);
};

const checkClock = ({ name, preflight, clockOffsetMs }: RespondingHost): CheckResult => {
  const offsetMs = Math.abs(clockOffsetMs);
  const remedy = "Ceph's monitors need synchronized clocks. Run a time service such as chrony on every host.";
  const differs = `The clock of ${name} differs from this host's by ${formatElapsed(offsetMs)}. ${remedy}`;
  if (offsetMs > CLOCK_OFFSET_MS.failed) return failed(differs);
  if (offsetMs > CLOCK_OFFSET_MS.warning) return warning(differs);
  if (preflight.isClockSynchronized) return passed(`The clock of ${name} is synchronized.`);
  return warning(`Quorate cannot confirm that a time service sets the clock of ${name}. ${remedy}`);
};

const checkLatency = ({ name, preflight: { syncLatencyMs } }: RespondingHost): CheckResult => {
  const summary = `A synchronous write to the system disk of ${name} takes up to ${formatElapsed(Math.ceil(syncLatencyMs))}.`;
  if (syncLatencyMs <= MAX_SYNC_LATENCY_MS) return passed(summary);
  return warning(
    `${summary} Ceph's monitor shares this disk with etcd, which needs ${MAX_SYNC_LATENCY_MS} ms or less. If etcd loses its quorum, VMs cannot be managed and do not fail over. Use an SSD with power-loss protection.`,
  );
};

const checkMonitorSpace = ({ name, preflight: { freeBytes } }: RespondingHost): CheckResult[] => {
  const message = `The system disk of ${name} has only ${formatBytes(freeBytes)} free. Ceph's monitor stops when this disk is nearly full.`;
  if (freeBytes < MONITOR_SPACE_BYTES.failed) return [failed(message)];
  return freeBytes < MONITOR_SPACE_BYTES.warning ? [warning(message)] : [];
};

const checkPackages = ({ name, preflight: { problem, version, isInstalled } }: RespondingHost): CheckResult => {
  if (problem !== null) return failed(`${name} cannot run Ceph: ${problem}.`);
  if (version === null)
    return warning(
      `The package lists of ${name} do not contain Ceph, so its version is unknown. Check for updates first.`,
    );
  if (getMajorVersion(version) < OLDEST_MAJOR_VERSION)
    return failed(`${name} has Ceph ${version}, and Quorate requires version ${OLDEST_MAJOR_VERSION} or later.`);
  return passed(`Ceph ${version} ${isInstalled ? 'is' : 'will be'} installed on ${name}.`);
};

const checkVersions = ({ hosts, existing }: PreflightView): CheckResult[] => {
  const all = [
    ...(existing?.osds ?? []).filter(({ isRemoving }) => !isRemoving),
    ...hosts.flatMap(({ name, preflight }) =>
      typeof preflight === 'string' ? [] : [{ host: name, version: preflight.version }],
    ),
  ].flatMap(({ host, version }) => (version === null ? [] : [{ host, version }]));
  const examples = new Map(all.map(({ host, version }) => [version, `${version} on ${host ?? 'another host'}`]));
  if (examples.size <= 1) return [];
  const summary = `The hosts have different versions of Ceph: ${[...examples.values()].join(', ')}.`;
  return new Set([...examples.keys()].map(getMajorVersion)).size > 1
    ? [failed(`${summary} Quorate does not mix or upgrade major versions. Give all hosts the same package source.`)]
    : [warning(`${summary} Update all hosts soon.`)];
};

type Link = CephPreflight['addresses'][number];

/** A member keeps its address. An address with a prefix length of 32 can be a virtual IP, so it is the last choice. */
const chooseAddress = ({ preflight, clusterAddresses }: RespondingHost, network: string | null): Link | undefined => {
  const { addresses, membership } = preflight;
  if (membership !== null) return addresses.find(({ address }) => address === membership.address);
  const usable = addresses.filter(({ address }) => network === null || cidrContains(network, address));
  const known = clusterAddresses.flatMap((address) => usable.filter((link) => link.address === address));
  const candidates = network !== null || usable.length === 1 ? [...known, ...usable] : known;
  return candidates.find(({ prefixLength }) => prefixLength < 32) ?? candidates[0];
};

const checkLink = (name: string, link: Link | undefined, network: string | null): CheckResult => {
  if (link === undefined)
    return failed(
      network === null
        ? `${name} has no IPv4 address that Ceph can use. Give it one, or name a storage network.`
        : `${name} has no address for Ceph in the storage network ${network}. Add one in the host's network settings.`,
    );
  const { address, speedMbps } = link;
  const requirement = 'Ceph needs 1 Gbit/s, and 10 Gbit/s is recommended.';
  if (speedMbps === null) return warning(`The speed of the link of ${name} (${address}) is unknown. ${requirement}`);
  const summary = `The link of ${name} (${address}) has ${speedMbps < 1_000 ? `${speedMbps} Mbit/s` : `${speedMbps / 1_000} Gbit/s`}.`;
  if (speedMbps < LINK_SPEED_MBPS.failed) return failed(`${summary} ${requirement}`);
  if (speedMbps >= LINK_SPEED_MBPS.warning) return passed(summary);
  const sharing = network === null ? ' Ceph shares the link with etcd, so consider a separate storage network.' : '';
  return warning(`${summary} It limits the disk speed of all VMs, and 10 Gbit/s is recommended.${sharing}`);
};

const checkFixedAddress = ({ name, dynamicAddresses = [] }: RespondingHost, { address }: Link): CheckResult[] =>
  dynamicAddresses.some((cidr) => withoutPrefixLength(cidr) === address)
    ? [warning(`${name} gets ${address} from DHCP, and VMs can hang if it changes. Make it static, or reserve it.`)]
    : [];

const checkUniqueAddresses = (addresses: ReadonlyMap<string, string>, { existing }: PreflightView): CheckResult[] => {
  // A monitor that is down can belong to the host that is being replaced.
  const owners = new Map(
    existing?.monitors.filter(({ isInQuorum }) => isInQuorum).map((mon) => [mon.address, mon.name]),
  );
  return [...addresses].flatMap(([name, address]) => {
    const owner = owners.get(address) ?? name;
    owners.set(address, owner);
    return owner === name ? [] : [failed(`${owner} and ${name} both have the address ${address}.`)];
  });
};

const checkClients = ({ network, nodes, hosts }: PreflightView): CheckResult[] => {
  if (network === null) return [];
  const outside = nodes
    .filter(({ name }) => !hosts.some((host) => host.name === name))
    .filter(({ addresses = [] }) => !addresses.some((address) => cidrContains(network, withoutPrefixLength(address))))
    .map(({ name }) => name);
  return outside.length === 0
    ? []
    : [warning(`These hosts have no address in ${network}, so they cannot run the pool's VMs: ${outside.join(', ')}.`)];
};
