// Implements `quorate host disk`, which manages the disks of hosts and their NFS mounts.

import {
  DiskPoolOutputSchema,
  type ListHostDisksOutput,
  ListHostDisksOutputSchema,
  MountNfsInputSchema,
  type NfsOutput,
  NfsOutputSchema,
  ReplaceDiskOutputSchema,
  UnmountNfsInputSchema,
  WipeDisksInputSchema,
  WipeDisksOutputSchema,
} from '@quorate/core/api/host-disks';
import { NamedHostSchema } from '@quorate/core/api/hosts';
import { AppError } from '@quorate/core/errors/app-error';
import {
  collectOldStorage,
  type Disk,
  describeMembers,
  describeMirror,
  describeMount,
  describeOldStorage,
  type OldStorageKind,
  type OtherArray,
} from '@quorate/core/hosts/disks';
import { formatBytes } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatTable } from '../view/table';
import { confirm, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { defineListCommand, WATCH_OPTION } from './declared-commands';

type Mount = ListHostDisksOutput['mounts'][number];
type Confirmable = { readonly yes?: boolean };
type ReplaceOptions = Confirmable & { disk: string; system?: boolean; old?: string; discardChanges?: boolean };

const HOST_ARGUMENT = ['<host>', 'name of the host'] as const;
const POOL_ARGUMENT = ['<pool>', 'name of the storage pool'] as const;
const YES_OPTION = ['--yes', 'skip the confirmation prompt'] as const;
const DISK_HELP = 'ID of a disk to erase; with --yes, ID@FINGERPRINT from "quorate host disk list"';

const toLines = (lines: readonly string[]): string => lines.map((line) => `${sanitizeLine(line)}\n`).join('');
const formatContents = ({ contents }: Disk): string => contents.join(', ') || 'no known content';

const formatUse = ({ use, fingerprint }: Disk): string =>
  `${use?.message ?? 'available'}${fingerprint === null ? '' : `, fingerprint ${fingerprint}`}`;

const formatWear = ({ smart, isRotational }: Disk): string => {
  if (smart.wearPercent !== null) return `${smart.wearPercent}%`;
  return isRotational ? '' : 'unknown';
};

/** Returns one line for each set of disks that must be wiped together. */
const formatWipeAdvice = (name: string, disks: readonly Disk[]): string[] => {
  const lines = disks.flatMap(({ id, oldStorage }) => {
    if (oldStorage === undefined) return [];
    const options = [id, ...oldStorage.otherDisks].sort().map((member) => `--disk ${member}`);
    return [`To erase old storage, run "quorate host disk wipe ${name} ${options.join(' ')}".`];
  });
  return [...new Set(lines)];
};

const formatSystemMirror = ({ name, systemMirror: mirror }: ListHostDisksOutput): string => {
  if (mirror === undefined) return '';
  const advice = `To repair it, run "quorate host disk replace ${name} --system --disk ID" with a new or stale disk.`;
  return toLines([
    `The system mirror is ${describeMirror(mirror)}: ${describeMembers(mirror)}.`,
    ...(mirror.state === 'degraded' && mirror.isReplaceable ? [advice] : []),
  ]);
};

const formatDisks = (output: ListHostDisksOutput, { terminal }: Session): string => {
  const { name, disks, mounts, otherArrays = [], missingPackages } = output;
  const diskTable = formatTable<Disk>(
    [
      { title: 'ID', cell: ({ id }) => id },
      { title: 'DEVICE', cell: ({ path }) => path },
      { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes) },
      { title: 'SMART', cell: ({ smart }) => smart.status },
      { title: 'WEAR', cell: formatWear },
      { title: 'USE', cell: formatUse },
      { title: 'MODEL', cell: ({ model }) => model ?? '-', extra: 1 },
      { title: 'CONTENT', cell: ({ contents }) => contents.join(', ') || '-', extra: 2 },
    ],
    disks,
    terminal,
  );
  const mountTable = formatTable<Mount>(
    [
      { title: 'POOL', cell: ({ pool, isRegistered }) => (isRegistered ? pool : `${pool} (not registered)`) },
      { title: 'TYPE', cell: ({ kind }) => kind },
      { title: 'STATE', cell: describeMount },
      { title: 'STORAGE', cell: ({ kind, source, disks: ids }) => (kind === 'nfs' ? source : ids.join(', ') || '-') },
    ],
    mounts,
    terminal,
  );
  const arrayTable = formatTable<OtherArray>(
    [
      { title: 'ARRAY', cell: (array) => (array.isInUse ? array.name : `${array.name} (not in use)`) },
      { title: 'TYPE', cell: ({ kind }) => kind },
      { title: 'STATE', cell: ({ state }) => state },
      { title: 'DISKS', cell: describeMembers },
    ],
    otherArrays,
    terminal,
  );
  const notes = toLines([
    ...disks.flatMap(({ id, smart }) => (smart.reasons.length > 0 ? [`Disk ${id}: ${smart.reasons.join(', ')}.`] : [])),
    ...formatWipeAdvice(name, disks),
    ...(missingPackages.length > 0 ? [`These packages are missing on ${name}: ${missingPackages.join(', ')}.`] : []),
  ]);
  const sections = [
    disks.length > 0 ? diskTable : `Host ${name} has no disks.\n`,
    formatSystemMirror(output),
    mounts.length > 0 && mountTable,
    otherArrays.length > 0 && arrayTable,
    notes,
  ];
  return sections.filter(Boolean).join('\n');
};

const listCommand = defineListCommand({
  description: 'List the disks of a host with their SMART status, and its mirrors and mounts.',
  examples: ['quorate host disk list n1'],
  argument: HOST_ARGUMENT,
  nameSchema: NamedHostSchema,
  options: [WATCH_OPTION],
  output: ListHostDisksOutputSchema,
  call: (api, { name }, call) => api.hostDisks.list.query({ name }, call),
  format: formatDisks,
});

const connect = async (session: Session, { name, pool }: { readonly name: string; readonly pool?: string }) => {
  validateInput(NamedHostSchema, { name }, 'host disk');
  if (pool !== undefined) validateInput(UnmountNfsInputSchema, { pool }, 'host disk');
  const client = await session.connect();
  const list = () => client.request(ListHostDisksOutputSchema, (api, call) => api.hostDisks.list.query({ name }, call));
  return { client, list };
};

/**
 * Returns the selections for a request that erases disks. The user either sees each disk and types its ID, or has
 * passed its fingerprint. A script that runs again later can therefore not erase other data. `accepts` selects the
 * disks that the request can erase although they are not available.
 */
const selectDisks = async (
  session: Session,
  {
    values,
    yes,
    accepts,
  }: Confirmable & { readonly values: readonly string[]; readonly accepts?: (disk: Disk) => boolean },
  list: () => Promise<ListHostDisksOutput>,
) => {
  const named = values.map((value) => {
    const [, id = value, fingerprint] = /^(.+)@([0-9a-f]{32})$/.exec(value) ?? [];
    return { id, fingerprint };
  });
  if (yes)
    return named.map(({ id, fingerprint }) => {
      if (fingerprint !== undefined) return { id, fingerprint };
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `erasing disk ${id} with --yes requires its fingerprint`,
        hint: 'Pass the disk as ID@FINGERPRINT. "quorate host disk list" shows both.',
      });
    });
  const { name, disks } = await list();
  const selections = [];
  for (const { id, fingerprint } of named) {
    const disk = disks.find((candidate) => candidate.id === id);
    if (disk === undefined)
      throw new AppError('NOT_FOUND', {
        message: `host ${name} has no disk with the ID ${id}`,
        hint: `Run "quorate host disk list ${name}" to list the disks.`,
      });
    if (disk.fingerprint === null || (disk.use !== null && !accepts?.(disk)))
      throw new AppError('DISK_IN_USE', { message: `disk ${id} (${disk.path}) ${disk.use?.message}` });
    const facts = [disk.path, disk.model, formatBytes(disk.sizeBytes), `SMART ${disk.smart.status}`].filter(Boolean);
    session.terminal.err(toLines([`Disk ${id} of ${name} (${facts.join(', ')}) has: ${formatContents(disk)}.`]));
    const phrases = {
      operation: `erasing disk ${id}`,
      action: 'erase all data on this disk',
      pastParticiple: 'erased',
    };
    await confirm(session, { expected: id, ...phrases });
    selections.push({ id, fingerprint: fingerprint ?? disk.fingerprint });
  }
  return selections;
};

const wipeCommand: CommandFactory = (run) =>
  defineCommand('wipe', 'Erase disks with old LVM, RAID, ZFS, Ceph or LUKS storage, so that a pool can use them.', [
    'quorate host disk wipe n1 --disk S4EWNX0R1 --disk S4EWNX0R2',
  ])
    .argument(...HOST_ARGUMENT)
    .requiredOption('--disk <id>', `${DISK_HELP} (repeatable)`, (value, all: string[] = []) => [...all, value])
    .option('--destroy <kinds>', 'confirm the loss of this storage, separated by commas: ceph, luks, lvm, raid, zfs')
    .option(...YES_OPTION)
    .action(
      run(async (session, options: Confirmable & { disk: string[]; destroy?: string }, [name = '']) => {
        const { client, list } = await connect(session, { name });
        const disks = await selectDisks(session, { values: options.disk, yes: options.yes, accepts: () => true }, list);
        let destroy = options.destroy?.split(',') ?? [];
        if (!options.yes && options.destroy === undefined)
          destroy = await confirmOldStorage(
            session,
            (await list()).disks.filter(({ id }) => disks.some((disk) => disk.id === id)),
          );
        const input = validateInput(
          WipeDisksInputSchema,
          { name, disks, destroy: destroy as OldStorageKind[] },
          'host disk wipe',
        );
        const result = await client.request(WipeDisksOutputSchema, (api, call) =>
          api.hostDisks.wipe.mutate(input, call),
        );
        printResult(session, result, () => toLines([`Wiped ${result.disks.join(', ')} on ${name}.`]));
      }),
    );

/** Lets the user type the kinds of old storage on the disks, and returns them. */
const confirmOldStorage = async (session: Session, disks: readonly Disk[]): Promise<string[]> => {
  const kinds = collectOldStorage(disks);
  if (kinds.length === 0) return kinds;
  session.terminal.err('\nQuorate cannot search for backups in storage that is encrypted or not running.\n');
  await confirm(session, {
    expected: kinds.join(','),
    operation: 'wiping the disks',
    action: `destroy ${describeOldStorage(kinds)}`,
    pastParticiple: 'erased',
    flag: '--destroy',
  });
  return kinds;
};

const createPoolCommand: CommandFactory = (run) =>
  defineCommand('create-pool', 'Erase one disk, or two for a mirror, and create a storage pool on them.', [
    'quorate host disk create-pool n1 fast --disk S4EWNX0R1 --disk S4EWNX0R2',
  ])
    .argument(...HOST_ARGUMENT)
    .argument(...POOL_ARGUMENT)
    .requiredOption('--disk <id>', `${DISK_HELP} (repeatable)`, (value, all: string[] = []) => [...all, value])
    .option(...YES_OPTION)
    .action(
      run(async (session, { disk, yes }: Confirmable & { readonly disk: string[] }, [name = '', pool = '']) => {
        const { client, list } = await connect(session, { name, pool });
        const disks = await selectDisks(session, { values: disk, yes }, list);
        const result = await client.request(DiskPoolOutputSchema, (api, call) =>
          api.hostDisks.createPool.mutate({ name, pool, disks }, call),
        );
        printResult(session, result, () => `Storage pool ${pool} is mounted at ${result.path} on ${name}.\n`);
      }),
    );

const replaceCommand: CommandFactory = (run) =>
  defineCommand('replace', 'Replace a disk of a mirror. The new disk is erased, and VMs keep running.', [
    'quorate host disk replace n1 fast --disk S4EWNX0R3',
    'quorate host disk replace n1 --system --disk S4EWNX0R3',
  ])
    .argument(...HOST_ARGUMENT)
    .argument('[pool]', POOL_ARGUMENT[1])
    .option('--system', 'replace a disk of the system mirror instead of a storage pool')
    .requiredOption('--disk <id>', DISK_HELP)
    .option('--old <id>', 'ID of the disk to replace, if both disks still work')
    .option('--discard-changes', 'overwrite a system disk that has run alone and may have newer data')
    .option(...YES_OPTION)
    .action(
      run(async (session, options: ReplaceOptions, [name = '', pool]) => {
        const { system = false, old, discardChanges } = options;
        if (system === (pool !== undefined))
          throw new AppError('INVALID_INPUT', {
            message: 'the command requires either a storage pool or --system',
            hint: `Run "quorate host disk list ${name}" to list the mirrors.`,
          });
        const { client, list } = await connect(session, { name, pool });
        const accepts = ({ systemCopy }: Disk) => system && systemCopy !== undefined;
        const [disk = { id: '', fingerprint: '' }] = await selectDisks(
          session,
          { values: [options.disk], yes: options.yes, accepts },
          list,
        );
        const result = await client.request(ReplaceDiskOutputSchema, (api, call) =>
          api.hostDisks.replace.mutate({ name, pool: pool ?? null, disk, old, discardChanges }, call),
        );
        printResult(session, result, () =>
          toLines([
            `The mirror is being copied to disk ${disk.id}.`,
            `Run "quorate host disk list ${name} --watch" to follow the copy.`,
          ]),
        );
      }),
    );

const deletePoolCommand: CommandFactory = (run) =>
  defineCommand('delete-pool', 'Remove a host from an unused storage pool, and erase its disks.', [
    'quorate host disk delete-pool n1 fast',
  ])
    .argument(...HOST_ARGUMENT)
    .argument(...POOL_ARGUMENT)
    .option('--erase-files', 'also erase files that belong to no VM; backups are never erased')
    .option(...YES_OPTION)
    .action(
      run(async (session, { yes, eraseFiles }: Confirmable & { eraseFiles?: boolean }, [name = '', pool = '']) => {
        const { client, list } = await connect(session, { name, pool });
        const mount = (await list()).mounts.find((candidate) => candidate.pool === pool && candidate.kind !== 'nfs');
        if (mount === undefined)
          throw new AppError('NOT_FOUND', {
            message: `host ${name} has no disks for storage pool ${pool}`,
            hint: `Run "quorate host disk list ${name}" to list its pools.`,
          });
        const action = sanitizeLine(`erase its disks on ${name} (${mount.disks.join(', ') || 'none are present'})`);
        const operation = `erasing storage pool ${pool}`;
        const input = { name, pool, uuid: mount.source, eraseFiles };
        if (!yes) {
          await client.request(DiskPoolOutputSchema, (api, call) => api.hostDisks.checkDeletePool.query(input, call));
          await confirm(session, { expected: pool, operation, action, pastParticiple: 'erased' });
        }
        const result = await client.request(DiskPoolOutputSchema, (api, call) =>
          api.hostDisks.deletePool.mutate(input, call),
        );
        printResult(session, result, () => `Deleted storage pool ${pool} from ${name}.\n`);
      }),
    );

const formatNfsResult = (summary: string, { skipped }: NfsOutput): string =>
  toLines([summary, ...skipped.map(({ node, reason }) => `Skipped ${node}: ${reason}`)]);

export const mountNfsCommand: CommandFactory = (run) =>
  defineCommand('--nfs', 'Mount an NFS export on all current and future hosts, as a shared storage pool.', [
    'quorate storage create nas --nfs 192.0.2.5:/srv/vms',
  ])
    .argument(...POOL_ARGUMENT)
    .argument('<source>', 'the export, as SERVER:/PATH')
    .action(
      run(async (session, _options, [pool = '', source = '']) => {
        const input = validateInput(MountNfsInputSchema, { pool, source }, 'storage create --nfs');
        const client = await session.connect();
        const result = await client.request(NfsOutputSchema, (api, call) => api.hostDisks.mountNfs.mutate(input, call));
        printResult(session, result, () =>
          formatNfsResult(`Storage pool ${pool} is mounted at ${result.path}.`, result),
        );
      }),
    );

export const unmountNfsCommand: CommandFactory = (run) =>
  defineCommand('--unmount', 'Delete an unused NFS storage pool and unmount it. Its files stay on the server.', [
    'quorate storage delete --unmount nas',
  ])
    .argument(...POOL_ARGUMENT)
    .option(...YES_OPTION)
    .action(
      run(async (session, { yes }: Confirmable, [pool = '']) => {
        const input = validateInput(UnmountNfsInputSchema, { pool }, 'storage delete --unmount');
        const client = await session.connect();
        const phrases = {
          operation: `unmounting storage pool ${pool}`,
          action: 'delete and unmount this storage pool',
        };
        if (!yes) await confirm(session, { expected: pool, ...phrases, pastParticiple: 'unmounted' });
        const result = await client.request(NfsOutputSchema, (api, call) =>
          api.hostDisks.unmountNfs.mutate(input, call),
        );
        const advice = result.skipped.length > 0 ? ' Run this command again later for the skipped hosts.' : '';
        printResult(session, result, () => formatNfsResult(`Deleted storage pool ${pool}.${advice}`, result));
      }),
    );

export const hostDiskCommand = defineCommandGroup('disk', 'Manage the disks, mirrors and NFS mounts of hosts.', [
  listCommand,
  wipeCommand,
  createPoolCommand,
  replaceCommand,
  deletePoolCommand,
]);
