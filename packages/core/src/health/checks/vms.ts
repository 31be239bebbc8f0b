// The health checks about VMs, their nodes and high availability.

import { type Advice, advice, step } from '../../steps/advice';
import { pluralize } from '../../text/format';
import { HA_STATE_TEXTS } from '../../text/ha-states';
import { defineCheck, definePublishedCheck } from '../declaration';
import { countVms, describeFirst, shorten, stepForVms } from '../format-list';
import { toPart, toSymptom } from '../parts';

/** Adds the step to a text that asks to confirm that a VM's old host is off. The VM's condition has only the text. */
export const withConfirmOffStep = (text: string, host: string): Advice =>
  advice`${text} Confirm with ${step('confirm-host-off', host)}.`;

/** The VM states that need an operator, with their descriptions. */
export const FAILED_VM_STATES = {
  crashed: 'crashed',
  panicked: 'had a kernel panic',
  'out-of-space': 'is paused because its storage pool is full',
  'io-error': 'is paused after a disk error',
  missing: 'is missing',
} as const;

export const vmChecks = {
  NODE_SHARED_USER: defineCheck<{ readonly name: string }>({
    guide: 'guides/virtual-machines#process-isolation',
    example: { name: 'host-4' },
    find: ({ nodes = [] }) => nodes.filter(({ hasSharedUser }) => hasSharedUser),
    describe: ({ name }) => ({
      severity: 'info',
      title: `VMs on host ${name} run as the same user as the daemon.`,
      impact: "A guest that exploits a flaw in QEMU could read the daemon's keys and use its admin socket.",
      evidence: 'the daemon is not running as root, or is not allowed to start processes as another user',
      remedy:
        'Run the daemon as root (the default for package installations) and restart the VMs. If you trust all guests, set "node.allow_shared_user: true" on that host.',
      subject: name,
    }),
  }),
  VM_FAILED: definePublishedCheck<{
    readonly vm: string;
    readonly node: string;
    readonly state: keyof typeof FAILED_VM_STATES;
  }>({
    guide: 'guides/virtual-machines#states',
    action: 'list-vms',
    example: [{ vm: 'web1', node: 'host-4', state: 'crashed' }],
    aboutItem: ({ vm }) => ({ part: toPart('vm', vm) }),
    describe: (vms) => ({
      severity: 'warning',
      title: `${countVms(vms, 'has', 'have')} failed.`,
      impact:
        'A VM that crashed, had a kernel panic, was paused by full or failing storage, or exists on no host stays down until an operator acts.',
      evidence: describeFirst(vms, ({ vm, node, state }) => `${vm} on ${node} ${FAILED_VM_STATES[state]}`),
      remedy: advice`Find the cause with ${stepForVms('show-vm', vms)} and ${stepForVms('show-vm-logs', vms)}. Then start a crashed VM, reset a panicked VM, or fix the storage and resume a paused VM. Delete a missing VM, and restore it from a backup if you need it. To leave the VM off, run ${stepForVms('power-off-vm', vms)}.`,
    }),
  }),
  VM_CHANGE_FAILING: definePublishedCheck<{
    readonly vm: string;
    readonly action: 'start' | 'stop' | 'update';
    readonly reason: string;
  }>({
    guide: 'guides/virtual-machines#states',
    action: 'list-vms',
    example: [{ vm: 'web1', action: 'start', reason: 'bridge br0 does not exist' }],
    aboutItem: ({ vm }) => ({ part: toPart('vm', vm) }),
    describe: (vms) => ({
      severity: 'warning',
      title: `${countVms(vms, 'keeps', 'keep')} failing to start, stop or apply an edit.`,
      impact: 'The host could not apply the latest change of the VM. Quorate retries the change about once a minute.',
      evidence: describeFirst(vms, ({ vm, action, reason }) => `${vm} failed to ${action}: ${shorten(reason)}`),
      remedy: advice`Fix the cause that ${stepForVms('show-vm', vms)} reports. To give up on a start, run ${stepForVms('power-off-vm', vms)}.`,
    }),
  }),
  VM_RESTORE_STALLED: definePublishedCheck<{ readonly vm: string; readonly reason: string }>({
    guide: 'guides/vm-restore#failures-during-the-copy',
    action: 'list-vms',
    example: [{ vm: 'web1', reason: 'host n2 is not connected to this host' }],
    aboutItem: ({ vm }) => ({ part: toPart('vm', vm) }),
    describe: (vms) => ({
      severity: 'critical',
      title: `${countVms(vms, 'is', 'are')} waiting for data from a backup.`,
      impact: 'An instant restore cannot continue. A guest stops responding when it reads data that is not copied yet.',
      evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${shorten(reason)}`),
      remedy: advice`Fix the cause that ${stepForVms('show-vm', vms)} reports. If the backup is corrupt, restore another backup.`,
    }),
  }),
  /** `oldHost` is set if the failover waits for the guest on that host to stop. `reason` then includes the next step. */
  VM_HA_RESTART_FAILED: definePublishedCheck<{
    readonly vm: string;
    readonly reason: string;
    readonly oldHost?: string;
  }>({
    guide: 'guides/vm-high-availability#health-checks',
    action: 'list-vms',
    example: [{ vm: 'web1', reason: 'no host can run the VM' }],
    aboutItem: ({ vm }) => ({ part: toPart('vm', vm) }),
    describe: (vms) => ({
      severity: 'critical',
      title: `High availability cannot restart ${vms.length === 1 ? `VM ${vms[0]?.vm}` : `${vms.length} VMs`}.`,
      impact:
        'An HA VM is down, because its old host may still write to its disks, no host can run it, its starts fail, it keeps crashing, or a revert was interrupted.',
      evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${shorten(reason)}`),
      remedy:
        vms.flatMap(({ reason, oldHost }) => (oldHost === undefined ? [] : withConfirmOffStep(reason, oldHost)))[0] ??
        advice`If no host can run the VM, repair or add a host, or stop other VMs. Otherwise, fix the cause that ${stepForVms('show-vm', vms)} reports. The VM then starts automatically. After repeated crashes or an interrupted revert, run ${stepForVms('start-vm', vms)}.`,
    }),
  }),
  /** `vms` are the HA VMs that no other node could run if `node` failed. */
  VM_HA_CAPACITY_LOW: definePublishedCheck<{ readonly node: string; readonly vms: readonly string[] }>({
    guide: 'guides/vm-high-availability#health-checks',
    action: 'list-hosts',
    example: [{ node: 'host-4', vms: ['web1', 'web2'] }],
    describe: (nodes) => ({
      severity: 'info',
      title: `The cluster cannot restart all HA VMs if ${nodes.length === 1 ? `host ${nodes[0]?.node}` : `one of ${nodes.length} hosts`} fails.`,
      impact:
        'An HA VM can fail over only to a ready host that has its storage pools, satisfies its placement rules and has enough capacity.',
      evidence: describeFirst(
        nodes,
        ({ node, vms }) =>
          `without ${node}, ${vms[0]}${vms.length > 1 ? ` and ${pluralize(vms.length - 1, 'other VM')}` : ''} would stay down`,
      ),
      remedy:
        'Add a host to the shared storage pool, end the maintenance of a host, or stop VMs that you do not need. Run "quorate cluster simulate --nodes NAME" to see why the VMs of a host could not restart.',
    }),
  }),
  VM_BALANCE_SUGGESTED: definePublishedCheck<{ readonly vm: string; readonly from: string; readonly to: string }>({
    guide: 'guides/vm-migration#balance-the-cluster',
    action: 'list-hosts',
    example: [{ vm: 'web1', from: 'host-1', to: 'host-4' }],
    describe: (migrations) => ({
      severity: 'info',
      title: 'Live migrations would improve the placement of the VMs.',
      impact: 'The load of the hosts is uneven, or a placement rule is violated.',
      evidence: describeFirst(migrations, ({ vm, from, to }) => `${vm} from ${from} to ${to}`),
      remedy: 'Rebalance the cluster on the Hosts page, or set vms.balancing to automatic.',
    }),
  }),
  NODE_KVM_UNAVAILABLE: definePublishedCheck<{ readonly node: string; readonly reason: string }>({
    guide: 'guides/add-hosts#kvm-and-emulation',
    action: 'list-hosts',
    example: [{ node: 'host-4', reason: '/dev/kvm does not exist' }],
    describe: (nodes) => ({
      severity: 'info',
      title: `VMs cannot use KVM on ${nodes.length === 1 ? `host ${nodes[0]?.node}` : `${nodes.length} hosts`}.`,
      impact:
        'Without KVM, VMs are emulated and many times slower. A host on which KVM has worked does not fall back to emulation, so its VMs may fail to start.',
      evidence: describeFirst(nodes, ({ node, reason }) => `${node}: ${reason}`),
      remedy:
        "Enable hardware virtualization in the host's firmware or hypervisor, and load the module kvm_intel or kvm_amd. The host repeats its test automatically. Then stop and start the emulated VMs. To accept emulation, set node.accel to tcg and restart quorate-agent on the host.",
    }),
  }),
  NODE_WATCHDOG_FAILED: definePublishedCheck<{ readonly node: string; readonly reason: string }>({
    guide: 'guides/vm-high-availability#use-a-watchdog-device',
    action: 'list-hosts',
    example: [{ node: 'host-4', reason: '/dev/watchdog0 has a timeout of less than 5 seconds' }],
    describe: (nodes) => ({
      severity: 'warning',
      title: `The watchdog device is not armed on ${nodes.length === 1 ? `host ${nodes[0]?.node}` : `${nodes.length} hosts`}.`,
      impact:
        'The host runs HA VMs without its configured watchdog device. Self-fencing still works, but the host is not reset if it hangs.',
      evidence: describeFirst(nodes, ({ node, reason }) => `${node}: ${reason}`),
      remedy:
        "Load the device's driver without nowayout and with a timeout of at least 5 seconds, and make sure that no other program uses the device. The host retries every minute. To run without the device, remove node.watchdog_device and restart quorate-agent on the host.",
    }),
  }),
  /** One entry for each hold. `isActive` means that every node has disarmed. */
  HA_SUSPENDED: definePublishedCheck<{ readonly reason: string; readonly by: string; readonly isActive: boolean }>({
    guide: 'guides/vm-high-availability#suspend-ha-for-planned-work',
    action: 'list-hosts',
    example: [{ reason: 'replacing the core switch', by: 'ada', isActive: true }],
    describe: (holds) => ({
      severity: 'warning',
      title: holds[0]?.isActive ? 'High availability is suspended.' : 'High availability is being suspended.',
      impact: HA_STATE_TEXTS[holds[0]?.isActive ? 'suspended' : 'suspending'],
      evidence: describeFirst(holds, ({ reason, by }) => `${by}: ${reason}`),
      remedy: advice`Run ${step('show-ha')} to see the hosts. When the work is finished, run ${step('resume-ha')}.`,
    }),
  }),
  /** `blocksAllVms` means that the node has not reported its VMs since a cluster restore. */
  HA_NODE_NOT_REARMED: definePublishedCheck<{
    readonly node: string;
    readonly isAlive: boolean;
    readonly blocksAllVms: boolean;
  }>({
    guide: 'guides/vm-high-availability#confirm-that-a-host-is-off',
    action: 'list-hosts',
    example: [{ node: 'host-4', isAlive: false, blocksAllVms: false }],
    aboutItem: ({ node }) => toSymptom('rearm', node, toPart('node', node)),
    describe: (nodes) => ({
      severity: nodes.some(({ isAlive }) => !isAlive) ? 'critical' : 'warning',
      title: `${nodes.length === 1 ? `Host ${nodes[0]?.node} has` : `${nodes.length} hosts have`} not ${nodes.every(({ blocksAllVms }) => blocksAllVms) ? 'reported since a restore or a recovery' : 're-armed after a suspension of HA'}.`,
      impact: nodes.some(({ blocksAllVms }) => blocksAllVms)
        ? 'The cluster was restored or recovered, and a host may still run any HA VM under a suspension of HA. No HA VM can start or fail over.'
        : 'A disarmed host may still be running its HA VMs, so those VMs do not fail over.',
      evidence: describeFirst(nodes, ({ node, isAlive }) => `${node} is ${isAlive ? 'connected' : 'unreachable'}`),
      remedy: advice`Reconnect the host, which then re-arms automatically. Otherwise, power off its host and run ${step('confirm-host-off', null, 'NODE')}.`,
    }),
  }),
  VM_UNMANAGED: definePublishedCheck<{ readonly node: string; readonly count: number }>({
    guide: 'guides/restore-a-cluster#unmanaged-vms',
    action: 'list-hosts',
    example: [{ node: 'host-4', count: 2 }],
    aboutItem: ({ node }) => toSymptom('unmanaged-vms', node, toPart('node', node)),
    describe: (nodes) => ({
      severity: 'warning',
      title: `Unmanaged VMs were found on ${nodes.length === 1 ? `host ${nodes[0]?.node}` : `${nodes.length} hosts`}.`,
      impact:
        "The cluster does not adopt these VMs automatically, for example because it has not signed them. They use the host's resources, but belong to no project and have no backups. A VM that ran during a restore keeps its last security groups, but may not reach other hosts in an overlay network, and is blocked if another VM gets its address. Other unmanaged VMs have no overlay network.",
      evidence: describeFirst(nodes, ({ node, count }) => `${node}: ${pluralize(count, 'VM')}`),
      remedy: advice`Run ${step('list-vms', null, '--unmanaged')}, and adopt or discard each VM. If you do not know where a VM came from, check whether its host is compromised.`,
    }),
  }),
  /** `used` and `limit` are formatted amounts, such as "64 GiB". */
  PROJECT_OVER_QUOTA: definePublishedCheck<Readonly<Record<'project' | 'quota' | 'used' | 'limit', string>>>({
    guide: 'guides/projects#quotas',
    action: 'list-projects',
    example: [{ project: 'shop', quota: 'memory', used: '80 GiB', limit: '64 GiB' }],
    describe: (quotas) => ({
      severity: 'info',
      title: 'A project uses more than its quota.',
      impact: "The project's VMs keep running, but every request that needs more of the resource fails.",
      evidence: describeFirst(
        quotas,
        ({ project, quota, used, limit }) => `${project} (${quota}: ${used} of ${limit})`,
      ),
      remedy: advice`Delete or downsize VMs of the project, or raise the quota with ${step('edit-project', null, 'NAME')}.`,
    }),
  }),
  /** Lists only the VMs that no other check lists. */
  VM_UNAVAILABLE: definePublishedCheck<{ readonly vm: string; readonly host: string; readonly state: string }>({
    guide: 'guides/virtual-machines#states',
    action: 'list-vms',
    example: [{ vm: 'web1', host: 'host-4', state: 'stalled' }],
    describe: (vms) => ({
      severity: 'critical',
      title: `${countVms(vms, 'is', 'are')} ${vms.every(({ state }) => state === 'stalled') ? 'stalled' : 'unavailable'}.`,
      impact: 'A VM that should be running has not started yet, waits for its disks, or does not respond.',
      evidence: describeFirst(vms, ({ vm, host, state }) => `${vm} on ${host} is ${state}`),
      remedy: advice`Run ${stepForVms('show-vm', vms)} for the reason, and check the VM's storage pool.`,
    }),
  }),
};
