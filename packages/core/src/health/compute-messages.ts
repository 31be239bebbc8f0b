/**
 * The messages of the health checks about VMs, storage pools and VM backups. Each check covers the whole cluster: it
 * names the first few resources and counts the rest. Part of `message-catalog.ts`.
 */

import { NFS_MOUNT_OPTIONS } from '../nodes/pool-file-system';
import { formatBytes, formatTime, pluralize } from '../text/format';
import { HA_STATE_TEXTS } from '../text/ha-states';
import type { HealthCheck } from './health-check';
import type { ReplicatedStorageFacts } from './replicated-storage-messages';

/** The VM states that need an operator, with their descriptions. */
export const FAILED_VM_STATES = {
  crashed: 'crashed',
  panicked: 'had a kernel panic',
  'out-of-space': 'is paused because its storage pool is full',
  'io-error': 'is paused after a disk error',
  missing: 'is missing',
} as const;

/** One directory of a storage pool. `node` is null for a directory that several nodes share. */
type PoolDirectory = { readonly pool: string; readonly node: string | null };

/** The nodes whose probes of `node` fail. `endpoint` is the WireGuard socket of `node`. */
type FailedPath = { readonly node: string; readonly endpoint: string; readonly from: readonly string[] };

/** The facts of the checks in `network-messages.ts`. */
export type NetworkFacts = {
  NETWORK_PEER_UNREACHABLE: readonly FailedPath[];
  NETWORK_PATH_MTU_LOW: readonly FailedPath[];
  NETWORK_OUTBOUND_BLOCKED: readonly { readonly node: string; readonly reason: string }[];
  NETWORK_SERVICE_FAILED: readonly { readonly node: string; readonly reason: string }[];
  NETWORK_APPLY_FAILED: readonly Readonly<Record<'network' | 'project' | 'node' | 'reason', string>>[];
  NETWORK_FALLBACK: readonly {
    readonly node: string;
    readonly mode: 'wireguard-go' | 'user';
    readonly missing: readonly string[];
  }[];
  NETWORK_RANGE_CONFLICT: readonly Readonly<Record<'network' | 'cidr' | 'node' | 'route', string>>[];
  NETWORK_PROXY_CONFLICT: readonly {
    readonly vm: string;
    readonly node: string;
    readonly networks: readonly string[];
  }[];
  VM_NETWORK_RESTART_NEEDED: readonly { readonly vm: string; readonly node: string }[];
};

/** The facts of the checks in `host-messages.ts`. */
export type HostFacts = {
  HOST_OPERATION_FAILED: readonly Readonly<Record<'host' | 'step' | 'reason', string>>[];
  HOST_DISK_FAILING: readonly {
    readonly host: string;
    readonly disk: string;
    readonly isFailing: boolean;
    readonly reasons: readonly string[];
  }[];
  HOST_DEVICE_MISSING: readonly { readonly host: string; readonly device: string; readonly reason: string }[];
  HOST_MIRROR_DEGRADED: readonly {
    readonly host: string;
    /** Null for the system mirror. */
    readonly pool: string | null;
    readonly state: string;
    readonly isReplaceable: boolean;
  }[];
  HOST_NFS_NOT_MOUNTED: readonly { readonly host: string; readonly pool: string; readonly source: string }[];
  HOST_CLUSTER_SHUTDOWN: readonly { readonly requestedBy: string; readonly isEmergency: boolean }[];
  HOST_NETWORK_DEGRADED: readonly { readonly host: string; readonly reason: string }[];
  HOST_REPLACEMENT_UNFINISHED: readonly { readonly host: string; readonly reason: string }[];
  HOST_SERVICE_FAILED: readonly { readonly host: string; readonly reason: string }[];
};

/** The facts of each check are a non-empty list in a stable order. */
export type ComputeFacts = NetworkFacts & HostFacts & ReplicatedStorageFacts & VmFacts;

type VmFacts = {
  VM_FAILED: readonly { readonly vm: string; readonly node: string; readonly state: keyof typeof FAILED_VM_STATES }[];
  VM_RESTORE_STALLED: readonly { readonly vm: string; readonly reason: string }[];
  VM_CHANGE_FAILING: readonly {
    readonly vm: string;
    readonly action: 'start' | 'stop' | 'update';
    readonly reason: string;
  }[];
  /** `isCertain` is false if a node that may have a copy did not respond. */
  IMAGE_UNAVAILABLE: readonly { readonly image: string; readonly canDownload: boolean; readonly isCertain: boolean }[];
  VM_HA_RESTART_FAILED: readonly { readonly vm: string; readonly reason: string }[];
  /** `vms` are the HA VMs that no other node could run if `node` failed. */
  VM_HA_CAPACITY_LOW: readonly { readonly node: string; readonly vms: readonly string[] }[];
  NODE_KVM_UNAVAILABLE: readonly { readonly node: string; readonly reason: string }[];
  NODE_WATCHDOG_FAILED: readonly { readonly node: string; readonly reason: string }[];
  /** One entry for each hold. `isActive` means that every node has disarmed. */
  HA_SUSPENDED: readonly { readonly reason: string; readonly by: string; readonly isActive: boolean }[];
  /** `blocksAllVms` means that the node has not reported its VMs since a cluster restore. */
  HA_NODE_NOT_REARMED: readonly { readonly node: string; readonly isAlive: boolean; readonly blocksAllVms: boolean }[];
  VM_UNMANAGED: readonly { readonly node: string; readonly count: number }[];
  VM_FIREWALL_NOT_ENFORCED: readonly { readonly vm: string; readonly reason: string }[];
  /** `isFull` means that writes can fail at any moment. */
  POOL_NEARLY_FULL: readonly (PoolDirectory & {
    readonly freeBytes: number;
    readonly totalBytes: number;
    readonly isFull: boolean;
  })[];
  POOL_UNUSABLE: readonly { readonly pool: string; readonly node: string; readonly reason: string }[];
  POOL_MOUNT_UNSAFE: readonly { readonly pool: string; readonly node: string; readonly reason: string }[];
  VM_BACKUP_REPOSITORY_CORRUPT: readonly {
    readonly id: string;
    readonly location: string;
    /** The corrupt backups, newest first. */
    readonly backups: readonly { readonly id: string; readonly vm: string }[];
  }[];
  VM_BACKUP_CHECK_OVERDUE: readonly { readonly id: string; readonly location: string }[];
  /** `nodes` have the repository's directory, and are not trusted. */
  VM_BACKUP_REPOSITORY_EXPOSED: readonly {
    readonly id: string;
    readonly pool: string;
    readonly nodes: readonly string[];
  }[];
  VM_BACKUP_MAINTENANCE_UNAVAILABLE: readonly { readonly replica: string }[];
  SITE_BACKUP_INCOMPLETE: readonly { readonly kind: 'file' | 'image'; readonly name: string }[];
  /** `used` and `limit` are formatted amounts, such as "64 GiB". */
  PROJECT_OVER_QUOTA: readonly Readonly<Record<'project' | 'quota' | 'used' | 'limit', string>>[];
  LOAD_BALANCER_UNHEALTHY: readonly { readonly name: string; readonly reason: string }[];
  VM_BACKUP_FAILED: readonly { readonly vm: string; readonly reason: string }[];
  /** `dueAtMs` is the first time of the schedule since which the VM has not been backed up. */
  VM_BACKUP_OVERDUE: readonly ({ readonly vm: string; readonly dueAtMs: number } & (
    | { readonly schedule: string }
    | { readonly policy: string }
  ))[];
};

const MAX_NAMED = 5;
/** A reason can come from a node, and notifications have size limits. */
const MAX_REASON_LENGTH = 300;

/** Describes the first few items, and counts the rest. */
export const describeFirst = <T>(items: readonly T[], describe: (item: T) => string): string => {
  const named = items.slice(0, MAX_NAMED).map(describe).join('; ');
  return items.length > MAX_NAMED ? `${named}; and ${items.length - MAX_NAMED} more` : named;
};
const shorten = (reason: string): string =>
  reason.length > MAX_REASON_LENGTH ? `${reason.slice(0, MAX_REASON_LENGTH)}…` : reason;

/** Returns a subject with its verb, such as "VM web has" or "3 VMs have". */
const countVms = (items: readonly { readonly vm: string }[], singular: string, plural = singular): string =>
  items.length === 1 ? `VM ${items[0]?.vm} ${singular}` : `${items.length} VMs ${plural}`;
const countPools = (items: readonly PoolDirectory[]): string => {
  const pools = new Set(items.map(({ pool }) => pool));
  return pools.size === 1 ? `Storage pool ${items[0]?.pool} is` : `${pools.size} storage pools are`;
};
/** Returns the VM's name for a command, or a placeholder if there are several VMs. */
const toVmArgument = (items: readonly { readonly vm: string }[]): string =>
  (items.length === 1 ? items[0]?.vm : undefined) ?? 'NAME';
const describeDirectory = ({ pool, node }: PoolDirectory): string => (node === null ? pool : `${pool} on ${node}`);

export const computeMessages = {
  VM_FAILED: (vms) => ({
    severity: 'warning',
    title: `${countVms(vms, 'has', 'have')} failed.`,
    impact:
      'A VM that crashed, had a kernel panic, was paused by full or failing storage, or exists on no node stays down until an operator acts.',
    evidence: describeFirst(vms, ({ vm, node, state }) => `${vm} on ${node} ${FAILED_VM_STATES[state]}`),
    remedy: `Find the cause with "quorate vm show ${toVmArgument(vms)}" and "quorate vm logs ${toVmArgument(vms)}". Then start a crashed VM, reset a panicked VM, or fix the storage and resume a paused VM. Delete a missing VM, and restore it from a backup if you need it. To leave the VM off, run "quorate vm poweroff ${toVmArgument(vms)}".`,
    subject: null,
  }),
  VM_CHANGE_FAILING: (vms) => ({
    severity: 'warning',
    title: `${countVms(vms, 'keeps', 'keep')} failing to start, stop or apply an edit.`,
    impact: 'The node could not apply the latest change of the VM. Quorate retries the change about once a minute.',
    evidence: describeFirst(vms, ({ vm, action, reason }) => `${vm} failed to ${action}: ${shorten(reason)}`),
    remedy: `Fix the cause that "quorate vm show ${toVmArgument(vms)}" reports. To give up on a start, run "quorate vm poweroff ${toVmArgument(vms)}".`,
    subject: null,
  }),
  VM_RESTORE_STALLED: (vms) => ({
    severity: 'critical',
    title: `${countVms(vms, 'is', 'are')} waiting for data from a backup.`,
    impact: 'An instant restore cannot continue. A guest stops responding when it reads data that is not copied yet.',
    evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${shorten(reason)}`),
    remedy: `Fix the cause that "quorate vm show ${toVmArgument(vms)}" reports. If the backup is corrupt, restore another backup.`,
    subject: null,
  }),
  IMAGE_UNAVAILABLE: (images) => ({
    severity: images.every(({ canDownload }) => canDownload) ? 'info' : 'warning',
    title: `${images.length === 1 ? `Image ${images[0]?.image} has` : `${images.length} images have`} no copy on a reachable node.`,
    impact:
      'A VM cannot be created from an image without a copy, unless the same file can still be downloaded from its URL.',
    evidence: describeFirst(
      images,
      ({ image, isCertain }) => `${image} (${isCertain ? 'no node has a copy' : 'some nodes did not respond'})`,
    ),
    remedy:
      'Start a node that has a copy, or download the image again with "quorate image copy". If all copies are lost, delete the image and create it again.',
    subject: null,
  }),
  VM_HA_RESTART_FAILED: (vms) => ({
    severity: 'critical',
    title: `High availability cannot restart ${vms.length === 1 ? `VM ${vms[0]?.vm}` : `${vms.length} VMs`}.`,
    impact:
      'An HA VM is down, because no node can run it, its starts fail, it keeps crashing, or a revert was interrupted.',
    evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${shorten(reason)}`),
    remedy: `If no node can run the VM, repair or add a node, or stop other VMs. Otherwise, fix the cause that "quorate vm show ${toVmArgument(vms)}" reports. The VM then starts automatically. After repeated crashes or an interrupted revert, run "quorate vm start ${toVmArgument(vms)}".`,
    subject: null,
  }),
  VM_HA_CAPACITY_LOW: (nodes) => ({
    severity: 'warning',
    title: `The cluster cannot restart all HA VMs if ${nodes.length === 1 ? `node ${nodes[0]?.node}` : `one of ${nodes.length} nodes`} fails.`,
    impact:
      'An HA VM can fail over only to a ready node that has its storage pools, satisfies its placement rules and has enough capacity.',
    evidence: describeFirst(
      nodes,
      ({ node, vms }) =>
        `without ${node}, ${vms[0]}${vms.length > 1 ? ` and ${pluralize(vms.length - 1, 'other VM')}` : ''} would stay down`,
    ),
    remedy:
      'Add a node to the shared storage pool, return a drained or cordoned node to service, or stop VMs that you do not need. Run "quorate cluster simulate --nodes NAME" to see why the VMs of a node could not restart.',
    subject: null,
  }),
  VM_FIREWALL_NOT_ENFORCED: (vms) => ({
    severity: 'warning',
    title: `The firewall rules of ${vms.length === 1 ? `VM ${vms[0]?.vm}` : `${vms.length} VMs`} are not enforced.`,
    impact: 'The VM was already running when the rules began to apply to it, and its node cannot filter its traffic.',
    evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${reason}`),
    remedy: 'Restart the VM on a node that can enforce security groups, or stop the VM.',
    subject: null,
  }),
  NODE_KVM_UNAVAILABLE: (nodes) => ({
    severity: 'warning',
    title: `VMs cannot use KVM on ${nodes.length === 1 ? `node ${nodes[0]?.node}` : `${nodes.length} nodes`}.`,
    impact:
      'Without KVM, VMs are emulated and many times slower. A node on which KVM has worked does not fall back to emulation, so its VMs may fail to start.',
    evidence: describeFirst(nodes, ({ node, reason }) => `${node}: ${reason}`),
    remedy:
      "Enable hardware virtualization in the host's firmware or hypervisor, and load the module kvm_intel or kvm_amd. The node repeats its test automatically. Then stop and start the emulated VMs. To accept emulation, set node.accel to tcg and restart quorate-agent on the node.",
    subject: null,
  }),
  HA_SUSPENDED: (holds) => ({
    severity: 'warning',
    title: holds[0]?.isActive ? 'High availability is suspended.' : 'High availability is being suspended.',
    impact: HA_STATE_TEXTS[holds[0]?.isActive ? 'suspended' : 'suspending'],
    evidence: describeFirst(holds, ({ reason, by }) => `${by}: ${reason}`),
    remedy: 'Run "quorate ha status" to see the nodes. When the work is finished, run "quorate ha resume".',
    subject: null,
  }),
  HA_NODE_NOT_REARMED: (nodes) => ({
    severity: nodes.some(({ isAlive }) => !isAlive) ? 'critical' : 'warning',
    title: `${nodes.length === 1 ? `Node ${nodes[0]?.node} has` : `${nodes.length} nodes have`} not ${nodes.every(({ blocksAllVms }) => blocksAllVms) ? 'reported since a restore or a recovery' : 're-armed after a suspension of HA'}.`,
    impact: nodes.some(({ blocksAllVms }) => blocksAllVms)
      ? 'The cluster was restored or recovered, and a node may still run any HA VM under a suspension of HA. No HA VM can start or fail over.'
      : 'A disarmed node may still be running its HA VMs, so those VMs do not fail over.',
    evidence: describeFirst(nodes, ({ node, isAlive }) => `${node} is ${isAlive ? 'connected' : 'unreachable'}`),
    remedy:
      'Reconnect the node, which then re-arms automatically. Otherwise, power off its host and run "quorate ha confirm-off NODE".',
    subject: null,
  }),
  NODE_WATCHDOG_FAILED: (nodes) => ({
    severity: 'warning',
    title: `The watchdog device is not armed on ${nodes.length === 1 ? `node ${nodes[0]?.node}` : `${nodes.length} nodes`}.`,
    impact:
      'The node runs HA VMs without its configured watchdog device. Self-fencing still works, but the host is not reset if it hangs.',
    evidence: describeFirst(nodes, ({ node, reason }) => `${node}: ${reason}`),
    remedy:
      "Load the device's driver without nowayout and with a timeout of at least 5 seconds, and make sure that no other program uses the device. The node retries every minute. To run without the device, remove node.watchdog_device and restart quorate-agent on the node.",
    subject: null,
  }),
  VM_UNMANAGED: (nodes) => ({
    severity: 'warning',
    title: `Unmanaged VMs were found on ${nodes.length === 1 ? `node ${nodes[0]?.node}` : `${nodes.length} nodes`}.`,
    impact:
      "The cluster does not adopt these VMs automatically, for example because it has not signed them. They use the node's resources, but belong to no project and have no backups. A VM that ran during a restore keeps its last security groups, but may not reach other nodes in an overlay network, and is blocked if another VM gets its address. Other unmanaged VMs have no overlay network.",
    evidence: describeFirst(nodes, ({ node, count }) => `${node}: ${pluralize(count, 'VM')}`),
    remedy:
      'Run "quorate vm unmanaged list", and adopt or discard each VM. If you do not know where a VM came from, check whether its node is compromised.',
    subject: null,
  }),
  POOL_MOUNT_UNSAFE: (directories) => ({
    severity: 'critical',
    title: `${countPools(directories)} mounted with unsafe NFS settings.`,
    impact:
      'These settings can corrupt VM disks. HA VMs in the pool cannot start on the affected nodes or fail over to them.',
    evidence: describeFirst(directories, (entry) => `${describeDirectory(entry)}: ${shorten(entry.reason)}`),
    remedy: `Drain the node, unmount the export, and mount it with the options "${NFS_MOUNT_OPTIONS}". Leave the kernel parameter nfs.recover_lost_locks off.`,
    subject: null,
  }),
  POOL_NEARLY_FULL: (directories) => ({
    severity: directories.some(({ isFull }) => isFull) ? 'critical' : 'warning',
    title: `${countPools(directories)} nearly full.`,
    impact: 'VM disks grow as guests write to them. When a storage pool is full, the VMs that write to it are paused.',
    evidence: describeFirst(
      directories,
      (entry) =>
        `${describeDirectory(entry)} has ${formatBytes(entry.freeBytes)} of ${formatBytes(entry.totalBytes)} free`,
    ),
    remedy:
      'Enlarge the file system, delete VMs, snapshots or VM backups that you do not need, or migrate VMs to another pool. Run "quorate pool show NAME" to see what uses the space.',
    subject: null,
  }),
  POOL_UNUSABLE: (directories) => ({
    severity: 'critical',
    title: `${countPools(directories)} unusable on ${pluralize(new Set(directories.map(({ node }) => node)).size, 'node')}.`,
    impact:
      'A node cannot start VMs from a storage pool that it cannot access, and its running VMs may hang or be paused. Its HA VMs wait too, unless another node can use the pool and the pool is on Ceph, NFS 4.1 or NFS 4.2.',
    evidence: describeFirst(directories, (entry) => `${describeDirectory(entry)}: ${shorten(entry.reason)}`),
    remedy:
      "On the node, check that the pool's file system is mounted and responds, and that Quorate can access the directory. For an RBD pool, check Ceph's status, the key and the node's packages. The pool then becomes usable automatically.",
    subject: null,
  }),
  VM_BACKUP_REPOSITORY_CORRUPT: (repositories) => {
    const count = repositories.reduce((sum, { backups }) => sum + backups.length, 0);
    const corruptTitle = `${count === 1 ? 'A VM backup is' : `${count} VM backups are`} corrupt.`;
    return {
      severity: 'warning',
      title: count === 0 ? 'A repository of VM backups failed its check.' : corruptTitle,
      impact:
        'The storage of a repository has lost or changed data. A corrupt backup cannot be restored completely, and does not count as coverage. New backups store the lost data again if a VM still has it.',
      evidence: describeFirst(repositories, ({ id, location, backups }) => {
        const named = describeFirst(backups, (backup) => `backup ${backup.id} of ${backup.vm}`);
        return `repository ${id} in ${location} (${named || 'no backup is known to be affected'})`;
      }),
      remedy:
        'Check the storage, and back up the VMs again. Delete the backups that "quorate vm backup list" still shows as corrupt. The check passes after the next daily check, or after "quorate vm backup repository check ID".',
      subject: null,
    };
  },
  VM_BACKUP_CHECK_OVERDUE: (repositories) => ({
    severity: 'warning',
    title: 'A repository of VM backups has not been checked for two days.',
    impact: 'Without the daily check, corruption of older backups stays unnoticed until a restore needs them.',
    evidence: describeFirst(repositories, ({ id, location }) => `repository ${id} in ${location}`),
    remedy:
      'Run "quorate job list --kind vm.backup-scrub" to see whether the jobs fail or wait, and make the destination reachable. If the destination no longer exists, delete its backups from the list.',
    subject: null,
  }),
  VM_BACKUP_REPOSITORY_EXPOSED: (repositories) => ({
    severity: 'warning',
    title: 'A node that is not trusted can delete VM backups.',
    impact:
      'Root on a node can delete every repository in the storage pools of that node, including the backups of VMs on other nodes. Quorate stores no further backups in these repositories.',
    evidence: describeFirst(
      repositories,
      ({ id, pool, nodes }) => `repository ${id} in storage pool ${pool} (${describeFirst(nodes, (n) => `node ${n}`)})`,
    ),
    remedy:
      'If the node may read and delete all backups, run "quorate node trust NAME". Otherwise, restrict a shared pool to trusted nodes with "quorate pool set POOL --node NAME", and export its directory only to them. Alternatively, back up to the object store or a trusted node, copy the existing backups there with "quorate vm backup copy ID", and delete the originals. This check then clears when their recovery period has ended.',
    subject: null,
  }),
  VM_BACKUP_MAINTENANCE_UNAVAILABLE: (replicas) => ({
    severity: 'warning',
    title: 'No trusted host can maintain the repositories of VM backups.',
    impact: 'Backups and restores work, but prunes, checks and copies fail, so deleted backups keep using space.',
    evidence: describeFirst(replicas, ({ replica }) => `restic is missing on replica ${replica} and all trusted nodes`),
    remedy:
      'Run "apt install restic" on every replica, or trust a node that has restic with "quorate node trust NAME".',
    subject: null,
  }),
  PROJECT_OVER_QUOTA: (quotas) => ({
    severity: 'warning',
    title: 'A project uses more than its quota.',
    impact: "The project's VMs keep running, but every request that needs more of the resource fails.",
    evidence: describeFirst(quotas, ({ project, quota, used, limit }) => `${project} (${quota}: ${used} of ${limit})`),
    remedy: 'Delete or downsize VMs of the project, or raise the quota with "quorate project set NAME".',
    subject: null,
  }),
  SITE_BACKUP_INCOMPLETE: (missing) => ({
    severity: 'warning',
    title: 'Some files or images have no backup in the object store.',
    impact:
      'A file or image has not been uploaded for more than an hour, so it would not survive the loss of all hosts.',
    evidence: describeFirst(missing, ({ kind, name }) => `${kind} ${name}`),
    remedy:
      'Run "quorate site upload" to retry the upload and see its errors. After the loss of all hosts, run "quorate site restore" first.',
    subject: null,
  }),
  LOAD_BALANCER_UNHEALTHY: (balancers) => ({
    severity: 'warning',
    title: `${balancers.length === 1 ? `Load balancer ${balancers[0]?.name} is` : `${balancers.length} load balancers are`} unhealthy.`,
    impact: 'Connections fail if a load balancer has no healthy backend, or if a node cannot listen on its port.',
    evidence: describeFirst(balancers, ({ name, reason }) => `${name}: ${shorten(reason)}`),
    remedy:
      'Run "quorate load-balancer show NAME". Check that the backend VMs run, have matching labels and accept connections on the target port. If another process uses the published port, stop that process or publish a different port.',
    subject: null,
  }),
  VM_BACKUP_FAILED: (vms) => ({
    severity: 'warning',
    title: `${countVms(vms, 'could')} not be backed up.`,
    impact:
      'The latest backup of the VM failed or did not pass verification, so recent changes to its disks may not be recoverable.',
    evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${shorten(reason)}`),
    remedy: `Fix the cause, and run "quorate vm backup create ${toVmArgument(vms)}". The check passes after the next successful backup of the VM. After a failed verification, that backup must be verified.`,
    subject: null,
  }),
  VM_BACKUP_OVERDUE: (vms) => ({
    severity: 'warning',
    title: `${countVms(vms, 'is', 'are')} overdue for a scheduled backup.`,
    impact: 'A backup policy or schedule was due more than six hours ago, and has not backed up the VM since then.',
    evidence: describeFirst(
      vms,
      ({ vm, dueAtMs, ...source }) =>
        `${vm} was due at ${formatTime(dueAtMs)} (${'policy' in source ? `policy ${source.policy}` : `schedule ${source.schedule}`})`,
    ),
    remedy: `Run "quorate job list --kind vm.backup" to see whether the jobs fail or wait. To back up the VM now, run "quorate vm backup create ${toVmArgument(vms)}".`,
    subject: null,
  }),
} satisfies { [Code in keyof VmFacts]: (facts: VmFacts[Code]) => Omit<HealthCheck, 'code'> };
