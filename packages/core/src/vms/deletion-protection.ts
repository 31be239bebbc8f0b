import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import type { VmSpec } from './vm';

/**
 * Throws `VM_PROTECTED` if a VM has deletion protection.
 *
 * @param action - Completes "cannot ... VM NAME", for example "delete".
 */
export const requireUnprotected = (
  { name, deletionProtection }: Pick<VmSpec, 'name' | 'deletionProtection'>,
  action: string,
): void => {
  if (deletionProtection !== true) return;
  throw new AppError('VM_PROTECTED', {
    message: `cannot ${action} VM ${name}, because the VM has deletion protection`,
    hint: advice`Turn off the protection first with ${step('edit-vm', name, '--no-deletion-protection')}.`,
  });
};
