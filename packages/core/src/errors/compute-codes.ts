/** The error codes for nodes, storage pools, images and VMs. `codes.ts` merges them into the full error table. */
import { advice, step } from '../steps/advice';
import type { ErrorDefinition } from './error-definition';

const conflict = { http: 409, trpc: 'CONFLICT', exit: 65 } as const;

export const computeErrors = {
  NODE_PEER_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'Allow TCP connections between the hosts on node.transfer_ports, and check node.transfer_address.',
  },
  NODE_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: advice`Check that the host is running and can reach the control plane hosts. Run ${step('list-nodes')} to see its status.`,
  },
  NODE_UNSCHEDULABLE: {
    ...conflict,
    remedy: 'Choose another host, or fix the problem described in the error message.',
  },
  DATA_LOSS_NOT_ALLOWED: {
    ...conflict,
    remedy: advice`Review the change with ${step('apply-manifest', null, '--diff')}. To accept the loss, pass --allow-data-loss (allowDataLoss in the API).`,
  },
  CONSEQUENCES_NOT_ACCEPTED: {
    http: 412,
    trpc: 'PRECONDITION_FAILED',
    exit: 64,
    remedy:
      'To accept this, repeat the command with --yes, or the request with acceptConsequences set to data.confirmation.',
  },
  DOWNTIME_NOT_ALLOWED: {
    ...conflict,
    remedy:
      'No guest was interrupted. Remove the cause, or review the current plan and accept its downtime with --allow-downtime (allowDowntime in the API, allow_restart in OpenTofu).',
  },
  DRAIN_INCOMPLETE: {
    ...conflict,
    remedy: advice`Do not reboot the host yet. Review the remaining VMs with ${step('drain-host', null, 'NAME --dry-run')}, and start the maintenance again.`,
  },
  TASK_INTERRUPTED: {
    ...conflict,
    remedy: advice`A failover or a later request has ended the task. Check the VM with ${step('show-vm', null, 'NAME')}, and repeat the request if you still need it.`,
  },
  QEMU_MISSING: { ...conflict, remedy: 'Run "sudo quorated node enable" on that host. The command installs QEMU.' },
  QEMU_FAILED: {
    http: 502,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 70,
    remedy: 'Fix the problem that QEMU reported, then retry.',
  },
  PROJECT_RESTRICTED: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy: advice`Use a pool, bridge, VLAN or port that ${step('show-project')} lists, or ask an administrator to allow more.`,
  },
  BACKUP_RETAINED: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy: 'Wait until the retention of the VM backup ends, or ask an administrator to delete the backup.',
  },
  BACKUP_LOCATION_UNTRUSTED: {
    ...conflict,
    remedy: advice`Use the object store or a trusted host, restrict the storage pool to trusted hosts, or run ${step('trust-host', null, 'NAME')}.`,
  },
  VM_PROTECTED: {
    ...conflict,
    remedy: advice`Turn off deletion protection first with ${step('edit-vm', null, 'NAME --no-deletion-protection')}.`,
  },
  VM_BUSY: {
    ...conflict,
    exit: 75,
    remedy: advice`Another job is in progress for this VM. Find the job with ${step('show-vm')}, then wait for it or cancel it.`,
  },
  VM_STATE: {
    ...conflict,
    remedy: advice`The VM does not allow this operation in its current state. Check the state with ${step('show-vm')}.`,
  },
  VM_UNREACHABLE: {
    ...conflict,
    remedy:
      'Check that the guest has booted, that it listens on the port, and that its security groups allow the port.',
  },
  VM_SHUTDOWN_TIMEOUT: {
    ...conflict,
    remedy: advice`Shut down the VM from inside the guest, use a longer timeout, or power it off with ${step('power-off-vm')}.`,
  },
  POOL_FULL: {
    http: 507,
    trpc: 'PRECONDITION_FAILED',
    exit: 73,
    remedy: advice`Free up space in the storage pool, choose another pool (${step('list-pools')}), or migrate a VM with ${step('migrate-vm', null, 'NAME --pool OTHER')}.`,
  },
  POOL_UNUSABLE: {
    ...conflict,
    exit: 73,
    remedy:
      'Make sure that the directory of the storage pool exists on the host, is mounted and is writable by Quorate.',
  },
  POOL_UNSAFE_FOR_HA: {
    ...conflict,
    remedy:
      'Mount the pool with the options "vers=4.2,hard" or "vers=4.1,hard" on every host, and leave nfs.recover_lost_locks off. Otherwise, use another pool or disable high availability for the VM.',
  },
  RESTIC_MISSING: {
    ...conflict,
    exit: 69,
    remedy: 'Install restic 0.14 or newer on all hosts, for example with "apt install restic". No restart is required.',
  },
  RESTIC_FAILED: {
    ...conflict,
    remedy: 'See the output of restic in the error message. If data is missing or corrupt, check the repository.',
  },
  REPOSITORY_MISSING: {
    ...conflict,
    remedy: 'Make sure that the backup destination is mounted, and that the repository was not moved or deleted.',
  },
  REPOSITORY_UNUSABLE: {
    ...conflict,
    exit: 73,
    remedy: 'Make sure that the backup destination exists, is mounted and is writable by Quorate.',
  },
  SITE_RESTORE_INCOMPLETE: {
    ...conflict,
    remedy: advice`Fix the reported causes, and run ${step('restore-site')} again. The command restores only what is missing.`,
  },
  INSTANT_RESTORE_FAILED: {
    ...conflict,
    exit: 65,
    remedy: 'Power off the VM. Fix the reported cause, and restore a backup again.',
  },
  REPOSITORY_FULL: {
    http: 507,
    trpc: 'PRECONDITION_FAILED',
    exit: 73,
    remedy:
      'Free up space at the backup destination. Deleted VM backups keep their space until root on a control plane host runs "quorated backup purge --vms". If that frees too little, delete backups first.',
  },
  REPOSITORY_LOCKED: {
    ...conflict,
    remedy: 'Retry after the other operation has finished. Quorate removes stale locks automatically.',
  },
  REPOSITORY_PASSWORD_INVALID: {
    ...conflict,
    remedy: 'The repository may belong to another cluster. Choose another destination, or recover that cluster.',
  },
  REPOSITORY_CORRUPT: {
    ...conflict,
    exit: 65,
    remedy: advice`Run ${step('show-vm-backups')} to see which backups are corrupt. Check the storage, and back up again.`,
  },
  IMAGE_INVALID: {
    http: 422,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy: 'Use a qcow2, raw or ISO image that has no backing file or external data file.',
  },
  OVA_INVALID: {
    http: 422,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy: advice`Export a single VM as an OVA file, or import its disk with ${step('create-image')}.`,
  },
  IMPORT_SOURCE_INVALID: {
    http: 422,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy: 'Create the source again with "vzdump ID" or "virsh dumpxml --inactive NAME", and copy all of it.',
  },
  LIBGUESTFS_MISSING: {
    ...conflict,
    remedy: 'Run "sudo apt-get install --no-install-recommends libguestfs0" on one of these hosts.',
  },
  IMPORT_NOT_CONFIRMED: {
    ...conflict,
    remedy: advice`Shut down the source of the imported VM, and then run ${step('confirm-vm-import')}.`,
  },
  IMPORT_BOOT_TEST_FAILED: {
    ...conflict,
    remedy: 'The VM exists. Keep its source, and check the firmware, the disk bus and the boot order of the VM.',
  },
  VOLUME_ENCRYPTED: {
    ...conflict,
    remedy: advice`Restore the backup as a new VM with ${step('restore-vm')}, and unlock the volume in that VM.`,
  },
  FILE_SYSTEM_UNREADABLE: {
    ...conflict,
    remedy: advice`Try another backup, or restore this backup as a new VM with ${step('restore-vm')}.`,
  },
  FILE_RESTORE_ENDED: { ...conflict, remedy: 'Retry. The backup is opened again automatically.' },
  BACKUP_VERIFICATION_FAILED: {
    ...conflict,
    remedy: advice`Run ${step('show-vm-backup')} to see the verification result. If the VM itself is the cause, fix it and create a new backup.`,
  },
  IN_USE: {
    ...conflict,
    remedy: 'The resource is still in use. Delete or move the resources listed in the error message first.',
  },
} as const satisfies Record<string, ErrorDefinition>;
