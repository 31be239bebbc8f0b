/** The messages of the health checks about the hosts' operating systems. Part of `message-catalog.ts`. */
import { describeFirst, type HostFacts } from './compute-messages';
import type { HealthCheck } from './health-check';

const nameHosts = (items: readonly { readonly host: string }[]): string => {
  const { size } = new Set(items.map(({ host }) => host));
  return size === 1 ? `host ${items[0]?.host}` : `${size} hosts`;
};

const describeMirrorRemedy = (mirrors: HostFacts['HOST_MIRROR_DEGRADED']): string => {
  const mirror = mirrors.find(({ state }) => state !== 'rebuilding');
  if (mirror === undefined)
    return `Wait until the copy is complete. "quorate host disk list ${mirrors[0]?.host}" shows its progress.`;
  const { host, pool, isReplaceable } = mirror;
  if (!isReplaceable)
    return `Run "quorate host disk list ${host}" to see the disks. Replace the failed or missing disk with mdadm, and install the boot loader on the new disk.`;
  return `Connect a new disk, or the one that was missing, and run "quorate host disk replace ${host} ${pool ?? '--system'} --disk ID".`;
};

export const hostMessages = {
  HOST_OPERATION_FAILED: (hosts) => ({
    severity: 'warning',
    title: `The maintenance, reboot or update of ${nameHosts(hosts)} has stopped.`,
    impact: 'The host may be down or drained, and no other host can be changed until the operation has ended.',
    evidence: describeFirst(hosts, ({ step, reason }) => `Failed while ${step}: ${reason}`),
    remedy:
      'Run "quorate task list" to find the operation. Fix the cause and run "quorate task resume ID", or run "quorate task cancel ID" to return the host to service.',
    subject: null,
  }),
  HOST_DISK_FAILING: (disks) => ({
    severity: disks.some(({ isFailing }) => isFailing) ? 'critical' : 'warning',
    title: `SMART reports disk problems on ${nameHosts(disks)}.`,
    impact: 'The disk may fail soon. Its data is then lost, unless the disk is part of a mirror.',
    evidence: describeFirst(disks, ({ host, disk, reasons }) => `${host}, disk ${disk}: ${reasons.join(', ')}`),
    remedy: `Run "quorate host disk list ${disks[0]?.host}" to see what uses the disk. Replace it in its mirror with "quorate host disk replace", or move its VMs to another pool.`,
    subject: null,
  }),
  HOST_DEVICE_MISSING: (devices) => ({
    severity: 'warning',
    title: `A PCI or USB device is missing or cannot be identified on ${nameHosts(devices)}.`,
    impact: 'A VM that has the device cannot start. A running VM gets a USB device again when it is reconnected.',
    evidence: describeFirst(devices, ({ host, device, reason }) => `${host}, device ${device}: ${reason}`),
    remedy: `Run "quorate host device list ${devices[0]?.host}". Connect the hardware, or change the mapping with "quorate device set ${devices[0]?.device}". To accept other hardware at the same address, remove the mapping and add it again.`,
    subject: null,
  }),
  HOST_MIRROR_DEGRADED: (mirrors) => ({
    severity: mirrors.every(({ state }) => state === 'rebuilding') ? 'warning' : 'critical',
    title: `A mirror is degraded on ${nameHosts(mirrors)}.`,
    impact: mirrors.some(({ pool }) => pool === null)
      ? 'If the last system disk fails, the host stops, and its operating system and the data on that disk are lost.'
      : 'The VM disks in the storage pool are lost if its last disk fails.',
    evidence: describeFirst(
      mirrors,
      ({ host, pool, state }) =>
        `${host}: the ${pool === null ? 'system mirror' : `mirror of pool ${pool}`} is ${state}`,
    ),
    remedy: describeMirrorRemedy(mirrors),
    subject: null,
  }),
  HOST_NFS_NOT_MOUNTED: (mounts) => ({
    severity: 'warning',
    title: `An NFS storage pool is missing on ${nameHosts(mounts)}.`,
    impact: "The pool's VMs cannot run on the node, or fail over to it. Quorate retries every minute.",
    evidence: describeFirst(mounts, ({ host, pool, source }) => `${host}: pool ${pool} (${source})`),
    remedy: `Run "quorate host disk mount-nfs ${mounts[0]?.pool} ${mounts[0]?.source}" to retry and to see the reason. Check that the server exports the directory to the node.`,
    subject: null,
  }),
  HOST_CLUSTER_SHUTDOWN: (shutdowns) => ({
    severity: 'critical',
    title: 'The cluster is shutting down.',
    impact: 'All VMs are stopped, and all hosts are then powered off.',
    evidence: describeFirst(
      shutdowns,
      ({ requestedBy, isEmergency }) => `${requestedBy} requested ${isEmergency ? 'an emergency' : 'the'} shutdown`,
    ),
    remedy:
      'Run "quorate task show cluster.shutdown" to see the progress. While the guests stop, "quorate task cancel cluster.shutdown" ends a shutdown that is not an emergency.',
    subject: null,
  }),
  HOST_NETWORK_DEGRADED: (hosts) => ({
    severity: 'warning',
    title: `The network of ${nameHosts(hosts)} is degraded.`,
    impact: 'A bond has lost its redundancy, or an interface does not have the settings that Quorate manages.',
    evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
    remedy: `Run "quorate host network show ${hosts[0]?.host}". Check the cable and the switch port, or undo the manual change.`,
    subject: null,
  }),
  HOST_REPLACEMENT_UNFINISHED: (hosts) => ({
    severity: 'warning',
    title: `The replacement of ${nameHosts(hosts)} is not finished.`,
    impact: 'The cluster lacks the vote or the capacity of the old host, and its VMs may not have been restored.',
    evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
    remedy: 'Run "quorate task list" to see the next step.',
    subject: null,
  }),
  HOST_SERVICE_FAILED: (hosts) => ({
    severity: 'warning',
    title: `The host service does not work on ${nameHosts(hosts)}.`,
    impact: 'Quorate cannot manage or monitor the operating system of the host. VMs and the replica are not affected.',
    evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
    remedy: 'On the host, run "systemctl status quorate-host" and "journalctl -u quorate-host", and fix the cause.',
    subject: null,
  }),
} satisfies { [Code in keyof HostFacts]: (facts: HostFacts[Code]) => Omit<HealthCheck, 'code'> };
