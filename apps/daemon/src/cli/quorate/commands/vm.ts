import { readFile } from 'node:fs/promises';
import {
  CloneVmInputSchema,
  CreateVmInputSchema,
  EditVmInputSchema,
  GrowVmInputSchema,
  ListVmsOutputSchema,
  MoveVmInputSchema,
  NamedVmSchema,
  type NicWish,
  StopVmInputSchema,
  VmSchema,
  VmSnapshotInputSchema,
} from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { Command } from 'commander';
import type { Session } from '../session';
import { vmsView, vmView } from '../view/vms';
import { type AddCommand, checkInput, confirm, noun, readSecretLines, show, verb, wholeNumber } from './command';
import { type ListOptions, showPages, withSearch } from './paging';
import { vmBackupCommand } from './vm-backup';
import { consoleCommand } from './vm-console';
import { parseSize, runTask, type TaskOptions, taskVerb } from './vm-task';

const collect = (value: string, before: readonly string[] = []): readonly string[] => [...before, value];
const given = <T>(text: string | undefined, read: (text: string) => T): T | undefined => (text === undefined ? undefined : read(text));

type Shape = { readonly cpus?: string; readonly memory?: string; readonly startOrder?: string; readonly ha?: boolean };
type Wired = { readonly network?: readonly string[]; readonly forward?: readonly string[] };

const withShape = (command: Command): Command =>
  command
    .option('--cpus <n>', 'processors')
    .option('--memory <size>', 'as 256M, 4G')
    .option('--network <name[=address]>', 'one interface for each; "none": no interface', collect)
    .option('--forward <[udp:]host:guest>', 'a port of its node that leads to one of its first interface; may be repeated', collect)
    .option('--start-order <n>', 'lower ones start first and stop last')
    .option('--ha', 'run it elsewhere when its node is lost; takes a shared pool. It ends when its node reaches no quorum. Fenced by software alone');

const shapeOf = ({ cpus, memory, startOrder, ha }: Shape) => ({
  cpus: given(cpus, (text) => wholeNumber('--cpus', text)),
  memoryBytes: given(memory, (text) => parseSize('--memory', text)),
  startOrder: given(startOrder, (text) => wholeNumber('--start-order', text)),
  ha,
});

const tellOfHa = ({ terminal, isJson }: Session, { ha }: Shape): void => {
  if (!ha || isJson) return;
  terminal.err('With ha it is ended when its node reaches no quorum for most of node.lease. No host is switched off for it: one that stands still whole and\n');
  terminal.err(
    'wakes up can write to its disk for a moment. Read "Machines that outlive their host" in the documents; "quorate vm edit --no-ha" takes it back.\n',
  );
};

const forwardOf = (text: string): NicWish['forwards'][number] => {
  const [, protocol, host, guest] = /^(?:(tcp|udp):)?(\d{1,5}):(\d{1,5})$/.exec(text) ?? [];
  if (guest !== undefined) return { protocol: protocol === 'udp' ? 'udp' : 'tcp', hostPort: Number(host), guestPort: Number(guest) };
  throw new AppError('INVALID_INPUT', { message: `--forward ${JSON.stringify(text)} is not two ports`, hint: 'Write that of the node first: 2222:22.' });
};

/** What is not named stays as it is in `had`. Undefined: nothing was named. */
const nicsOf = ({ network, forward }: Wired, had: readonly NicWish[]): NicWish[] | undefined => {
  if (network === undefined && forward === undefined) return undefined;
  const named = network
    ?.filter((text) => text !== 'none')
    .map((text): NicWish => {
      const [name = '', address] = text.split('=');
      return { network: name, address, forwards: had.find((one) => one.network === name)?.forwards ?? [] };
    });
  const forwards = forward?.filter((text) => text !== 'none').map(forwardOf);
  const nics = named ?? had;
  if (nics.length === 0 && forwards?.length) throw new AppError('INVALID_INPUT', { message: '--forward needs an interface', hint: 'Name a --network.' });
  return nics.map((nic, at) => (at === 0 && forwards !== undefined ? { ...nic, forwards } : nic));
};

type Guest = { readonly user?: string; readonly passwordStdin?: boolean; readonly sshKey?: readonly string[] };

const cloudInitOf = async (session: Session, { user, passwordStdin, sshKey = [] }: Guest) => {
  if (user === undefined && !passwordStdin && sshKey.length === 0) return undefined;
  if (user === undefined) throw new AppError('INVALID_INPUT', { message: 'a password or a key is that of a user', hint: 'Name one with --user.' });
  const read = (file: string) =>
    readFile(file, 'utf8').catch((cause: unknown) => Promise.reject(new AppError('INVALID_INPUT', { message: `cannot read ${file}`, cause })));
  const sshKeys = (await Promise.all(sshKey.map(read)))
    .flatMap((text) => text.split(/\r?\n/))
    .map((line) => line.trim())
    .filter((line) => /^[^#]/.test(line));
  const [password] = passwordStdin ? await readSecretLines(session, ['password']) : [];
  return { user, password, sshKeys };
};

type Where = { readonly image?: string; readonly iso?: string; readonly disk?: string; readonly node?: string; readonly pool?: string };
type CreateOptions = TaskOptions & Shape & Wired & Guest & Where & { readonly antiAffinity?: string[]; readonly start: boolean };

const createCommand: AddCommand = (run) =>
  withShape(
    taskVerb('create', 'Make a machine and start it: from an image, from an ISO, or empty. Without options: 1 processor, 256M, the network "default".', [
      'quorate vm create first --image tiny',
      'quorate vm create web1 --image debian-13 --memory 2G --disk 20G --user ada --ssh-key ~/.ssh/id_ed25519.pub --forward 2222:22',
    ]),
  )
    .option('--image <image>', 'its disk begins as this image')
    .option('--iso <image>', 'lies in its CD drive')
    .option('--disk <size>', 'default: as large as the image, or 1G')
    .option('--node <node>', 'default: the one with most room')
    .option('--pool <pool>', 'default: local')
    .option('--anti-affinity <machine>', 'keep it off the node of this one; may be repeated', collect)
    .option('--user <name>', 'made by cloud-init')
    .option('--password-stdin', 'read the password of that user from standard input')
    .option('--ssh-key <file>', 'public keys of that user; may be repeated', collect)
    .option('--no-start', 'only make it')
    .action(
      run(async (session, options: CreateOptions, [name = '']) => {
        const { image, iso, node, pool, antiAffinity: spread, start, wait } = options;
        const diskBytes = given(options.disk, (text) => parseSize('--disk', text));
        const nics = nicsOf(options, [{ network: 'default', forwards: [] }]);
        const wish = { name, ...shapeOf(options), image, iso, diskBytes, node, pool, spread, start, nics, cloudInit: await cloudInitOf(session, options) };
        const input = checkInput(CreateVmInputSchema, wish, 'vm create');
        const done = (task: { node: string }) =>
          start ? `${name} runs on ${task.node}. Its console: quorate vm console ${name}` : `${name} is made on ${task.node}`;
        await runTask(session, { wait, ask: (api, at) => api.vms.create.mutate(input, at), done });
        tellOfHa(session, options);
      }),
    );

const editCommand: AddCommand = (run) =>
  withShape(
    taskVerb('set', 'Change a machine. One that runs takes it up when it is stopped and started.', [
      'quorate vm edit web1 --memory 4G --cpus 2',
      'quorate vm edit web1 --iso none --forward 8081:80',
    ]),
  )
    .option('--no-ha', 'leave it on its node whatever happens')
    .option('--iso <image>', 'into its CD drive; "none" takes it out')
    .action(
      run(async (session, options: TaskOptions & Shape & Wired & Pick<Where, 'iso'>, [name = '']) => {
        checkInput(NamedVmSchema, { name }, 'vm edit');
        const had = await (await session.connect()).ask(VmSchema, (api, at) => api.vms.get.query({ name }, at));
        const wishes = had.nics.map(({ network, forwards }) => ({ network, forwards }));
        const changes = { ...shapeOf(options), nics: nicsOf(options, wishes), iso: options.iso === 'none' ? null : options.iso };
        if (Object.values(changes).every((value) => value === undefined))
          throw new AppError('INVALID_INPUT', { message: 'nothing is named that is to change', hint: '"quorate vm edit --help" lists what can.' });
        const input = checkInput(EditVmInputSchema, { name, ...changes }, 'vm edit');
        const done = () => `${name} is changed${had.pid === null ? '' : '; stop and start it to take that up'}`;
        await runTask(session, { ...options, ask: (api, at) => api.vms.edit.mutate(input, at), done });
        tellOfHa(session, options);
      }),
    );

const listCommand: AddCommand = (run) =>
  withSearch('name, node, image, pool, network or address', verb('list', 'List machines, each in the state that its node tells.', ['quorate vm list --watch']))
    .option('--node <node>', 'only those of this node')
    .action(
      run(async (session, { node, ...options }: ListOptions & Pick<Where, 'node'>) => {
        const client = await session.connect();
        await showPages(session, options, {
          read: (page) => client.ask(ListVmsOutputSchema, (api, at) => api.vms.list.query({ ...page, node }, at)),
          join: (before, next) => ({ ...next, vms: [...before.vms, ...next.vms] }),
          view: (page) => vmsView(page, session.terminal),
        });
      }),
    );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show a machine: its state, disks, networks and snapshots.', ['quorate vm show web1', 'quorate vm show web1 --json | jq -r .state'])
    .argument('<name>', 'of the machine')
    .action(
      run(async (session, _options, [name = '']) => {
        const input = checkInput(NamedVmSchema, { name }, 'vm show');
        const vm = await (await session.connect()).ask(VmSchema, (api, at) => api.vms.get.query(input, at));
        show(session, vm, () => vmView(vm, session.terminal.now()));
      }),
    );

const plainCommand =
  (act: 'start' | 'reset' | 'pause' | 'resume', about: string, done: string): AddCommand =>
  (run) =>
    taskVerb(act, about, [`quorate vm ${act} web1`]).action(
      run((session, { wait }: TaskOptions, [name = '']) => {
        const input = checkInput(NamedVmSchema, { name }, `vm ${act}`);
        return runTask(session, { wait, ask: (api, at) => api.vms[act].mutate(input, at), done: ({ node }) => `${name} ${done} on ${node}` });
      }),
    );

const stopCommand: AddCommand = (run) =>
  taskVerb('stop', 'Press the power button of a machine, and wait until it is off. Exit status 65: the guest did not obey in time, and runs on.', [
    'quorate vm stop web1',
    'quorate vm stop web1 --timeout 30s --force',
  ])
    .option('--timeout <duration>', 'how long the guest has; default: 2m, with --force none')
    .option('--force', 'end it then, as if its plug were pulled')
    .action(
      run((session, { wait, timeout, force }: TaskOptions & { readonly timeout?: string; readonly force?: boolean }, [name = '']) => {
        const input = checkInput(StopVmInputSchema, { name, wait: timeout, force }, 'vm stop');
        return runTask(session, { wait, ask: (api, at) => api.vms.stop.mutate(input, at), done: () => `${name} is stopped` });
      }),
    );

const growCommand: AddCommand = (run) =>
  taskVerb('resize', 'Make a disk larger, also while its machine runs. The guest grows its partitions itself.', ['quorate vm grow web1 40G'])
    .argument('<size>', 'that the disk is to have')
    .option('--disk <n>', 'which one', '0')
    .action(
      run((session, { wait, disk }: TaskOptions & { readonly disk: string }, [name = '', size = '']) => {
        const input = checkInput(GrowVmInputSchema, { name, disk: wholeNumber('--disk', disk), sizeBytes: parseSize('the size', size) }, 'vm grow');
        return runTask(session, { wait, ask: (api, at) => api.vms.resize.mutate(input, at), done: () => `disk ${disk} of ${name} has ${size}` });
      }),
    );

const cloneCommand: AddCommand = (run) =>
  taskVerb('clone', 'Make a copy of a machine that is stopped, with addresses of its own.', ['quorate vm clone web1 web2 --start'])
    .argument('<new-name>', 'of the copy')
    .option('--start', 'start the copy')
    .action(
      run((session, { wait, start }: TaskOptions & { readonly start?: boolean }, [name = '', as = '']) => {
        const input = checkInput(CloneVmInputSchema, { name, as, start }, 'vm clone');
        return runTask(session, { wait, ask: (api, at) => api.vms.clone.mutate(input, at), done: ({ node }) => `${as} is a copy of ${name}, on ${node}` });
      }),
    );

const moveCommand: AddCommand = (run) =>
  taskVerb('migrate', 'Move a machine to another node or pool. One that runs goes on running; where it cannot, it is shut down and started again.', [
    'quorate vm move web1',
    'quorate vm move web1 --node n2 --pool shared',
  ])
    .option('--node <name>', 'where to; default: placed by free capacity')
    .option('--pool <name>', 'for its disks; default: the one that they are in')
    .action(
      run((session, { wait, node, pool }: TaskOptions & { readonly node?: string; readonly pool?: string }, [name = '']) => {
        const input = checkInput(MoveVmInputSchema, { name, node, pool }, 'vm move');
        return runTask(session, {
          wait,
          ask: (api, at) => api.vms.migrate.mutate(input, at),
          done: (task) => `${name} is on ${task.node}${pool ? `, in ${pool}` : ''}`,
        });
      }),
    );

type Sure = TaskOptions & { readonly yes?: boolean };

const deleteCommand: AddCommand = (run) =>
  taskVerb('delete', 'Delete a machine with its disks and snapshots; one that runs is ended. Asks for its name. Its backups stay.', ['quorate vm delete web1'])
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { wait, yes }: Sure, [name = '']) => {
        const input = checkInput(NamedVmSchema, { name }, 'vm delete');
        await (await session.connect()).ask(VmSchema, (api, at) => api.vms.get.query(input, at));
        if (!yes) await confirm(session, { word: name, doing: `deleting ${name}`, act: 'destroy it with its disks', done: 'deleted' });
        await runTask(session, { wait, ask: (api, at) => api.vms.delete.mutate({ name, confirm: name }, at), done: () => `deleted ${name}` });
      }),
    );

const SNAPSHOT_ACTS = {
  create: {
    call: 'snapshot',
    about: 'Take a snapshot of a machine, with its memory if it runs. It lies in its disks: it is no backup.',
    done: 'has',
    loses: null,
  },
  revert: { call: 'revert', about: 'Bring a machine back to a snapshot. Asks first.', done: 'is back at', loses: 'give up all that came after it' },
  delete: { call: 'deleteSnapshot', about: 'Delete a snapshot. Asks first.', done: 'no longer has', loses: 'delete it' },
} as const;

const snapshotCommand =
  (act: keyof typeof SNAPSHOT_ACTS): AddCommand =>
  (run) => {
    const { call, about, done, loses } = SNAPSHOT_ACTS[act];
    const command = taskVerb(act, about, [`quorate vm snapshot ${act} web1 before-upgrade`]).argument('<snapshot>', 'its name');
    return (loses === null ? command : command.option('--yes', 'do not ask')).action(
      run(async (session, { wait, yes }: Sure, [name = '', snapshot = '']) => {
        const input = checkInput(VmSnapshotInputSchema, { name, snapshot }, `vm snapshot ${act}`);
        if (loses !== null && !yes) await confirm(session, { word: snapshot, doing: `"vm snapshot ${act}"`, act: loses, done: 'changed' });
        await runTask(session, { wait, ask: (api, at) => api.vms[call].mutate(input, at), done: () => `${name} ${done} the snapshot ${snapshot}` });
      }),
    );
  };

/** `quorate vm …`. */
export const vmCommand = noun('vm', 'Virtual machines: make, run, change and delete them.', [
  listCommand,
  showCommand,
  createCommand,
  consoleCommand,
  plainCommand('start', 'Start a machine.', 'runs'),
  stopCommand,
  plainCommand('reset', 'Press the reset button of a machine: it boots anew without shutting down.', 'is reset'),
  plainCommand('pause', 'Hold a machine still. It keeps its memory.', 'is paused'),
  plainCommand('resume', 'Let a machine go on that is paused, or that was out of space.', 'runs'),
  editCommand,
  growCommand,
  noun('snapshot', 'States of a machine that it can go back to.', [snapshotCommand('create'), snapshotCommand('revert'), snapshotCommand('delete')]),
  vmBackupCommand,
  cloneCommand,
  moveCommand,
  deleteCommand,
]);
