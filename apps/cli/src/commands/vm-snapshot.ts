import { NamedVmSchema, VmSchema, VmSnapshotInputSchema } from '@quorate/core/api/vms';
import { vmSnapshotsView } from '../view/vms';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { runTask, type TaskOptions, taskVerb, VM, YES } from './vm-task';

type Confirmable = TaskOptions & { readonly yes?: boolean };

const SNAPSHOT = ['<snapshot>', 'name of the snapshot'] as const;

/** For example "snap-20260102-030415", in UTC. */
const defaultName = (nowMs: number): string =>
  `snap-${new Date(nowMs).toISOString().slice(0, 19).replaceAll(/[-:]/g, '').replace('T', '-')}`;

const createCommand: AddCommand = (run) =>
  taskVerb(
    'create',
    "Create a snapshot of a VM. If the VM is running, the snapshot includes its memory. Snapshots are stored in the VM's disks, so they do not replace backups.",
    ['quorate vm snapshot create web1 before-upgrade'],
  )
    .argument('[snapshot]', 'name of the snapshot (default: "snap-" followed by the UTC date and time)')
    .action(
      run((session, { wait }: TaskOptions, [name = '', snapshot = defaultName(session.terminal.now())]) => {
        const input = checkInput(VmSnapshotInputSchema, { name, snapshot }, 'vm snapshot create');
        return runTask(session, {
          wait,
          ask: (api, at) => api.vms.snapshot.mutate(input, at),
          done: () => `Created snapshot ${snapshot} of VM ${name}.`,
        });
      }),
    );

const listCommand: AddCommand = (run) =>
  verb('list', 'List the snapshots of a VM, oldest first.', ['quorate vm snapshot list web1'])
    .argument(...VM)
    .action(
      run(async (session, _options, [name = '']) => {
        const input = checkInput(NamedVmSchema, { name }, 'vm snapshot list');
        const vm = await (await session.connect()).ask(VmSchema, (api, at) => api.vms.get.query(input, at));
        show(session, { snapshots: vm.snapshots }, () => vmSnapshotsView(vm, session.terminal));
      }),
    );

const revertCommand: AddCommand = (run) =>
  taskVerb('revert', 'Revert a VM to a snapshot. All changes to the VM since the snapshot are lost.', [
    'quorate vm snapshot revert web1 before-upgrade',
  ])
    .aliases(['restore', 'rollback'])
    .argument(...SNAPSHOT)
    .option(...YES)
    .action(
      run(async (session, { wait, yes }: Confirmable, [name = '', snapshot = '']) => {
        const input = checkInput(VmSnapshotInputSchema, { name, snapshot }, 'vm snapshot revert');
        const act = `revert VM ${name} and discard all changes since this snapshot`;
        if (!yes) await confirm(session, { word: snapshot, doing: `reverting VM ${name}`, act, done: 'changed' });
        await runTask(session, {
          wait,
          ask: (api, at) => api.vms.revert.mutate(input, at),
          done: () => `Reverted VM ${name} to snapshot ${snapshot}.`,
        });
      }),
    );

const deleteCommand: AddCommand = (run) =>
  taskVerb('delete', 'Delete a snapshot of a VM.', ['quorate vm snapshot delete web1 before-upgrade'])
    .argument(...SNAPSHOT)
    .option(...YES)
    .action(
      run(async (session, { wait, yes }: Confirmable, [name = '', snapshot = '']) => {
        const input = checkInput(VmSnapshotInputSchema, { name, snapshot }, 'vm snapshot delete');
        if (!yes)
          await confirm(session, {
            word: snapshot,
            doing: `deleting snapshot ${snapshot}`,
            act: `delete this snapshot of VM ${name}`,
            done: 'deleted',
          });
        const done = () => `Deleted snapshot ${snapshot} of VM ${name}.`;
        await runTask(session, { wait, ask: (api, at) => api.vms.deleteSnapshot.mutate(input, at), done });
      }),
    );

/** `quorate vm snapshot …`. */
export const vmSnapshotCommand = noun('snapshot', 'Manage VM snapshots.', [
  createCommand,
  listCommand,
  revertCommand,
  deleteCommand,
]);
