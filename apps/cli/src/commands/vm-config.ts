/** `quorate vm create` and `quorate vm set`, which share their hardware and network options. */

import { poolKind } from '@quorate/core/api/pools';
import type { NicRequest } from '@quorate/core/api/vm-spec';
import { UpdateVmInputSchema, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { getLocalName } from '@quorate/core/resources/names';
import { toSize } from '@quorate/core/resources/size';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { Command } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatCreatedVm } from '../view/created-vm';
import { defineCommand, parseWholeNumber, validateInput } from './command';
import { parseLabels } from './labels';
import { type PlacementOptions, parsePlacementOptions, withPlacementOptions } from './placement';
import { getResource } from './resource-requests';
import { defineVmChangeCommand, runChange } from './vm-change';
import { type CloudInitOptions, readCloudInit, withCloudInitOptions } from './vm-cloud-init';
import { parseNetworkOption, parsePortForward } from './vm-nic';
import { parseSettingOptions, type SettingOptions, withSettingOptions } from './vm-setting-options';
import { NO_WAIT_OPTION, parseSize, runTask, type TaskOptions } from './vm-task';

const collect = (value: string, before: readonly string[] = []): readonly string[] => [...before, value];
const parseOptional = <T>(text: string | undefined, read: (text: string) => T): T | undefined =>
  text === undefined ? undefined : read(text);

type HardwareOptions = SettingOptions & {
  readonly cpus?: string;
  readonly memory?: string;
  readonly ha?: boolean;
  readonly device?: readonly string[];
};
type NetworkOptions = { readonly network?: readonly string[]; readonly forward?: readonly string[] };

const withSharedOptions = (command: Command): Command =>
  withPlacementOptions(withSettingOptions(withHardwareOptions(command)));

const withCreateOptions = (command: Command): Command => withCloudInitOptions(withSharedOptions(command));

const withHardwareOptions = (command: Command): Command =>
  command
    .option('--cpus <n>', 'number of vCPUs')
    .option('--memory <size>', 'amount of memory, such as 512M or 4G')
    .option(
      '--network <name[=address]>',
      'network for a NIC, with an optional fixed IP address, followed by any of ,vlan=ID ,trunks=RANGE ,model=MODEL ,rate=MBITS ,mac=ADDRESS; repeat for more NICs, or use "none" for no NIC',
      collect,
    )
    .option(
      '--forward <host:guest[/udp]>',
      'forward a port on the host to a port on the VM\'s first NIC; add +preserve or +proxy-protocol to pass on the client address; can be repeated, or "none"',
      collect,
    )
    .option(
      '--device <name[,boot]>',
      'PCI or USB device from "quorate host device list", with ,boot to boot from it; repeat for all devices of the VM, or use "none"',
      collect,
    )
    .option(
      '--ha',
      'enable high availability, which restarts the VM on another host if its host fails; requires a shared storage pool',
    );

const parseDevice = (text: string) =>
  text.endsWith(',boot') ? { name: text.slice(0, -',boot'.length), boot: true } : { name: text };

const parseHardwareOptions = ({ cpus, memory, ha, device, ...others }: HardwareOptions) => ({
  devices: device?.filter((text) => text !== 'none').map(parseDevice),
  cpus: parseOptional(cpus, (text) => parseWholeNumber('--cpus', text)),
  memory: parseOptional(memory, (text) => toSize(parseSize('--memory', text))),
  ...parseSettingOptions(others),
  ha,
});

const SELF_FENCING_WARNING = `Warning: outside Ceph, high availability uses self-fencing. The VM is powered off if its host cannot reach a quorum for
about 20 seconds, and a host that freezes and resumes can briefly write to its disks. See "VM high availability".
`;

/** Returns true if the storage of every disk rejects the writes of a VM's previous process. */
const hasStorageFencing = async (session: Session, name: string): Promise<boolean> => {
  const { status } = await getResource(session, vmKind, name);
  const names = [...new Set(status.disks.map(({ pool }) => pool))];
  const pools = await Promise.all(names.map((pool) => getResource(session, poolKind, pool)));
  return pools.every(({ spec }) => getPoolCapabilities(spec).fencing === 'blocklist');
};

const warnAboutHa = async (session: Session, name: string): Promise<void> => {
  if (session.isJson) return;
  // The request has succeeded, so a failed read must not make the command fail.
  const isFenced = await hasStorageFencing(session, name).catch(() => false);
  if (!isFenced) session.terminal.err(SELF_FENCING_WARNING);
};

/**
 * Applies `--network` and `--forward` to the current NICs. Settings that the options do not mention are kept. Returns
 * undefined if neither option was specified.
 */
const resolveNics = (
  { network, forward }: NetworkOptions,
  currentNics: readonly NicRequest[],
): NicRequest[] | undefined => {
  if (network === undefined && forward === undefined) return undefined;
  const requestedNics = network
    ?.filter((text) => text !== 'none')
    .map((text): NicRequest => {
      const nic = parseNetworkOption(text);
      const current = currentNics.find((other) => getLocalName(other.network) === getLocalName(nic.network));
      return { ...nic, forwards: current?.forwards ?? [] };
    });
  const forwards = forward?.filter((text) => text !== 'none').map(parsePortForward);
  const nics = requestedNics ?? currentNics;
  if (nics.length === 0 && forwards?.length)
    throw new AppError('INVALID_INPUT', {
      message: '--forward requires a VM with at least one NIC',
      hint: 'Add a NIC with --network NAME.',
    });
  return nics.map((nic, index) => (index === 0 && forwards !== undefined ? { ...nic, forwards } : nic));
};

/** Parses the value of `--data-disk`: a size and a pool, in this order, and `image=IMAGE` at any position. */
const parseDataDisk = (text: string) => {
  const parts = text.split(',');
  const image = parts.find((part) => part.startsWith('image='))?.slice('image='.length);
  const [size = '', pool] = parts.filter((part) => !part.startsWith('image='));
  const hasImageSize = image !== undefined && size === '';
  return { size: hasImageSize ? undefined : toSize(parseSize('--data-disk', size)), pool, image };
};

type DiskAndPlacementOptions = {
  readonly image?: string;
  readonly iso?: string;
  readonly secondIso?: string;
  readonly disk?: string;
  readonly dataDisk?: readonly string[];
  readonly node?: string;
  readonly pool?: string;
};
type LabelOptions = { readonly label?: readonly string[]; readonly description?: string };
type CreateOptions = TaskOptions &
  HardwareOptions &
  NetworkOptions &
  CloudInitOptions &
  LabelOptions &
  DiskAndPlacementOptions &
  PlacementOptions & { readonly start: boolean; readonly forwardSsh?: boolean };

export const vmCreateCommand: CommandFactory = (run) =>
  withCreateOptions(
    defineCommand(
      'create',
      'Create a VM and start it. The VM boots from a disk image or an ISO image. Its default size depends on the image, and it has one NIC on the network "default". No port is published unless you use --forward or --forward-ssh. "quorate ssh" needs neither.',
      [
        'quorate vm create web --image debian/13 --ssh-key ~/.ssh/id_ed25519.pub',
        'quorate vm create first --image tiny',
        'quorate vm create web1 --image ubuntu/24.04 --cpus 2 --memory 2G --disk 20G',
        'quorate vm create web2 --image debian/13 --memory 2G --user ada --ssh-key ~/.ssh/id_ed25519.pub --forward 2222:22',
        'quorate vm create db1 --iso installer --memory 4G --disk 40G --pool nas --ha',
      ],
    )
      .argument('<name>', 'name of the new VM')
      .option('--image <image>', 'catalog image such as debian/13, or an imported disk image (default: an empty disk)')
      .option('--iso <image>', 'ISO image to insert into the CD-ROM drive')
      .option('--disk <size>', 'size of the disk, such as 20G (the default depends on the image)')
      .option(
        '--data-disk <size[,pool]>',
        'additional disk, such as 100G or 100G,nas; add ,image=IMAGE to copy an image, whose size is the default; can be repeated',
        collect,
      )
      .option('--second-iso <image>', 'ISO image for the second CD drive, such as drivers for Windows'),
  )
    .option(
      '--node <node>',
      'host to create the VM on (default: the host with the smallest share of its memory allocated)',
    )
    .option(
      '--pool <pool>',
      'storage pool for the disk (default: the default pool, with high availability if it is shared; otherwise "local", or with --ha the shared pool that has the most free space)',
    )
    .option(
      '--forward-ssh',
      'forward a free port on the host to port 22, for SSH clients that cannot use "quorate ssh"',
    )
    .option('--no-ha', 'create the VM without high availability, even in a shared default pool')
    .option('--label <key=value>', 'label of the VM; can be repeated', collect)
    .option('--description <text>', 'description of the VM')
    .option('--no-start', 'create the VM without starting it')
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, options: CreateOptions, [name = '']) => {
        const { image, iso, node, pool, start, wait } = options;
        const diskSize = parseOptional(options.disk, (text) => toSize(parseSize('--disk', text)));
        const nics = resolveNics(options, [{ network: 'default', forwards: [] }]);
        const metadata = {
          name,
          labels: options.label && parseLabels(options.label),
          description: options.description,
        };
        const spec = {
          ...parseHardwareOptions(options),
          image,
          iso,
          secondIso: options.secondIso,
          diskSize,
          disks: options.dataDisk && [{}, ...options.dataDisk.map(parseDataDisk)],
          node,
          pool,
          ...parsePlacementOptions(options),
          powerState: start ? undefined : ('stopped' as const),
          nics,
          forwardSsh: options.forwardSsh,
          cloudInit: await readCloudInit(session, options),
        };
        const input = validateInput(vmKind.createSchema, { metadata, spec }, 'vm create');
        let { ha } = options;
        await runTask(session, {
          wait,
          request: (api, callOptions) => api.vms.create.mutate(input, callOptions),
          formatSuccess: (task) =>
            getResource(session, vmKind, name).then(
              (vm) => {
                ha ||= vm.spec.ha;
                return formatCreatedVm(vm, { start, hasKeys: options.sshKey !== undefined });
              },
              // The VM exists, so a failed read must not make the command fail.
              () => `Created VM ${name} on host ${task.node}. For details, run "quorate vm show ${name}".`,
            ),
        });
        if (ha) await warnAboutHa(session, name);
      }),
    );

export const vmSetCommand: CommandFactory = (run) =>
  withSharedOptions(
    defineVmChangeCommand(
      'set',
      'Change the configuration of a VM. Changes that a running VM cannot apply take effect after "quorate vm reboot".',
      ['quorate vm set web1 --memory 4G --cpus 2', 'quorate vm set web1 --iso none --forward 8081:80'],
    ),
  )
    .option('--revert', 'undo the changes of vCPUs, memory and settings that are waiting for a reboot')
    .option('--no-ha', 'disable high availability')
    .option('--iso <image>', 'ISO image to insert into the CD-ROM drive, or "none" to eject the current image')
    .option('--second-iso <image>', 'ISO image to insert into the second CD drive, or "none" to eject it')
    .action(
      run(
        async (
          session,
          options: TaskOptions &
            PlacementOptions &
            HardwareOptions &
            NetworkOptions &
            Pick<DiskAndPlacementOptions, 'iso' | 'secondIso'> & { readonly revert?: boolean },
          [name = ''],
        ) => {
          const vm = await getResource(session, vmKind, name);
          const currentNics = vm.status.nics.map(({ network, forwards }) => ({ network, forwards }));
          const changes = {
            ...parseHardwareOptions(options),
            ...parsePlacementOptions(options),
            nics: resolveNics(options, currentNics),
            iso: options.iso === 'none' ? null : options.iso,
            secondIso: options.secondIso === 'none' ? null : options.secondIso,
          };
          if (!options.revert && Object.values(changes).every((value) => value === undefined))
            throw new AppError('INVALID_INPUT', {
              message: 'no changes were specified',
              hint: 'Run "quorate vm set --help" to list the settings that you can change.',
            });
          // Only the list of NICs is derived from the VM that was read.
          const metadata = changes.nics && { resourceVersion: vm.metadata.resourceVersion };
          const input = validateInput(
            UpdateVmInputSchema,
            { name, metadata, spec: changes, revert: options.revert },
            'vm set',
          );
          const formatSuccess = async () => {
            const { isRestartNeeded } = (await getResource(session, vmKind, name)).status;
            return `Updated VM ${name}.${isRestartNeeded ? ` To apply the changes, run "quorate vm reboot ${name}".` : ''}`;
          };
          await runChange(session, {
            ...options,
            request: (api, callOptions) => api.vms.update.mutate(input, callOptions),
            formatSuccess,
          });
          if (options.ha) await warnAboutHa(session, name);
        },
      ),
    );
