import type { RoleHolder } from '@quorate/core/access/project-access';
import { canManageProject } from '@quorate/core/access/project-access';
import type { Vm } from '@quorate/core/api/vms';
import { ArrowRightLeft, Play, Power, PowerOff, RotateCw, Trash2 } from 'lucide-react';
import type { BulkAction } from '../../components/bulk/bulk-action';
import type { ApiClient } from '../../lib/api-context';
import { getBlockedReason, type VmOperation } from './describe-vm';

/**
 * Returns the bulk actions of the VM list.
 *
 * @param isSelected - Whether the user has selected a VM. Actions that can lose data apply only to selected VMs, and
 *   never to all results of a filter.
 */
export const listVmBulkActions = (
  api: ApiClient,
  isSelected: (vm: Vm) => boolean,
  roles: RoleHolder,
): readonly BulkAction<Vm>[] => {
  const allows = (operation: VmOperation) => (vm: Vm) =>
    canManageProject(roles, vm.metadata.project) && getBlockedReason(vm, operation) === null;
  return [
    {
      verb: 'Start',
      done: 'starting',
      icon: Play,
      consequence: 'Each selected VM is started on its node.',
      word: null,
      isHarmless: true,
      appliesTo: allows('start'),
      run: ({ metadata: { fullName: name } }, idempotency) => api.vms.start.mutate({ name }, idempotency),
    },
    {
      verb: 'Shut down',
      done: 'shutting down',
      icon: Power,
      consequence:
        'Each selected VM receives an ACPI shutdown request. A VM that does not shut down within two minutes keeps running and reports an error.',
      word: null,
      appliesTo: allows('shutdown'),
      run: ({ metadata: { fullName: name } }, idempotency) => api.vms.stop.mutate({ name }, idempotency),
    },
    {
      verb: 'Reboot',
      done: 'rebooting',
      icon: RotateCw,
      consequence:
        'Each selected VM shuts down and starts again with its pending changes. The VMs reboot concurrently, not one after another.',
      word: null,
      appliesTo: allows('reboot'),
      run: ({ metadata: { fullName: name } }, idempotency) => api.vms.reboot.mutate({ name }, idempotency),
    },
    {
      verb: 'Migrate',
      done: 'migrating',
      icon: ArrowRightLeft,
      consequence:
        'Each selected VM is migrated to the best other host that its placement rules allow. Disks that are not in a shared pool are copied. A running VM that would need downtime is not migrated, and is listed with the reason.',
      word: null,
      appliesTo: (vm) => roles.role !== 'member' && allows('migrate')(vm),
      run: ({ metadata: { fullName: name } }, idempotency) => api.vms.migrate.mutate({ name }, idempotency),
    },
    {
      verb: 'Power off',
      done: 'powering off',
      icon: PowerOff,
      consequence: 'Each selected VM stops immediately. Data that a guest has not written to its disks is lost.',
      word: null,
      appliesTo: (vm) => isSelected(vm) && allows('stop')(vm),
      run: ({ metadata: { fullName: name } }, idempotency) => api.vms.stop.mutate({ name, force: true }, idempotency),
    },
    {
      verb: 'Delete',
      done: 'being deleted',
      icon: Trash2,
      consequence:
        'Each selected VM is powered off and permanently deleted, together with its disks and snapshots. Its backups are kept.',
      word: 'delete',
      appliesTo: (vm) => isSelected(vm) && allows('delete')(vm),
      run: ({ metadata: { fullName: name, id } }, idempotency) =>
        api.vms.delete.mutate({ name, confirm: name, expectedId: id }, idempotency),
    },
  ];
};
