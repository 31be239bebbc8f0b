import {
  ListVmBackupsInputSchema,
  ListVmBackupsOutputSchema,
  OneVmBackupSchema,
  RestoreVmBackupInputSchema,
  ScanVmBackupsOutputSchema,
  type TakeVmBackupInput,
  TakeVmBackupInputSchema,
  type VmBackup,
  VmBackupSchema,
  VmBackupTaskSchema,
} from '@quorate/core/api/vm-backups';
import { type Command, Option } from 'commander';
import { z } from 'zod';
import type { Api, QuorateClient } from '../client';
import type { Session } from '../session';
import { oneLine, pairs, table } from '../view/table';
import { ago, bytes } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { followTask, runTask, type TaskOptions } from './vm-task';

type Placed = TaskOptions & { readonly node?: string; readonly pool?: string };

const ID = ['<id>', 'as "quorate vm backup list" shows it'] as const;
const ScannedSchema = z.object({ found: z.number(), unauthenticated: z.number().default(0), gone: z.number(), unanswered: z.array(z.string()) });
const UNAUTHENTICATED_HEADING = 'Unauthenticated backups (no valid signature; ignored by retention; only an administrator can restore them):';

const waiting = (command: Command): Command => command.option('--no-wait', 'end as soon as the job is recorded');
const placeOf = ({ place }: VmBackup): string =>
  place.kind === 'node' ? `${place.node}, pool ${place.pool}` : `object store${place.isSealed ? ', sealed' : ''}`;
const backupOf = (client: QuorateClient, id: string) => client.ask(VmBackupSchema, (api, at) => api.vmBackups.get.query({ id }, at));

const backupView = (backup: VmBackup, { terminal }: Session): string => {
  const { id, vm, takenAt, takenBy, wasRunning, sizeBytes, proof } = backup;
  return pairs([
    ['Backup', id],
    ['Of', `${vm}, ${wasRunning ? 'while it ran' : 'while it was stopped'}`],
    ['Taken', `${ago(takenAt, terminal.now())}, by ${oneLine(takenBy)}`],
    ['Lies in', placeOf(backup)],
    ['Authenticated', backup.isAuthenticated ? 'yes' : 'NO: its manifest has no valid signature of this cluster'],
    ['Takes', bytes(sizeBytes)],
    ['Proof', proof === null ? 'none' : `${proof.isGood ? 'good' : 'FAILED'}, ${ago(proof.at, terminal.now())}: ${oneLine(proof.words)}`],
  ]);
};

/** Asks, follows the job, and shows the backup. */
const runOn = async (session: Session, wait: boolean, ask: (api: Api, at: { readonly signal: AbortSignal }) => Promise<unknown>): Promise<void> => {
  const client = await session.connect();
  const task = await client.ask(VmBackupTaskSchema, ask);
  if (!wait) return show(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  const backup = await backupOf(client, task.id);
  show(session, backup, () => backupView(backup, session));
};

const takeCommand: AddCommand = (run) =>
  waiting(
    verb('create', 'Back a machine up, also while it runs, and prove the backup by a start.', [
      'quorate vm backup take web1',
      `quorate schedule set web1-nightly --cron '0 3 * * *' --kind vm.backup --payload '{"vm": "web1"}'`,
    ]),
  )
    .argument('<name>', 'of the machine')
    .addOption(new Option('--to <place>', 'default: the object store of the snapshots if there is one, else another node').choices(['node', 'object-store']))
    .option('--node <name>', 'that keeps it; default: the one with most room')
    .option('--pool <name>', 'of that node; default: local')
    .option('--no-verify', 'do not start it')
    .action(
      run(async (session, { wait, to, node, pool, verify: prove }: Placed & Pick<TakeVmBackupInput, 'to'> & { readonly verify: boolean }, [vm = '']) => {
        const input = checkInput(TakeVmBackupInputSchema, { vm, to, node, pool, prove }, 'vm backup take');
        await runOn(session, wait, (api, at) => api.vmBackups.create.mutate(input, at));
      }),
    );

const listCommand: AddCommand = (run) =>
  verb('list', 'List backups of machines, newest first; also of those that are gone.', ['quorate vm backup list web1'])
    .argument('[name]', 'only those of this machine')
    .action(
      run(async (session, _options, [vm]) => {
        const input = checkInput(ListVmBackupsInputSchema, { vm }, 'vm backup list');
        const list = await (await session.connect()).ask(ListVmBackupsOutputSchema, (api, at) => api.vmBackups.list.query(input, at));
        const rows = (backups: readonly VmBackup[]) =>
          table<VmBackup>(
            [
              { title: 'ID', cell: ({ id }) => id },
              { title: 'MACHINE', cell: (backup) => backup.vm },
              { title: 'TAKEN', cell: ({ takenAt }) => ago(takenAt, session.terminal.now()) },
              { title: 'SIZE', cell: ({ sizeBytes }) => bytes(sizeBytes), align: 'right', extra: 1 },
              { title: 'LIES IN', cell: placeOf },
              { title: 'PROOF', cell: ({ proof }) => (proof === null ? 'none' : proof.isGood ? 'good' : 'FAILED') },
            ],
            backups,
            session.terminal,
          );
        const authenticated = () => (list.backups.length === 0 ? 'There is no backup. Take one with "quorate vm backup take".\n' : rows(list.backups));
        const unauthenticated = () => (list.unauthenticated.length === 0 ? '' : `\n${UNAUTHENTICATED_HEADING}\n${rows(list.unauthenticated)}`);
        show(session, list, () => authenticated() + unauthenticated());
      }),
    );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show a backup, with the end of what its console printed when it was proven.', ['quorate vm backup show "$ID"'])
    .argument(...ID)
    .action(
      run(async (session, _options, [id = '']) => {
        checkInput(OneVmBackupSchema, { id }, 'vm backup show');
        const backup = await backupOf(await session.connect(), id);
        const lines = (backup.proof?.consoleText ?? '').split('\n').filter((line) => line !== '');
        show(session, backup, () => backupView(backup, session) + lines.map((line) => `  | ${oneLine(line)}\n`).join(''));
      }),
    );

const proveCommand: AddCommand = (run) =>
  waiting(verb('verify', 'Check a backup where it lies, and start it without a network in a machine that is thrown away.', ['quorate vm backup prove "$ID"']))
    .argument(...ID)
    .action(
      run(async (session, { wait }: TaskOptions, [id = '']) => {
        checkInput(OneVmBackupSchema, { id }, 'vm backup prove');
        await runOn(session, wait, (api, at) => api.vmBackups.verify.mutate({ id }, at));
      }),
    );

type RestoreOptions = Placed & { readonly name: string; readonly start?: boolean; readonly network: boolean; readonly allowUnauthenticated?: boolean };

const restoreCommand: AddCommand = (run) =>
  waiting(
    verb('restore', 'Make a new machine of a backup. The original stays as it is, and need not be there.', [
      'quorate vm backup restore "$ID" --name web2 --start',
    ]),
  )
    .argument(...ID)
    .requiredOption('--name <name>', 'of the new machine')
    .option('--node <name>', 'default: placed by free capacity')
    .option('--pool <name>', 'default: local')
    .option('--no-network', 'without a network card; default: in the networks that it had, with new addresses')
    .option('--start', 'start it')
    .option('--allow-unauthenticated', 'restore the backup even if its manifest has no valid signature; administrators only')
    .action(
      run(async (session, { wait, name: as, node, pool, network, start = false, allowUnauthenticated }: RestoreOptions, [id = '']) => {
        const input = checkInput(
          RestoreVmBackupInputSchema,
          { id, as, node, pool, start, allowUnauthenticated, nics: network ? undefined : [] },
          'vm backup restore',
        );
        const done = (task: { readonly node: string }) => `${as} ${start ? 'runs' : 'is made'} on ${task.node}`;
        await runTask(session, { wait, ask: (api, at) => api.vmBackups.restore.mutate(input, at), done });
      }),
    );

const scanCommand: AddCommand = (run) =>
  verb('scan', 'Find the backups that lie in pools and in the object store, and forget those that are gone: after a restore of the cluster.', [
    'quorate vm backup scan',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const { jobId } = await client.ask(ScanVmBackupsOutputSchema, (api, at) => api.vmBackups.scan.mutate(undefined, at));
      const result = ScannedSchema.parse((await followTask(session, client, jobId)).result);
      const warning = result.unauthenticated === 0 ? '' : `${result.unauthenticated} unauthenticated: see "quorate vm backup list"\n`;
      show(
        session,
        result,
        () => `${result.found} found, ${result.gone} gone\n${warning}${result.unanswered.map((why) => `left out: ${oneLine(why)}\n`).join('')}`,
      );
    }),
  );

const deleteCommand: AddCommand = (run) =>
  waiting(verb('delete', 'Delete a backup. Asks for the name of its machine first.', ['quorate vm backup delete "$ID"']))
    .argument(...ID)
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { wait, yes }: TaskOptions & { readonly yes?: boolean }, [id = '']) => {
        checkInput(OneVmBackupSchema, { id }, 'vm backup delete');
        const client = await session.connect();
        const { vm } = await backupOf(client, id);
        if (!yes) await confirm(session, { word: vm, doing: `deleting the backup ${id}`, act: `delete this backup of it`, done: 'deleted' });
        const task = await client.ask(VmBackupTaskSchema, (api, at) => api.vmBackups.delete.mutate({ id, confirm: vm }, at));
        if (wait) await followTask(session, client, task.jobId);
        show(session, task, () => (wait ? `deleted ${id}\n` : `${task.jobId}\n`));
      }),
    );

/** `quorate vm backup …`. */
export const vmBackupCommand = noun('backup', 'Copies of the disks of a machine, on another host or in the object store.', [
  takeCommand,
  listCommand,
  showCommand,
  proveCommand,
  restoreCommand,
  scanCommand,
  deleteCommand,
]);
