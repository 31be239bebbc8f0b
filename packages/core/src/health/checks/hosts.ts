// The health checks about hosts that do not respond, and about their hardware and operating systems.

import { isUp } from '../../cluster/member';
import { advice, step, type Wording } from '../../steps/advice';
import { formatTime, pluralize } from '../../text/format';
import { defineCheck, definePublishedCheck } from '../declaration';
import { describeFirst, formatList } from '../format-list';
import type { HealthView, SilentHostFacts } from '../health-view';
import { toPart, toSymptom } from '../parts';

type DegradedMirror = {
  readonly host: string;
  /** Null for the system mirror, and for an array that Quorate only monitors, whose name is in `array`. */
  readonly pool: string | null;
  readonly array?: string;
  readonly state: string;
  readonly isReplaceable: boolean;
};

/** A replica that is not a node gets as much time as a node, which is two heartbeats with the default settings. */
const REPLICA_DOWN_MS = 10_000;
/** The evidence names more VMs than the title, but must fit into the 4,096 bytes of an ntfy message. */
const MAX_VMS_IN_EVIDENCE = 20;

export const hostChecks = {
  HOST_DOWN: defineCheck<SilentHostFacts>({
    guide: 'guides/replace-a-host#replace-a-dead-host',
    action: 'list-hosts',
    example: { name: 'host-4', since: '2026-06-06T03:15:00.000Z', vms: [{ name: 'db', ha: false }] },
    find: (view) => [...findSilentNodes(view).filter(({ isHostDown }) => isHostDown), ...findSilentReplicas(view)],
    about: ({ subject }) => ({
      part: toPart('host', subject),
      isDirect: true,
      graceMs: 0,
      title: `Host ${subject} is down.`,
      nextStep: {
        text: `Check the power and the network of ${subject}. If the host cannot be repaired, replace it.`,
        action: 'replace-host',
      },
    }),
    describe: (host) => {
      const { name, vms } = host;
      const downVms = `${pluralize(vms.length, 'VM is', 'VMs are')} down: ${formatList(listVms(host))}.`;
      return {
        severity: 'critical',
        title: `Host ${name} is down.${vms.length === 0 ? '' : ` ${downVms}`}`,
        impact: describeImpact(host, 'do not fail over, but keep running if only quorated or the network has failed'),
        evidence: describeEvidence(host),
        remedy: advice`Check the power and the network of ${name}, and that quorated is running. ${describeReplacement(name)}`,
        subject: name,
      };
    },
  }),
  NODE_NOT_READY: defineCheck<SilentHostFacts>({
    guide: 'guides/add-hosts#troubleshooting',
    action: 'list-hosts',
    example: { name: 'host-4', since: '2026-06-06T03:15:00.000Z', vms: [] },
    find: (view) => findSilentNodes(view).filter(({ isHostDown }) => !isHostDown),
    // A host that joins or returns starts its agent last.
    about: ({ subject, severity }) => ({
      part: toPart('node', subject),
      ...(severity === 'warning' && { graceMs: 15_000 }),
    }),
    describe: (host) => ({
      severity: host.vms.length > 0 ? 'critical' : 'warning',
      title: `Host ${host.name} is not ready.`,
      impact: describeImpact(host, 'may still be running, but cannot be managed'),
      evidence: describeEvidence(host),
      remedy: advice`On ${host.name}, restart the agent with "systemctl restart quorate-agent", which stops no VM. If that does not help, run "journalctl -u quorate-agent", and check that the host can reach port 8443 on the control plane hosts. If the host no longer runs VMs, run ${step('remove-host', host.name)}.`,
      subject: host.name,
    }),
  }),
  HOST_OPERATION_FAILED: definePublishedCheck<Readonly<Record<'host' | 'step' | 'reason', string>>>({
    guide: 'guides/hosts#if-an-operation-fails',
    action: 'list-hosts',
    example: [{ host: 'host-4', step: 'installing updates', reason: 'apt failed to install the updates' }],
    aboutItem: ({ host }) => toSymptom('operation', host, toPart('node', host)),
    describe: (hosts) => ({
      severity: 'warning',
      title: `The maintenance, reboot or update of ${nameHosts(hosts)} has stopped.`,
      impact: 'The host may be down or in maintenance, and no other host can be changed until the operation has ended.',
      evidence: describeFirst(hosts, (host) => `Failed while ${host.step}: ${host.reason}`),
      remedy: advice`Run ${step('list-tasks')} to find the operation. Fix the cause and run ${step('resume-task', null, 'ID')}, or run ${step('cancel-task', null, 'ID')} to return the host to service.`,
    }),
  }),
  HOST_MIRROR_DEGRADED: definePublishedCheck<DegradedMirror>({
    guide: 'guides/host-disks#replace-a-disk-of-a-mirror',
    action: 'list-hosts',
    example: [{ host: 'host-4', pool: 'fast', state: 'degraded', isReplaceable: true }],
    describe: (mirrors) => ({
      severity: mirrors.every(({ state }) => state === 'rebuilding') ? 'warning' : 'critical',
      title: `A ${mirrors.some(({ array }) => array) ? 'RAID array' : 'mirror'} is degraded on ${nameHosts(mirrors)}.`,
      impact: describeMirrorImpact(mirrors),
      evidence: describeFirst(mirrors, ({ host, pool, array, state }) => {
        const mirror = pool === null ? 'system mirror' : `mirror of pool ${pool}`;
        return `${host}: the ${array ? `array ${array}` : mirror} is ${state}`;
      }),
      remedy: describeMirrorRemedy(mirrors),
    }),
  }),
  HOST_DEVICE_MISSING: definePublishedCheck<{
    readonly host: string;
    readonly device: string;
    readonly reason: string;
  }>({
    guide: 'guides/passthrough#if-a-device-is-missing',
    action: 'list-hosts',
    example: [{ host: 'host-4', device: 'gpu', reason: 'there is no PCI device at 0000:01:00 (10de:2204)' }],
    describe: (devices) => ({
      severity: 'warning',
      title: `A PCI or USB device is missing or cannot be identified on ${nameHosts(devices)}.`,
      impact: 'A VM that has the device cannot start. A running VM gets a USB device again when it is reconnected.',
      evidence: describeFirst(devices, ({ host, device, reason }) => `${host}, device ${device}: ${reason}`),
      remedy: advice`Run ${step('show-host-devices', devices[0]?.host)}. Connect the hardware, or change the mapping with ${step('edit-device', devices[0]?.device)}. To accept other hardware at the same address, remove the mapping and add it again.`,
    }),
  }),
  HOST_DISK_FAILING: definePublishedCheck<{
    readonly host: string;
    readonly disk: string;
    readonly isFailing: boolean;
    readonly reasons: readonly string[];
  }>({
    guide: 'guides/host-disks#health-checks-and-metrics',
    action: 'list-hosts',
    example: [{ host: 'host-4', disk: 'S4EW', isFailing: true, reasons: ['the overall SMART assessment failed'] }],
    describe: (disks) => ({
      severity: disks.some(({ isFailing }) => isFailing) ? 'critical' : 'warning',
      title: `SMART reports disk problems on ${nameHosts(disks)}.`,
      impact: 'The disk may fail soon. Its data is then lost, unless the disk is part of a mirror.',
      evidence: describeFirst(disks, ({ host, disk, reasons }) => `${host}, disk ${disk}: ${reasons.join(', ')}`),
      remedy: advice`Run ${step('show-host-disks', disks[0]?.host)} to see what uses the disk. Replace it in its mirror with ${step('replace-host-disk')}, or move its VMs to another pool.`,
    }),
  }),
  HOST_NFS_NOT_MOUNTED: definePublishedCheck<{ readonly host: string; readonly pool: string; readonly source: string }>(
    {
      guide: 'guides/host-disks#mount-an-nfs-export',
      example: [{ host: 'host-4', pool: 'nas', source: 'nas:/srv/vms' }],
      aboutItem: ({ host, pool }) =>
        toSymptom('mount', `${pool}/${host}`, toPart('pool', pool, host), toPart('node', host)),
      describe: (mounts) => ({
        severity: 'warning',
        title: `An NFS storage pool is missing on ${nameHosts(mounts)}.`,
        impact: "The pool's VMs cannot run on the host, or fail over to it. Quorate retries every minute.",
        evidence: describeFirst(mounts, ({ host, pool, source }) => `${host}: pool ${pool} (${source})`),
        remedy: advice`Run ${step('create-pool', null, `${mounts[0]?.pool} --nfs ${mounts[0]?.source}`)} to retry and to see the reason. Check that the server exports the directory to the host.`,
      }),
    },
  ),
  HOST_CLUSTER_SHUTDOWN: definePublishedCheck<{ readonly requestedBy: string; readonly isEmergency: boolean }>({
    guide: 'guides/cluster-shutdown#shut-down-the-cluster',
    action: 'list-hosts',
    example: [{ requestedBy: 'ada', isEmergency: false }],
    about: () => ({ part: toPart('shutdown'), isDirect: true }),
    describe: (shutdowns) => ({
      severity: 'critical',
      title: 'The cluster is shutting down.',
      impact: 'All VMs are stopped, and all hosts are then powered off.',
      evidence: describeFirst(
        shutdowns,
        ({ requestedBy, isEmergency }) => `${requestedBy} requested ${isEmergency ? 'an emergency' : 'the'} shutdown`,
      ),
      remedy: advice`Run ${step('show-task', 'cluster.shutdown')} to see the progress. While the guests stop, ${step('cancel-task', 'cluster.shutdown')} ends a shutdown that is not an emergency.`,
    }),
  }),
  HOST_REPLACEMENT_UNFINISHED: definePublishedCheck<{ readonly host: string; readonly reason: string }>({
    guide: 'guides/replace-a-host#continue-or-cancel',
    action: 'list-hosts',
    example: [{ host: 'host-4', reason: 'waiting for the new host to join' }],
    aboutItem: ({ host }) => toSymptom('replacement', host, toPart('node', host)),
    describe: (hosts) => ({
      severity: 'warning',
      title: `The replacement of ${nameHosts(hosts)} is not finished.`,
      impact: 'The cluster lacks the vote or the capacity of the old host, and its VMs may not have been restored.',
      evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
      remedy: advice`Run ${step('list-tasks')} to see the next step.`,
    }),
  }),
  HOST_SERVICE_FAILED: definePublishedCheck<{ readonly host: string; readonly reason: string }>({
    guide: 'guides/hosts#the-host-service',
    action: 'list-hosts',
    example: [{ host: 'host-4', reason: 'the host service does not respond' }],
    aboutItem: ({ host }) => toSymptom('host-service', host, toPart('node', host)),
    describe: (hosts) => ({
      severity: 'warning',
      title: `The host service does not work on ${nameHosts(hosts)}.`,
      impact:
        'Quorate cannot manage or monitor the operating system of the host. VMs and the control plane are not affected.',
      evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
      remedy: 'On the host, run "systemctl status quorate-host" and "journalctl -u quorate-host", and fix the cause.',
    }),
  }),
  /** Only incidents have this check, for a short time after the event `host.service-restarted`. */
  HOST_PROCESS_FROZE: definePublishedCheck<{ readonly host: string; readonly detail: string }>({
    guide: 'guides/hosts#frozen-processes',
    action: 'list-hosts',
    example: [{ host: 'host-4', detail: 'the node agent was restarted, because it was frozen' }],
    aboutItem: ({ host }) => ({ part: toPart('process', host), isDirect: true, graceMs: 0 }),
    describe: (restarts) => ({
      severity: 'warning',
      title: `A process of Quorate froze on ${nameHosts(restarts)}.`,
      impact: 'The process was restarted automatically, and VMs keep running.',
      evidence: describeFirst(restarts, ({ host, detail }) => `on ${host}, ${detail}`),
      remedy: `If this happens again, run "journalctl -u 'quorate*'" on the host, and check its memory.`,
    }),
  }),
  HOST_BMC_FAILED: definePublishedCheck<{ readonly host: string; readonly reason: string }>({
    guide: 'guides/hosts#power-control',
    action: 'list-hosts',
    example: [{ host: 'host-4', reason: 'the BMC at 10.0.9.14 did not respond, or rejected the login' }],
    describe: (hosts) => ({
      severity: 'warning',
      title: `The test of the BMC has failed for ${nameHosts(hosts)}.`,
      impact: 'Quorate cannot power the host on or off. VMs and their failover are not affected.',
      evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
      remedy: advice`Check the network, the address and the login of the BMC. Then run ${step('test-bmc', hosts[0]?.host)}.`,
    }),
  }),
  HOST_NETWORK_DEGRADED: definePublishedCheck<{ readonly host: string; readonly reason: string }>({
    guide: 'guides/host-networking#health-check',
    action: 'list-hosts',
    example: [{ host: 'host-4', reason: 'eno2, a port of bond0, has no link' }],
    aboutItem: ({ host }) => toSymptom('interfaces', host, toPart('network', host)),
    describe: (hosts) => ({
      severity: 'warning',
      title: `The network of ${nameHosts(hosts)} is degraded.`,
      impact: 'A bond has lost its redundancy, or an interface does not have the settings that Quorate manages.',
      evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
      remedy: advice`Run ${step('show-host-network', hosts[0]?.host)}. Check the cable and the switch port, or undo the manual change.`,
    }),
  }),
};

const nameHosts = (items: readonly { readonly host: string }[]): string => {
  const { size } = new Set(items.map(({ host }) => host));
  return size === 1 ? `host ${items[0]?.host}` : `${size} hosts`;
};

const describeMirrorImpact = (mirrors: readonly DegradedMirror[]): string => {
  if (mirrors.some(({ pool, array }) => pool === null && !array))
    return 'If another system disk fails, the host can stop, and lose its operating system and the data on those disks.';
  return mirrors.some(({ array }) => array)
    ? 'The data on the array can be lost if another of its disks fails.'
    : 'The VM disks in the storage pool are lost if its last disk fails.';
};

const describeMirrorRemedy = (mirrors: readonly DegradedMirror[]): Wording => {
  const mirror = mirrors.find(({ state }) => state !== 'rebuilding');
  if (mirror === undefined)
    return advice`Wait until the copy is complete. ${step('show-host-disks', mirrors[0]?.host)} shows its progress.`;
  const { host, pool, array, isReplaceable } = mirror;
  if (array)
    return advice`Run ${step('show-host-disks', host)} to see the arrays. Replace the failed or missing disk of ${array} with mdadm, lvconvert, zpool or btrfs.`;
  if (!isReplaceable)
    return advice`Run ${step('show-host-disks', host)} to see the disks. Replace the failed or missing disk with mdadm, and install the boot loader on the new disk.`;
  return advice`Connect a new disk, or the one that was missing, and run ${step('replace-host-disk', host, `${pool ?? '--system'} --disk ID`)}.`;
};

/** VMs without HA come first, because they need an operator. */
const listVms = ({ vms }: SilentHostFacts): string[] =>
  vms.toSorted((a, b) => Number(a.ha) - Number(b.ha)).map(({ name }) => name);

const describeImpact = ({ vms }: SilentHostFacts, fateWithoutHa: string): string => {
  const formatVms = (ha: boolean) => formatList(vms.filter((vm) => vm.ha === ha).map(({ name }) => name));
  const sentences = [
    formatVms(false) && `VMs without HA (${formatVms(false)}) ${fateWithoutHa}.`,
    formatVms(true) && `HA VMs (${formatVms(true)}) are waiting for a failover.`,
  ];
  return sentences.join(' ').trim() || 'No VM is waiting for this host.';
};

const describeEvidence = (host: SilentHostFacts): string => {
  const since = host.since === null ? 'Quorate started on this host' : formatTime(host.since);
  const vms = formatList(listVms(host), MAX_VMS_IN_EVIDENCE);
  return `no response since ${since}${vms && `; VMs: ${vms}`}`;
};

/** Maintenance excuses a silent node only if no VM should be running on it. */
const findSilentNodes = ({ nodes = [], members, peerErrors }: HealthView) =>
  nodes.flatMap((node) => {
    const member = members.find(({ name }) => name === node.name);
    if (node.isAlive || (node.vms.length === 0 && (node.isDrained || member?.maintenance))) return [];
    const isDaemonUp = member !== undefined && (member.isSelf || isUp(member) || peerErrors.has(member.id));
    return [{ ...node, isHostDown: !isDaemonUp && !node.isNew && !node.respondsToPings }];
  });

/** Returns the silent replicas that are not nodes. Without quorum, this replica may be the one that is partitioned. */
const findSilentReplicas = ({ nodes, members, peerErrors, rejoins, quorum, nowMs }: HealthView): SilentHostFacts[] =>
  members.flatMap(({ id, name, role, phase, isSelf, maintenance, lastContactAt: since }) => {
    if (nodes === undefined || !quorum.hasQuorum || phase !== 'unreachable' || role === 'learner') return [];
    const isDaemonUp = isSelf || peerErrors.has(id) || rejoins.some((rejoin) => rejoin.name === name);
    if (isDaemonUp || maintenance !== null || nodes.some((node) => node.name === name)) return [];
    const isOverdue = since === null || nowMs - Date.parse(since) >= REPLICA_DOWN_MS;
    return isOverdue ? [{ name, since, vms: [] }] : [];
  });

/** Returns the remedy for a host that stays down. The replacement covers its vote, its VMs and its part of the storage. */
export const describeReplacement = (host?: string): Wording =>
  advice`If the host cannot be repaired, run ${step('replace-host', host, host === undefined ? 'HOST' : '')}.`;
