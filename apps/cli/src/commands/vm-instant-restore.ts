// Implements `quorate vm wait --restore` and `quorate restore --undo`, which act on an instant restore.

import { setTimeout as sleep } from 'node:timers/promises';
import { UndoRestoreInputSchema } from '@quorate/core/api/vm-instant-restore';
import { NamedVmSchema, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { describeRestore } from '@quorate/core/vm-backups/instant-restore';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { createProgressDisplay } from '../view/progress';
import { confirm, defineCommand, printResult, validateInput } from './command';
import { runChange } from './vm-change';
import { VM_ARGUMENT, YES_OPTION } from './vm-task';

export const COPY_FIRST_OPTION = [
  '--copy-first',
  'copy all data before a VM can start, instead of copying it in the background',
] as const;
const POLL_INTERVAL_MS = 500;

const getVm = (client: QuorateClient, name: string, options = {}) =>
  client.request(vmKind.resourceSchema, (api, callOptions) =>
    api.vms.get.query({ name }, { ...callOptions, ...options }),
  );

/** Returns a further line for the result of a restore whose copy has not finished, or else an empty string. */
export const describeBackgroundCopy = async (client: QuorateClient, name: string): Promise<string> => {
  // The name is a full name. The restore has succeeded, so a failed query must not fail the command.
  const vm = await getVm(client, name, { context: { project: null } }).catch(() => null);
  if (vm?.status.restore === undefined) return '';
  return `\nThe disks are being copied in the background. To wait for the copy, run "quorate vm wait --restore ${name}".`;
};

const waitForCopy = async (session: Session, name: string) => {
  const client = await session.connect();
  const display = createProgressDisplay(session.terminal, '');
  try {
    for (;;) {
      const vm = await getVm(client, name);
      const { restore } = vm.status;
      if (restore === undefined) return vm;
      if (restore.state === 'failed')
        throw new AppError('INSTANT_RESTORE_FAILED', {
          message: `the restore of VM ${name} cannot finish: ${restore.detail}`,
          hint: `Power off the VM. Then restore another backup${restore.canUndo ? `, or run "quorate restore --undo ${name}"` : ''}.`,
        });
      const message = restore.state === 'copying' ? 'copying the disks' : sanitizeLine(describeRestore(restore));
      if (!session.isJson) display.update({ message, percent: restore.percent });
      await sleep(POLL_INTERVAL_MS, undefined, { signal: session.signal });
    }
  } finally {
    display.end();
  }
};

export const waitForRestoreCommand: CommandFactory = (run) =>
  defineCommand('--restore', 'Wait until the disks of a restored VM are completely copied from the backup.', [
    'quorate vm wait --restore web1',
  ])
    .argument(...VM_ARGUMENT)
    .action(
      run(async (session, _options: object, [name = '']) => {
        validateInput(NamedVmSchema, { name });
        printResult(session, await waitForCopy(session, name), () => `The disks of VM ${name} are complete.\n`);
      }),
    );

export const undoRestoreCommand: CommandFactory = (run) =>
  defineCommand(
    '--undo',
    'Undo an in-place restore whose disks are still being copied. The stopped VM returns to its earlier disks and snapshots.',
    ['quorate restore --undo web1'],
  )
    .argument(...VM_ARGUMENT)
    .option(...YES_OPTION)
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        const input = validateInput(UndoRestoreInputSchema, { name, confirm: name });
        if (!yes)
          await confirm(session, {
            expected: name,
            operation: `undoing the restore of VM ${name}`,
            action: `discard the data that VM ${name} has written since the restore`,
            pastParticiple: 'changed',
          });
        await runChange(session, {
          wait: true,
          request: (api, callOptions) => api.vms.undoRestore.mutate(input, callOptions),
          formatSuccess: () => `Undid the restore of VM ${name}. The VM uses its previous disks.`,
        });
      }),
    );
