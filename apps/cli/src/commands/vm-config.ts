/** `quorate vm create` and `quorate vm set`, which share their hardware and network options. */
import { readFile } from 'node:fs/promises';
import { CreateVmInputSchema, EditVmInputSchema, NamedVmSchema, type NicWish, VmSchema } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { Command } from 'commander';
import type { Session } from '../session';
import { type AddCommand, checkInput, readSecretLines, verb, wholeNumber } from './command';
import { NO_WAIT, parseSize, runTask, type TaskOptions, taskVerb } from './vm-task';

const collect = (value: string, before: readonly string[] = []): readonly string[] => [...before, value];
const given = <T>(text: string | undefined, read: (text: string) => T): T | undefined =>
  text === undefined ? undefined : read(text);

type Shape = { readonly cpus?: string; readonly memory?: string; readonly startOrder?: string; readonly ha?: boolean };
type Wired = { readonly network?: readonly string[]; readonly forward?: readonly string[] };

const withShape = (command: Command): Command =>
  command
    .option('--cpus <n>', 'number of vCPUs')
    .option('--memory <size>', 'amount of memory, such as 512M or 4G')
    .option(
      '--network <name[=address]>',
      'network for a NIC, with an optional fixed IP address; repeat for more NICs, or use "none" for no NIC',
      collect,
    )
    .option(
      '--forward <[udp:]host:guest>',
      "forward a port on the node to a port on the VM's first NIC; can be repeated",
      collect,
    )
    .option('--start-order <n>', 'startup order; VMs with lower numbers start first and stop last')
    .option(
      '--ha',
      'enable high availability, which restarts the VM on another node if its node fails; requires a shared storage pool',
    );

const shapeOf = ({ cpus, memory, startOrder, ha }: Shape) => ({
  cpus: given(cpus, (text) => wholeNumber('--cpus', text)),
  memoryBytes: given(memory, (text) => parseSize('--memory', text)),
  startOrder: given(startOrder, (text) => wholeNumber('--start-order', text)),
  ha,
});

const HA_WARNING = `Warning: high availability uses self-fencing. If the node cannot reach a quorum for most of the node.lease period,
the node powers off this VM, even if the VM is healthy. Quorate does not fence hosts in hardware, so a host that freezes
and later resumes can briefly write to the VM's disk. See "VM high availability" in the documentation.
To disable high availability, stop the VM and run "quorate vm set NAME --no-ha".
`;

const warnAboutHa = ({ terminal, isJson }: Session, { ha }: Shape): void => {
  if (ha && !isJson) terminal.err(HA_WARNING);
};

const forwardOf = (text: string): NicWish['forwards'][number] => {
  const [, protocol, host, guest] = /^(?:(tcp|udp):)?(\d{1,5}):(\d{1,5})$/.exec(text) ?? [];
  if (guest !== undefined)
    return { protocol: protocol === 'udp' ? 'udp' : 'tcp', hostPort: Number(host), guestPort: Number(guest) };
  throw new AppError('INVALID_INPUT', {
    message: `invalid port forwarding rule ${JSON.stringify(text)}`,
    hint: 'Use the format NODE_PORT:GUEST_PORT, for example --forward 2222:22.',
  });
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
  if (nics.length === 0 && forwards?.length)
    throw new AppError('INVALID_INPUT', {
      message: '--forward requires a VM with at least one NIC',
      hint: 'Add a NIC with --network NAME.',
    });
  return nics.map((nic, at) => (at === 0 && forwards !== undefined ? { ...nic, forwards } : nic));
};

type Guest = { readonly user?: string; readonly passwordStdin?: boolean; readonly sshKey?: readonly string[] };

const cloudInitOf = async (session: Session, { user, passwordStdin, sshKey = [] }: Guest) => {
  if (user === undefined && !passwordStdin && sshKey.length === 0) return undefined;
  if (user === undefined)
    throw new AppError('INVALID_INPUT', {
      message: '--password-stdin and --ssh-key require --user',
      hint: 'Specify the guest user with --user NAME.',
    });
  const read = (file: string) =>
    readFile(file, 'utf8').catch((cause: unknown) =>
      Promise.reject(new AppError('INVALID_INPUT', { message: `cannot read the SSH key file ${file}`, cause })),
    );
  const sshKeys = (await Promise.all(sshKey.map(read)))
    .flatMap((text) => text.split(/\r?\n/))
    .map((line) => line.trim())
    .filter((line) => /^[^#]/.test(line));
  const [password] = passwordStdin ? await readSecretLines(session, ['password']) : [];
  return { user, password, sshKeys };
};

type Where = {
  readonly image?: string;
  readonly iso?: string;
  readonly disk?: string;
  readonly node?: string;
  readonly pool?: string;
};
type CreateOptions = TaskOptions &
  Shape &
  Wired &
  Guest &
  Where & { readonly antiAffinity?: string[]; readonly start: boolean };

/** `quorate vm create`. */
export const createCommand: AddCommand = (run) =>
  withShape(
    verb(
      'create',
      'Create a VM and start it. The VM boots from a disk image or an ISO image. By default, it has 1 vCPU, 256 MiB of memory and one NIC on the network "default".',
      [
        'quorate vm create first --image tiny',
        'quorate vm create web1 --image debian-13 --cpus 2 --memory 2G --disk 20G',
        'quorate vm create web2 --image debian-13 --memory 2G --user ada --ssh-key ~/.ssh/id_ed25519.pub --forward 2222:22',
        'quorate vm create db1 --iso installer --memory 4G --disk 40G --pool nas --ha',
      ],
    )
      .argument('<name>', 'name of the new VM')
      .option('--image <image>', 'disk image to create the disk from (default: an empty disk)')
      .option('--iso <image>', 'ISO image to insert into the CD-ROM drive')
      .option('--disk <size>', 'size of the disk, such as 20G (default: the size of the image, or 1G)'),
  )
    .option(
      '--node <node>',
      'node to create the VM on (default: the node with the smallest share of its memory allocated)',
    )
    .option(
      '--pool <pool>',
      'storage pool for the disk (default: "local"; with --ha, the shared pool that has the most free space)',
    )
    .option(
      '--anti-affinity <vm>',
      'avoid placing the new VM on the same node as the specified VM, if possible; can be repeated',
      collect,
    )
    .option('--user <name>', 'name of the guest user account to create with cloud-init')
    .option('--password-stdin', "read the guest user's password from standard input")
    .option('--ssh-key <file>', 'file with SSH public keys for the guest user; can be repeated', collect)
    .option('--no-start', 'create the VM without starting it')
    .option(...NO_WAIT)
    .action(
      run(async (session, options: CreateOptions, [name = '']) => {
        const { image, iso, node, pool, antiAffinity: spread, start, wait } = options;
        const diskBytes = given(options.disk, (text) => parseSize('--disk', text));
        const nics = nicsOf(options, [{ network: 'default', forwards: [] }]);
        const wish = {
          name,
          ...shapeOf(options),
          image,
          iso,
          diskBytes,
          node,
          pool,
          spread,
          start,
          nics,
          cloudInit: await cloudInitOf(session, options),
        };
        const input = checkInput(CreateVmInputSchema, wish, 'vm create');
        const done = (task: { node: string }) =>
          start
            ? `VM ${name} is running on node ${task.node}. To open its console, run "quorate vm console ${name}".`
            : `Created VM ${name} on node ${task.node}. The VM is stopped.`;
        await runTask(session, { wait, ask: (api, at) => api.vms.create.mutate(input, at), done });
        warnAboutHa(session, options);
      }),
    );

/** `quorate vm set`. */
export const setCommand: AddCommand = (run) =>
  withShape(
    taskVerb(
      'set',
      'Change the configuration of a VM. If the VM is running, the changes take effect after "quorate vm reboot".',
      ['quorate vm set web1 --memory 4G --cpus 2', 'quorate vm set web1 --iso none --forward 8081:80'],
    ),
  )
    .option('--no-ha', 'disable high availability')
    .option('--iso <image>', 'ISO image to insert into the CD-ROM drive, or "none" to eject the current image')
    .action(
      run(async (session, options: TaskOptions & Shape & Wired & Pick<Where, 'iso'>, [name = '']) => {
        checkInput(NamedVmSchema, { name }, 'vm set');
        const had = await (await session.connect()).ask(VmSchema, (api, at) => api.vms.get.query({ name }, at));
        const wishes = had.nics.map(({ network, forwards }) => ({ network, forwards }));
        const changes = {
          ...shapeOf(options),
          nics: nicsOf(options, wishes),
          iso: options.iso === 'none' ? null : options.iso,
        };
        if (Object.values(changes).every((value) => value === undefined))
          throw new AppError('INVALID_INPUT', {
            message: 'no changes were specified',
            hint: 'Run "quorate vm set --help" to list the settings that you can change.',
          });
        const input = checkInput(EditVmInputSchema, { name, ...changes }, 'vm set');
        const done = () =>
          `Updated VM ${name}.${had.pid === null ? '' : ` To apply the changes, run "quorate vm reboot ${name}".`}`;
        await runTask(session, { ...options, ask: (api, at) => api.vms.edit.mutate(input, at), done });
        warnAboutHa(session, options);
      }),
    );
