/** Returns a VM to the disks that an in-place restore keeps until its copy is complete. */

import type { UndoRestoreInput } from '@quorate/core/api/vm-instant-restore';
import { AppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { advice, step } from '@quorate/core/steps/advice';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { getKeptVolumes, listReleasedVolumes } from '@quorate/core/vm-backups/instant-restore';
import { requireUnprotected } from '@quorate/core/vms/deletion-protection';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { VmRecord } from '../../resources/definitions/vm';
import { type ChangeHooks, type ChangePlan, createChangeFactory } from '../lifecycle/changes';
import { buildVolumeDeletion } from '../lifecycle/restore-cleanup';
import type { VmsDeps } from '../state/deps';
import { requireNotLost } from '../state/operation';
import { planStoppedRecord } from './restore-in-place';

/** Creates the API method, which throws `VM_STATE`, `CONFIRMATION_REQUIRED`, or `NOT_FOUND` for a missing volume. */
export const createUndoRestoreOperation = (deps: VmsDeps, hooks: ChangeHooks) =>
  createChangeFactory(deps, hooks)('vm.edit', (record, { confirm }: UndoRestoreInput, signal) =>
    planUndo(deps, { record, confirm }, signal),
  );

const planUndo = async (
  deps: VmsDeps,
  { record, confirm }: { readonly record: VmRecord; readonly confirm: string | undefined },
  signal: AbortSignal,
): Promise<ChangePlan> => {
  const { name, restore, firmwareVars, tpmState } = record.spec;
  requireNotLost(record);
  if (restore?.previous === undefined)
    throw new AppError('VM_STATE', {
      message: `VM ${name} has no earlier disks, which are kept only while an in-place restore is copying data`,
      hint: advice`Restore another backup with ${step('restore-vm', null, 'ID --in-place')}.`,
    });
  requireUnprotected(record.spec, 'replace the disks of');
  const stopped = await planStoppedRecord(deps, { record, to: 'undo its restore' }, signal);
  if (confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `undoing the restore destroys the data that VM ${name} has written since, and requires confirmation`,
      hint: `Send the request again with confirm=${name}.`,
    });
  const { node } = stopped.record;
  for (const volume of getKeptVolumes(record.spec)) {
    const { sizeBytes } = await deps.links.call({ node, call: volumeCalls.inspect }, { volume }, { signal });
    if (sizeBytes === null)
      throw new AppError('NOT_FOUND', {
        message: `the restore of VM ${name} cannot be undone, because volume ${volume.name} no longer exists`,
        hint: 'Let the restore finish, or restore another backup in place.',
      });
  }
  const { previous } = restore;
  const spec: VmSpec = {
    ...record.spec,
    ...previous,
    unusedDisks: previous.unusedDisks,
    firmwareVars: previous.firmwareVars ?? firmwareVars,
    tpmState: previous.tpmState ?? tpmState,
    restore: undefined,
    revertedBy: `undo-${restore.id}`,
  };
  const detail = `VM ${name} returned to its disks from before the restore of backup ${restore.backup}`;
  const event = await deps.events.toPut({ type: 'vm.restore-undone', ...toVmSubject(spec), detail }, signal);
  const deletion = buildVolumeDeletion(deps, stopped.record, listReleasedVolumes(record.spec, spec));
  return { ...stopped, record: { ...stopped.record, spec }, ops: [...deletion, event] };
};
