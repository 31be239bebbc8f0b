// The health checks about replicated storage. `storage/status.ts` derives their facts from Ceph's state.

import { advice, joinAdvice, step, type Wording } from '../../steps/advice';
import { formatBytes, pluralize } from '../../text/format';
import { definePublishedCheck, type PublishedFactsOf } from '../declaration';
import { formatList } from '../format-list';
import { PASSING_MS, type Placement, toPart, toSymptom } from '../parts';
import { describeReplacement } from './hosts';

type DegradedData = {
  readonly hosts: readonly string[];
  readonly isPlanned: boolean;
  readonly canHeal: boolean;
};

type DownDisk = {
  readonly host: string;
  readonly isOnline: boolean;
  readonly osd: number;
  readonly disk: string;
};

type StorageDisk = Omit<DownDisk, 'isOnline'>;

const ADD_DISKS = advice`add disks with ${step('add-storage-disk')}`;
const FREE_MONITOR_DISK = 'Free up space on the system disks of the storage hosts, because a monitor stops without it.';
const CHECK_HARDWARE = advice`Check the disks with ${step('show-host-disks', null, 'HOST')}, and the network between the hosts.`;
const REPLACE_CORRUPT_DISK = advice`A disk has returned corrupt data. Back up the VMs, find the disk with ${step('show-host-disks', null, 'HOST')}, and replace it.`;
/** The remedies for Ceph's own checks, by Ceph's code. */
const CEPH_REMEDIES: Readonly<Record<string, Wording>> = {
  HOST_NOT_IN_CLUSTER: advice`Join the host to the cluster again, or power it off and run ${step('remove-storage-host', null, 'HOST')}.`,
  MON_CLOCK_SKEW: 'Synchronize the clocks of the storage hosts with a time service such as chrony.',
  MON_DISK_LOW: FREE_MONITOR_DISK,
  MON_DISK_CRIT: FREE_MONITOR_DISK,
  SLOW_OPS: CHECK_HARDWARE,
  BLUESTORE_SLOW_OP_ALERT: CHECK_HARDWARE,
  OSD_SCRUB_ERRORS: REPLACE_CORRUPT_DISK,
  OSD_TOO_MANY_REPAIRS: REPLACE_CORRUPT_DISK,
  OBJECT_UNFOUND: 'The latest copy of some data is on a disk that is down. Start its host, and do not erase the disk.',
  PG_BACKFILL_FULL: advice`Ceph lacks the space to move data. Delete VMs or snapshots, or ${ADD_DISKS}.`,
  PG_RECOVERY_FULL: advice`Ceph lacks the space to restore copies. Delete VMs or snapshots, or ${ADD_DISKS}.`,
  DAEMON_OLD_VERSION: 'Update all hosts, so that they run the same version of Ceph.',
};
const UNKNOWN_CHECK_REMEDY =
  'Look up the code under "Health checks" in the documentation of Ceph. "journalctl -u \'quorate-ceph*\'" on a storage host shows the log.';

export const replicatedStorageChecks = {
  /** `monitors` means that Ceph does not respond at all, and `manager` that only the state of the data is unknown. */
  STORAGE_NOT_RESPONDING: definePublishedCheck<{ readonly missing: 'monitors' | 'manager' }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ missing: 'monitors' }],
    aboutItem: ({ missing }) => ({
      needs: [toPart('storage-members')],
      ...(missing === 'manager' ? { part: toPart('manager'), graceMs: PASSING_MS } : { part: toPart('storage') }),
    }),
    describe: ([first]) =>
      first?.missing === 'manager'
        ? {
            severity: 'warning',
            title: 'The state of the data in replicated storage is unknown.',
            impact: 'VMs can keep running, but Quorate cannot see missing copies or a pool that fills up.',
            evidence: "Ceph's manager does not run, or has no current report from the disks",
            remedy: advice`Wait a minute, because a manager restarts automatically. If the problem persists, run ${step('repair-storage', null, '--restart-daemon mgr.HOST')}.`,
          }
        : {
            severity: 'critical',
            title: 'Replicated storage does not respond.',
            impact: "If Ceph's monitors have no quorum, VMs in the pool hang and cannot start. Their data is kept.",
            evidence: 'no storage host has returned the state of Ceph',
            remedy: advice`Start the storage hosts, and check the network between them. Two of the three monitors must run. ${step('list-hosts')} shows whether the host services work.`,
          },
  }),
  /** `hosts` have disks that are down. */
  STORAGE_DATA_UNAVAILABLE: definePublishedCheck<{ readonly hosts: readonly string[] }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ hosts: ['host-4', 'host-5'] }],
    aboutItem: () => ({ part: toPart('storage'), needs: [toPart('storage-members')], isEffect: true }),
    describe: ([first]) => ({
      severity: 'critical',
      title: 'Data in replicated storage is unavailable.',
      impact: 'VMs hang when they access this data. They continue when two of its three copies are available again.',
      evidence: describeDownHosts(first?.hosts ?? []),
      remedy:
        'Start the hosts, reconnect their disks, and check the network. Do not erase or remove a disk that is down, because it may have the only current copy.',
    }),
  }),
  /** `isPlanned` means that all these hosts are in maintenance. `canHeal` means that three hosts have working disks. */
  STORAGE_DEGRADED: definePublishedCheck<DegradedData>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ hosts: ['host-4'], isPlanned: false, canHeal: false }],
    aboutItem: ({ hosts }) => ({
      part: toPart('copies', ...hosts),
      needs: hosts.length > 0 ? hosts.map((host) => toPart('disks', host)) : [toPart('storage-members')],
      isEffect: true,
      graceMs: PASSING_MS,
    }),
    describe: ([first = { hosts: [], isPlanned: false, canHeal: true }]) => ({
      severity: first.isPlanned ? 'info' : 'warning',
      title: 'Data in replicated storage has fewer than three copies.',
      impact: 'VMs keep running. If another storage host or disk fails, they can hang until it returns.',
      evidence: first.hosts.length > 0 ? describeDownHosts(first.hosts) : 'Ceph is still updating some copies',
      remedy: describeHealing(first),
    }),
  }),
  STORAGE_MONITOR_DOWN: definePublishedCheck<{
    readonly down: readonly string[];
    readonly offline: readonly string[];
    readonly inQuorum: number;
  }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ down: ['host-4'], offline: ['host-4'], inQuorum: 2 }],
    aboutItem: ({ down }) => ({
      part: toPart('monitors', ...down),
      needs: down.map((host) => toPart('ceph', host)),
      graceMs: PASSING_MS,
    }),
    describe: ([first = { down: [], offline: [], inQuorum: 0 }]) => ({
      severity: 'warning',
      title: 'Replicated storage has fewer than three working monitors.',
      impact: 'If another monitor fails, all VMs in the pool can hang until it returns.',
      evidence: `${pluralize(first.inQuorum, 'monitor')} in the quorum${first.down.length > 0 ? `; down: ${formatList(first.down)}` : ''}`,
      remedy: describeMonitorRepair(first.down[0], first.offline[0]),
    }),
  }),
  STORAGE_DISK_DOWN: definePublishedCheck<DownDisk>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ host: 'host-4', isOnline: true, osd: 2, disk: 'S4EWNX0R' }],
    aboutItem: (disk) => ({ ...placeDisk(disk, 'down'), graceMs: PASSING_MS }),
    describe: (disks) => ({
      severity: 'warning',
      title: `${pluralize(disks.length, 'disk')} of replicated storage ${disks.length === 1 ? 'is' : 'are'} down.`,
      impact: 'The copies on a disk that is down are unavailable, and the pool has less capacity.',
      evidence: formatList(
        disks.map(
          ({ host, osd, disk, isOnline }) => `OSD ${osd} (${disk} on ${host}${isOnline ? '' : ', which is offline'})`,
        ),
      ),
      remedy: describeDiskRepair(disks),
    }),
  }),
  /** `fullestPercent` is the use of the fullest disk. `isUrgent` means that it has reached Ceph's warning level. */
  STORAGE_NEARLY_FULL: definePublishedCheck<{
    readonly usedBytes: number | null;
    readonly safeBytes: number;
    readonly fullestPercent: number;
    readonly isUrgent: boolean;
    readonly isReserveReleased?: boolean;
  }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ usedBytes: 780 * 2 ** 30, safeBytes: 850 * 2 ** 30, fullestPercent: 78, isUrgent: false }],
    aboutItem: () => ({ part: toPart('storage-space'), isDirect: true }),
    describe: ([first = { usedBytes: null, safeBytes: 0, fullestPercent: 0, isUrgent: false }]) => ({
      severity: first.isUrgent ? 'critical' : 'warning',
      title:
        first.isReserveReleased && !first.isUrgent
          ? 'The reserve of replicated storage is released.'
          : `Replicated storage is ${first.isUrgent ? 'nearly full' : 'running low on space'}.`,
      impact: first.isReserveReleased
        ? 'If the pool fills up again, all VMs in it hang, and no reserve is left to let them continue.'
        : 'After a failure, Ceph may lack the space to restore three copies. When one disk is full, all VMs in the pool hang.',
      evidence: `the fullest disk is ${first.fullestPercent}% full${first.usedBytes === null ? '' : `; ${formatBytes(first.usedBytes)} used, and ${formatBytes(first.safeBytes)} fit after a failure`}`,
      remedy: advice`Delete VMs or snapshots, move VMs to another pool, or ${ADD_DISKS}. With three hosts, each host needs more space.${first.isReserveReleased ? advice` Then run ${step('repair-storage', null, '--restore-reserve')}.` : ''}`,
    }),
  }),
  STORAGE_FULL: definePublishedCheck<{ readonly isReserveReleased: boolean }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ isReserveReleased: false }],
    aboutItem: () => ({ part: toPart('storage-full'), isDirect: true }),
    describe: ([first]) => ({
      severity: 'critical',
      title: 'Replicated storage is full.',
      impact: 'VMs in the pool hang when they write, and cannot start. They continue when space is available.',
      evidence: `a disk has reached its limit${first?.isReserveReleased ? ', and the reserve is used up' : ''}`,
      remedy: first?.isReserveReleased
        ? advice`Delete stopped VMs or their snapshots, or ${ADD_DISKS}. With three hosts, each host needs more space.`
        : advice`Run ${step('repair-storage', null, '--release-reserve')} to allow writes again. Then immediately stop the VMs that fill the pool, and delete VMs or snapshots, or ${ADD_DISKS}.`,
    }),
  }),
  STORAGE_DETACHED: definePublishedCheck<{ readonly hosts: readonly string[] }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ hosts: ['n1', 'n2', 'n3'] }],
    describe: ([first]) => ({
      severity: 'warning',
      title: 'Replicated storage is not attached to the cluster.',
      impact: 'New VMs cannot use it, and Quorate may not notice a failed disk or a pool that fills up.',
      evidence: `Ceph runs on ${formatList(first?.hosts ?? [])}, but the cluster has no record or no storage pool for it`,
      remedy: advice`Run ${step('enable-storage', null, '--attach')}. It changes nothing in Ceph.`,
    }),
  }),
  STORAGE_LOST: definePublishedCheck<{ readonly pool: string }>({
    guide: 'guides/replicated-storage#if-all-hosts-have-lost-ceph',
    action: 'show-storage',
    example: [{ pool: 'replicated' }],
    aboutItem: () => ({ part: toPart('storage-lost'), isDirect: true }),
    describe: ([first]) => ({
      severity: 'critical',
      title: 'Replicated storage is lost.',
      impact: 'The VMs in the pool have lost their disks, and new VMs cannot use the pool.',
      evidence: `no host of the cluster has the Ceph files of storage pool ${first?.pool}`,
      remedy: advice`If the original storage hosts still exist, add them to the cluster and run ${step('enable-storage', null, '--attach')}. Otherwise, run ${step('enable-storage')} to create the pool again, empty. Then delete its VMs, and restore them with ${step('restore-vm')}.`,
    }),
  }),
  STORAGE_RELEASE_UNSUPPORTED: definePublishedCheck<{ readonly version: string; readonly notice: string }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ version: '18.2.7', notice: 'The Ceph project no longer supports Ceph 18.' }],
    describe: ([first]) => ({
      severity: 'info',
      title: 'Replicated storage runs a release of Ceph that has reached its end of life.',
      impact: first?.notice ?? '',
      evidence: `Ceph ${first?.version}`,
      remedy: advice`Install the security updates of your distribution, and keep untrusted devices off the network of the hosts. To accept the risk, run ${step('repair-storage', null, '--accept-unsupported')}.`,
    }),
  }),
  /** Only the keys of the daemons can be rotated, so those of the clients are advice. */
  STORAGE_KEYS_INSECURE: definePublishedCheck<{ readonly owners: 'daemons' | 'clients' }>({
    guide: 'guides/replicated-storage#security',
    action: 'show-storage',
    example: [{ owners: 'daemons' }],
    describe: ([first]) => ({
      severity: first?.owners === 'daemons' ? 'warning' : 'info',
      title: "Replicated storage has keys that lack Ceph's fix for CVE-2025-30156.",
      impact: "A device that reaches Ceph's ports may be able to bypass its authentication.",
      evidence: `Ceph's ${first?.owners} can use keys of the type aes`,
      remedy:
        first?.owners === 'daemons'
          ? advice`Run ${step('repair-storage', null, '--rotate-keys')}. VMs keep running.`
          : 'Keep untrusted devices off the network of the hosts. Quorate does not rotate the keys of clients.',
    }),
  }),
  STORAGE_CEPH_WARNING: definePublishedCheck<{
    readonly code: string;
    readonly isError: boolean;
    readonly message: string;
  }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ code: 'MON_CLOCK_SKEW', isError: false, message: 'clock skew detected on mon.host-4' }],
    aboutItem: ({ code, isError }) => ({
      ...toSymptom('ceph', code, toPart('storage-members')),
      ...(!isError && { graceMs: PASSING_MS }),
    }),
    describe: (checks) => ({
      severity: checks.some(({ isError }) => isError) ? 'critical' : 'warning',
      title: `Ceph reports ${checks.length === 1 ? 'a problem' : `${checks.length} problems`} in replicated storage.`,
      impact: 'The VMs in the pool may be slow, or their data may be less safe than it should be.',
      evidence: formatList(checks.map(({ code, message }) => `${code} (${message.slice(0, 200)})`)),
      remedy: joinAdvice([...new Set(checks.map(({ code }) => CEPH_REMEDIES[code] ?? UNKNOWN_CHECK_REMEDY))]),
    }),
  }),
  STORAGE_DISK_SLOW: definePublishedCheck<StorageDisk>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ host: 'host-4', osd: 2, disk: 'S4EWNX0R' }],
    // Ceph reports one slow write after any interruption.
    aboutItem: (disk) => ({ ...placeDisk(disk, 'very slow'), isDirect: true, graceMs: 10_000 }),
    describe: ([first]) => ({
      severity: 'warning',
      title: 'A disk of replicated storage is very slow.',
      impact: 'Every write waits for all of its copies, so one slow disk slows down all VMs.',
      evidence: `OSD ${first?.osd} (${first?.disk} on ${first?.host})`,
      remedy: advice`Check the disk with ${step('show-host-disks', first?.host)}. If it stays slow, run ${step('replace-disk', first?.osd)}.`,
    }),
  }),
  /** `name` is a phrase such as "the link between n1 and n2". `disk` is null for a link or a whole host. */
  STORAGE_BYPASSED: definePublishedCheck<{
    readonly name: string;
    readonly hosts: readonly string[];
    readonly disk: StorageDisk | null;
  }>({
    guide: 'guides/replicated-storage#health-checks',
    action: 'show-storage',
    example: [{ name: 'the link between host-4 and host-5', hosts: ['host-4', 'host-5'], disk: null }],
    aboutItem: ({ disk, hosts }) =>
      disk === null
        ? { part: toPart('bypass', ...hosts), needs: hosts.map((host) => toPart('ceph', host)) }
        : { ...placeDisk(disk, 'out of service because it was very slow'), isDirect: true },
    describe: ([first]) => ({
      severity: 'warning',
      title: `Replicated storage does not use ${first?.name} for now.`,
      impact: 'VMs keep running, but Quorate cannot work around a second fault.',
      evidence: `Quorate has taken ${first?.name} out of service`,
      remedy: 'Repair the fault if it still exists. Quorate ends the workaround after some minutes without the fault.',
    }),
  }),
};

export type ReplicatedStorageFacts = PublishedFactsOf<typeof replicatedStorageChecks>;

const describeDownHosts = (hosts: readonly string[]): string =>
  hosts.length === 0 ? 'all disks are up' : `disks are down on ${formatList(hosts)}`;

const describeHealing = ({ hosts, isPlanned, canHeal }: DegradedData): Wording => {
  if (isPlanned) return 'Finish the maintenance. Ceph then updates the copies on the host automatically.';
  if (!canHeal)
    return advice`Three copies require working disks on three hosts. Repair ${hosts.length > 0 ? formatList(hosts) : 'the missing host'}, or ${ADD_DISKS} on another host. Ceph then restores the copies automatically.`;
  const delay = hosts.length > 0 ? ', after it has waited some minutes for the disks to return' : '';
  return advice`Ceph restores the copies automatically${delay}. Keep the other hosts running. ${step('show-storage')} shows the progress.`;
};

const describeDiskRepair = (disks: readonly DownDisk[]): Wording => {
  const disk = disks.find(({ isOnline }) => isOnline);
  return disk === undefined
    ? describeHostRepair(disks[0]?.host)
    : advice`Host ${disk.host} is running, so check its storage network, and try ${step('repair-storage', null, `--restart-daemon osd.${disk.osd}`)}. Then check the disk with ${step('show-host-disks', disk.host)}. Only if the disk has failed, connect a new one and run ${step('replace-disk', disk.osd)}.`;
};

const describeMonitorRepair = (down: string | undefined, offline: string | undefined): Wording => {
  if (offline !== undefined) return describeHostRepair(offline);
  if (down === undefined) return advice`Three monitors require three storage hosts, so ${ADD_DISKS} on another host.`;
  return advice`Host ${down} is running, so check its storage network, its clock and the free space on its system disk. Then try ${step('repair-storage', null, `--restart-daemon mon.${down}`)}.`;
};

const describeHostRepair = (host?: string): Wording =>
  advice`Check the power and the network of ${host ?? 'the host'}. ${describeReplacement(host)}`;

const placeDisk = ({ host, osd, disk }: StorageDisk, state: string): Placement => ({
  part: toPart('osd', host, osd, disk),
  needs: [toPart('ceph', host), toPart('bypass', host)],
  title: `Disk ${disk} on ${host} is ${state}.`,
  nextStep: {
    text: `Check the disk, its cable and its controller, and replace the disk (OSD ${osd}) if it is faulty.`,
  },
});
