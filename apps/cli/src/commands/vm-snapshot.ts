// Implements `quorate vm snapshot`, which manages the snapshots that are stored inside a VM's disk files.

import { CreateVmSnapshotInputSchema, VmSnapshotInputSchema, vmKind } from '@quorate/core/api/vms';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatVmSnapshots } from '../view/vms';
import { confirm, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { getResource } from './resource-requests';
import { requirePossible } from './vm-plan';
import { forEachVm, ONE_NAME_OR_SELECTOR } from './vm-selection';
import { defineVmTaskCommand, runTask, type TaskOptions, VM_ARGUMENT, YES_OPTION } from './vm-task';

type CreateOptions = TaskOptions & { readonly memory?: boolean };
type ConfirmOptions = TaskOptions & { readonly yes?: boolean };

const SNAPSHOT_ARGUMENT = ['<snapshot>', 'name of the snapshot'] as const;

/** Returns a snapshot name with the UTC time, such as "snap-20260102-030415". */
const defaultName = (nowMs: number): string =>
  `snap-${new Date(nowMs).toISOString().slice(0, 19).replaceAll(/[-:]/g, '').replace('T', '-')}`;

const createCommand: CommandFactory = (run) =>
  defineVmTaskCommand(
    'create',
    "Create a snapshot of a VM's disks. A running VM keeps running, and its guest agent freezes the file systems for a moment. Snapshots are stored with the VM's disks, so they do not replace backups.",
    ['quorate vm snapshot create web1 before-upgrade', 'quorate vm snapshot create web1 running --memory'],
  )
    .argument('[snapshot]', 'name of the snapshot (default: "snap-" followed by the UTC date and time)')
    .option(
      '--memory',
      'also save the memory, so that a revert resumes the guest (requires pool space of 2.5 times the memory plus 64 MiB)',
    )
    .action(
      run((session, { wait, memory }: CreateOptions, [name = '', snapshot = defaultName(session.terminal.now())]) => {
        const input = validateInput(CreateVmSnapshotInputSchema, { name, snapshot, memory }, 'vm snapshot create');
        return runTask(session, {
          wait,
          request: (api, callOptions) => api.vms.snapshot.mutate(input, callOptions),
          formatSuccess: () => `Created snapshot ${snapshot} of VM ${name}.`,
        });
      }),
    );

const listCommand: CommandFactory = (run) =>
  defineCommand('list', 'List the snapshots of a VM, oldest first.', ['quorate vm snapshot list web1'])
    .argument(...VM_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        const vm = await getResource(session, vmKind, name);
        printResult(session, { snapshots: vm.status.snapshots }, () => formatVmSnapshots(vm, session.terminal));
      }),
    );

/** Returns a sentence about the VM's state. The revert has succeeded, so a failed query must not fail the command. */
const describeStateAfterRevert = async (session: Session, name: string): Promise<string> => {
  const state = (await getResource(session, vmKind, name).catch(() => null))?.status.state;
  if (state === 'stopped') return ` The VM is stopped. To start it, run "quorate vm start ${name}".`;
  return state === 'running' || state === 'paused' ? ` The VM is ${state}.` : '';
};

const revertCommand: CommandFactory = (run) =>
  defineVmTaskCommand(
    'revert',
    "Revert a VM to a snapshot. All data that the guest has written since the snapshot is lost. The VM is then stopped, unless the snapshot includes memory. The VM's configuration is not reverted.",
    ['quorate vm snapshot revert web1 before-upgrade'],
  )
    .aliases(['restore', 'rollback'])
    .argument(...SNAPSHOT_ARGUMENT)
    .option(...YES_OPTION)
    .action(
      run(async (session, { wait, yes }: ConfirmOptions, [name = '', snapshot = '']) => {
        const input = validateInput(VmSnapshotInputSchema, { name, snapshot }, 'vm snapshot revert');
        const action = `revert VM ${name} and discard all changes since this snapshot`;
        if (!yes) {
          input.expectedId = (await getResource(session, vmKind, name)).metadata.id;
          await requirePossible(session, name, { type: 'revert', snapshot });
          await confirm(session, {
            expected: snapshot,
            operation: `reverting VM ${name}`,
            action,
            pastParticiple: 'changed',
          });
        }
        await runTask(session, {
          wait,
          request: (api, callOptions) => api.vms.revert.mutate(input, callOptions),
          formatSuccess: async () =>
            `Reverted VM ${name} to snapshot ${snapshot}.${await describeStateAfterRevert(session, name)}`,
        });
      }),
    );

const deleteCommand: CommandFactory = (run) =>
  defineVmTaskCommand('delete', 'Delete a snapshot of a VM.', ['quorate vm snapshot delete web1 before-upgrade'])
    .argument(...SNAPSHOT_ARGUMENT)
    .option(...YES_OPTION)
    .action(
      run(async (session, { wait, yes }: ConfirmOptions, [name = '', snapshot = '']) => {
        const input = validateInput(VmSnapshotInputSchema, { name, snapshot }, 'vm snapshot delete');
        if (!yes) {
          input.expectedId = (await getResource(session, vmKind, name)).metadata.id;
          await confirm(session, {
            expected: snapshot,
            operation: `deleting snapshot ${snapshot}`,
            action: `delete this snapshot of VM ${name}`,
            pastParticiple: 'deleted',
          });
        }
        const formatSuccess = () => `Deleted snapshot ${snapshot} of VM ${name}.`;
        await runTask(session, {
          wait,
          request: (api, callOptions) => api.vms.deleteSnapshot.mutate(input, callOptions),
          formatSuccess,
        });
      }),
    );

export const vmSnapshotCommand = defineCommandGroup('snapshot', 'Manage VM snapshots.', [
  forEachVm(createCommand, ONE_NAME_OR_SELECTOR),
  listCommand,
  revertCommand,
  deleteCommand,
]);
