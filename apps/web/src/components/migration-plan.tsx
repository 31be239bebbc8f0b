import { describePlannedMigration, isDowntime, type PlannedMigration } from '@quorate/core/vms/downtime';
import { StatusLabel } from '../ui/status-label';

/** Lists what a migration or a drain does with each VM, starting with the VMs that have downtime. */
export const MigrationPlan = ({ vms }: { readonly vms: readonly PlannedMigration[] }) => (
  <ul aria-label="Plan" className="flex flex-col gap-2">
    {vms
      .toSorted((a, b) => Number(isDowntime(b.method)) - Number(isDowntime(a.method)))
      .map((vm) => (
        <li key={vm.name} className="flex flex-col items-start gap-0.5 wrap-anywhere">
          <StatusLabel tone={isDowntime(vm.method) ? 'warning' : 'neutral'}>{vm.method}</StatusLabel>
          <span>
            VM <span className="font-medium">{vm.name}</span> {describePlannedMigration(vm)}.
          </span>
        </li>
      ))}
  </ul>
);
