/** Plans one action for each of several VMs. See "Plans" in ../DESIGN.md. */
import type { PlanVmActionInput, VmAction, VmPlan } from '@quorate/core/api/vm-plans';
import { getBlockedReason, type VmOperation } from '@quorate/core/descriptions/blocked-operations';
import { AppError } from '@quorate/core/errors/app-error';
import { toFullName } from '@quorate/core/resources/names';
import type { ApiServices } from '../../../platform/rpc/services';
import { diskInUseError } from '../lifecycle/disk-tasks';
import { type Caller, dryRun, toPlan } from './dry-run';

type Services = Pick<ApiServices, 'vmBackups' | 'vms'>;

/** A plan can wait for a host that does not respond. */
const CONCURRENT_PLANS = 10;

/** The API accepts these requests in a state in which they would change nothing, or in which their job would fail. */
const STATE_DEPENDENT: Partial<Record<VmAction['type'], VmOperation>> = {
  start: 'start',
  shutdown: 'shutdown',
  stop: 'stop',
  reboot: 'reboot',
  migrate: 'migrate',
  snapshot: 'snapshot',
  revert: 'snapshot',
  backup: 'snapshot',
  'delete-disk': 'resize',
};

const listEffects = async (
  { vms, vmBackups }: Services,
  { name, action }: { readonly name: string; readonly action: VmAction },
  caller: Caller,
): Promise<string[]> => {
  const operation = STATE_DEPENDENT[action.type];
  const reason = operation && getBlockedReason(await vms.get(name, caller.signal), operation);
  if (reason) throw new AppError('VM_STATE', { message: reason });
  switch (action.type) {
    case 'start':
      return dryRun(caller, (context) => vms.start({ name }, context));
    case 'shutdown':
      return dryRun(caller, (context) => vms.stop({ name, force: false }, context));
    case 'stop':
      // A power-off cancels a waiting job during its checks, so it has no dry run.
      return vms.listPowerConsequences(name).map(({ message }) => message);
    case 'reboot':
      return dryRun(caller, (context) => vms.reboot({ name }, context));
    case 'migrate':
      return dryRun(caller, (context) => vms.migrate({ name }, context));
    case 'delete':
      return dryRun(caller, (context) => vms.startDeletion({ name, confirm: name }, context));
    case 'enable-ha':
      return dryRun(caller, (context) => vms.update({ name, spec: { ha: true } }, context));
    case 'undo-restore':
      return dryRun(caller, (context) => vms.undoRestore({ name, confirm: name }, context));
    case 'snapshot':
      return dryRun(caller, (context) => vms.snapshot({ ...action, name }, context));
    case 'revert':
      return dryRun(caller, (context) => vms.revert({ ...action, name }, context));
    case 'attach-disk':
      return dryRun(caller, (context) => vms.attachDisk({ name, disk: action.disk }, context));
    case 'detach-disk':
      return dryRun(caller, (context) => vms.detachDisk({ name, disk: action.disk }, context));
    case 'delete-disk': {
      const { disk } = action;
      // The request is accepted, and its job then fails on the host.
      const { unusedDisks } = (await vms.get(name, caller.signal)).status;
      if (unusedDisks?.some(({ slot, isPending }) => slot === disk && isPending)) throw diskInUseError(name, disk);
      return dryRun(caller, (context) => vms.deleteDisk({ name, disk, confirm: name }, context));
    }
    case 'set-devices':
      return dryRun(caller, (context) => vms.update({ name, spec: { devices: action.devices } }, context));
    case 'clone': {
      const as = toFullName(action.as, (await vms.get(name, caller.signal)).metadata.project);
      return dryRun(caller, (context) => vms.clone({ ...action, name, as }, context));
    }
    case 'backup':
      return vmBackups.describeNewBackup({ vm: name, destination: action }, caller.signal);
  }
};

/** Returns the plans in the order of `names`, and changes nothing. */
export const planAction = async (services: Services, { names, action }: PlanVmActionInput, caller: Caller) => {
  const planOne = (name: string) => toPlan(name, listEffects(services, { name, action }, caller), caller.signal);
  const vms: VmPlan[] = [];
  for (let offset = 0; offset < names.length; offset += CONCURRENT_PLANS)
    vms.push(...(await Promise.all(names.slice(offset, offset + CONCURRENT_PLANS).map(planOne))));
  return { vms };
};
