// The health checks about VM backups and their repositories.

import { advice, step } from '../../steps/advice';
import { formatTime } from '../../text/format';
import { definePublishedCheck } from '../declaration';
import { countVms, describeFirst, shorten, stepForVms } from '../format-list';
import { OBJECT_STORE, type Placement, toPart, toSymptom } from '../parts';

export const vmBackupChecks = {
  VM_BACKUP_REPOSITORY_CORRUPT: definePublishedCheck<{
    readonly id: string;
    readonly location: string;
    /** The corrupt backups, newest first. */
    readonly backups: readonly { readonly id: string; readonly vm: string }[];
  }>({
    guide: 'guides/vm-backup-repositories#corrupt-backups',
    action: 'show-vm-backups',
    example: [{ id: '3fa85f645717', location: 'the object store', backups: [{ id: 'k3v9x2m7q1zc', vm: 'web1' }] }],
    describe: (repositories) => {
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
        remedy: advice`Check the storage, and back up the VMs again. Delete the backups that ${step('show-vm-backups')} still shows as corrupt. The check passes after the next daily check, or after ${step('check-backup-repository', null, 'ID')}.`,
      };
    },
  }),
  /** An entry is a repository whose daily check is late, or a replica that finds no trusted host with restic. */
  VM_BACKUP_MAINTENANCE_FAILING: definePublishedCheck<
    { readonly id: string; readonly location: string } | { readonly replica: string }
  >({
    guide: 'guides/vm-backup-repositories#check-a-repository',
    action: 'show-vm-backups',
    example: [{ id: '3fa85f645717', location: 'the object store' }],
    about: () => toSymptom('backup-repositories', null, OBJECT_STORE),
    describe: (entries) => ({
      severity: 'warning',
      title: 'A repository of VM backups is not being checked or pruned.',
      impact:
        'Corruption of older backups stays unnoticed until a restore needs them, and deleted backups may keep using space.',
      evidence: describeFirst(entries, (entry) =>
        'replica' in entry
          ? `restic is missing on host ${entry.replica} and all trusted hosts`
          : `repository ${entry.id} in ${entry.location} has not been checked for two days`,
      ),
      remedy: entries.some((entry) => 'replica' in entry)
        ? advice`Run "apt install restic" on every control plane host, or trust a host that has restic with ${step('trust-host', null, 'NAME')}.`
        : advice`Run ${step('list-jobs', null, '--kind vm.backup-scrub')} to see whether the jobs fail or wait, and make the destination reachable. If the destination no longer exists, delete its backups from the list.`,
    }),
  }),
  SITE_BACKUP_INCOMPLETE: definePublishedCheck<{ readonly kind: 'file' | 'image'; readonly name: string }>({
    guide: 'guides/disaster-recovery#files-and-images',
    action: 'show-site-recovery',
    example: [{ kind: 'image', name: 'golden' }],
    about: () => toSymptom('site-backup', null, OBJECT_STORE),
    describe: (missing) => ({
      severity: 'warning',
      title: 'Some files or images have no backup in the object store.',
      impact:
        'A file or image has not been uploaded for more than an hour, so it would not survive the loss of all hosts.',
      evidence: describeFirst(missing, ({ kind, name }) => `${kind} ${name}`),
      remedy: advice`Run "quorate cluster site upload" to retry the upload and see its errors. After the loss of all hosts, run ${step('restore-site')} first.`,
    }),
  }),
  VM_BACKUP_FAILED: definePublishedCheck<{ readonly vm: string; readonly reason: string }>({
    guide: 'guides/vm-backups#health-checks',
    action: 'show-vm-backups',
    example: [{ vm: 'web1', reason: 'storage pool local is full' }],
    aboutItem: ({ vm }) => placeVmBackup('backup', vm),
    describe: (vms) => ({
      severity: 'warning',
      title: `${countVms(vms, 'could')} not be backed up.`,
      impact:
        'The latest backup of the VM failed or did not pass verification, so recent changes to its disks may not be recoverable.',
      evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${shorten(reason)}`),
      remedy: advice`Fix the cause, and run ${stepForVms('back-up-vm', vms)}. The check passes after the next successful backup of the VM. After a failed verification, that backup must be verified.`,
    }),
  }),
  /** `dueAtMs` is the first time of the schedule since which the VM has not been backed up. */
  VM_BACKUP_OVERDUE: definePublishedCheck<
    { readonly vm: string; readonly dueAtMs: number; readonly isPaused?: boolean } & (
      | { readonly schedule: string }
      | { readonly policy: string }
    )
  >({
    guide: 'guides/vm-backups#health-checks',
    action: 'list-backup-policies',
    example: [{ vm: 'web1', schedule: 'web1-nightly', dueAtMs: Date.UTC(2026, 5, 6, 3) }],
    aboutItem: ({ vm }) => placeVmBackup('backup-schedule', vm),
    describe: (vms) => ({
      severity: 'warning',
      title: `${countVms(vms, 'is', 'are')} overdue for a scheduled backup.`,
      impact: 'A backup policy or schedule was due more than six hours ago, and has not backed up the VM since then.',
      evidence: describeFirst(
        vms,
        ({ vm, dueAtMs, isPaused, ...source }) =>
          `${vm} was due at ${formatTime(dueAtMs)} (${'policy' in source ? `policy ${source.policy}` : `schedule ${source.schedule}`}${isPaused ? ', which is paused' : ''})`,
      ),
      remedy: vms.every(({ isPaused }) => isPaused)
        ? advice`Resume the policy or the schedule. If the VM needs no backups, run ${stepForVms('edit-vm', vms, '--no-needs-backup')}.`
        : advice`Run ${step('list-jobs', null, '--kind vm.backup')} to see whether the jobs fail or wait. To back up the VM now, run ${stepForVms('back-up-vm', vms)}.`,
    }),
  }),
  VM_BACKUP_SAME_LOCATION: definePublishedCheck<{ readonly vm: string }>({
    guide: 'guides/vm-backups#backup-location',
    action: 'list-backup-policies',
    example: [{ vm: 'web1' }],
    describe: (vms) => ({
      severity: 'warning',
      title: `${countVms(vms, 'has', 'have')} no backup on separate storage.`,
      impact: 'The loss of one host or one storage pool would destroy both the disks and all recent backups.',
      evidence: describeFirst(vms, ({ vm }) => `the backups of ${vm} are stored with its disks`),
      remedy: advice`Configure an object store, trust another host with ${step('trust-host', null, 'NAME')}, or back up to a shared pool that holds none of the disks. Then run ${stepForVms('back-up-vm', vms)}.`,
    }),
  }),
  /** `nodes` have the repository's directory, and are not trusted. */
  VM_BACKUP_REPOSITORY_EXPOSED: definePublishedCheck<{
    readonly id: string;
    readonly pool: string;
    readonly nodes: readonly string[];
  }>({
    guide: 'guides/vm-backup-repositories#backups-on-hosts-that-are-not-trusted',
    example: [{ id: '3fa85f645717', pool: 'nas', nodes: ['rack-4'] }],
    describe: (repositories) => ({
      severity: 'warning',
      title: 'A host that is not trusted can delete VM backups.',
      impact:
        'Root on a host can delete every repository in the storage pools of that host, including the backups of VMs on other hosts. Quorate stores no further backups in these repositories.',
      evidence: describeFirst(
        repositories,
        ({ id, pool, nodes }) =>
          `repository ${id} in storage pool ${pool} (${describeFirst(nodes, (n) => `host ${n}`)})`,
      ),
      remedy: advice`If the host may read and delete all backups, run ${step('trust-host', null, 'NAME')}. Otherwise, restrict a shared pool to trusted hosts with ${step('edit-pool', null, 'POOL --node NAME')}, and export its directory only to them. Alternatively, back up to the object store or a trusted host, copy the existing backups there with ${step('copy-vm-backup', null, 'ID')}, and delete the originals. This check then clears when their recovery period has ended.`,
    }),
  }),
};

const placeVmBackup = (topic: string, vm: string): Placement => ({
  ...toSymptom(topic, vm, toPart('vm', vm), toPart('stall', vm), OBJECT_STORE),
  nextStep: { action: 'show-vm-backups', target: null },
});
