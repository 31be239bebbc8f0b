/** Asks the cluster what an action would do to VMs, before a command asks for a confirmation. */
import { MAX_PLANNED_VMS, toRejectionError, type VmAction, VmActionPlanSchema } from '@quorate/core/api/vm-plans';
import type { AppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';

/** Prints the effects on each VM, and returns the errors of the VMs on which the action is not possible, by name. */
export const printPlans = async (session: Session, names: readonly string[], action: VmAction) => {
  const client = await session.connect();
  const rejections = new Map<string, AppError>();
  for (let offset = 0; offset < names.length; offset += MAX_PLANNED_VMS) {
    const input = { names: names.slice(offset, offset + MAX_PLANNED_VMS), action };
    const { vms } = await client.request(VmActionPlanSchema, (api, call) => api.vms.planAction.query(input, call));
    for (const [index, { name, rejection, effects }] of vms.entries()) {
      if (effects.length > 0) session.terminal.err(`${name}: ${effects.join(' ')}\n`);
      if (rejection !== null) rejections.set(input.names[index] ?? name, toRejectionError(rejection));
    }
  }
  return rejections;
};

/** Prints the effects on one VM, or throws the error with which the cluster would reject the action. */
export const requirePossible = async (session: Session, name: string, action: VmAction): Promise<void> => {
  const [rejection] = (await printPlans(session, [name], action)).values();
  if (rejection !== undefined) throw rejection;
};
