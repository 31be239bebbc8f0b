/** Implements `quorate storage`, which manages the Ceph cluster that Quorate runs on the hosts' own disks. */

import {
  AttachStorageInputSchema,
  DEFAULT_STORAGE_POOL,
  RestartDaemonInputSchema,
  StorageHostInputSchema,
} from '@quorate/core/api/storage';
import { AppError } from '@quorate/core/errors/app-error';
import { ROTATE_KEYS_KIND } from '@quorate/core/storage/key-types';
import { requireNoRisk } from '@quorate/core/storage/removal';
import { type StorageStatus, StorageStatusSchema } from '@quorate/core/storage/schemas';
import type { Api, CallOptions } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { defineChoiceCommand, withForms } from '../usage/forms';
import { formatLines, formatStorageStatus } from '../view/storage';
import { confirm, defineCommand, printResult, validateInput } from './command';
import { defineQueryCommand, WATCH_OPTION } from './declared-commands';
import { followOperation, requestTask } from './follow-operation';
import { addDiskCommand, enableCommand, replaceDiskCommand } from './storage-add-disks';
import {
  DISK_ARGUMENT,
  findDisk,
  type HostedDisk,
  listDisks,
  nameDisk,
  readStatus,
  requestStatus,
  requireCephResponse,
  waitForRemoval,
} from './storage-requests';
import { YES_OPTION } from './vm-task';

type RemoveOptions = { readonly yes?: boolean; readonly wait?: boolean };
type Removal = RemoveOptions & {
  readonly noun: 'disk' | 'host';
  /** The text that the user types to confirm. */
  readonly name: string;
  readonly disks: readonly HostedDisk[];
  /** Why the server would reject the removal. */
  readonly risk: string | undefined;
  readonly request: (api: Api, options: CallOptions) => Promise<unknown>;
};

const WAIT_OPTION = ['--wait', 'show the progress until Ceph no longer needs the data'] as const;

const printStatus = (session: Session, status: StorageStatus, lines: readonly string[]): void =>
  printResult(session, status, () => formatLines(lines));

const statusCommand = defineQueryCommand('status')({
  description: 'Show the health, capacity, hosts and disks of replicated storage.',
  examples: ['quorate storage status', 'quorate storage status --watch'],
  options: [WATCH_OPTION],
  output: StorageStatusSchema,
  call: (api, _, call) => api.storage.status.query(undefined, call),
  format: (status, { terminal }) => formatStorageStatus(status, terminal),
});

const remove = async (session: Session, { noun, name, disks, risk, request, yes, wait }: Removal): Promise<void> => {
  if (!yes) {
    if (session.terminal.isInteractive) requireNoRisk(`${noun} ${name}`, risk);
    const lines = disks.map((disk) => `  ${nameDisk(disk)}: ${disk.state}`);
    if (!session.isJson || session.terminal.isInteractive)
      session.terminal.err(
        formatLines(['Ceph will stop using these disks once other disks have their data:', ...lines]),
      );
    await confirm(session, {
      expected: name,
      operation: `removing ${noun} ${name}`,
      action: `remove this ${noun} from replicated storage`,
      pastParticiple: 'removed',
    });
  }
  const first = await requestStatus(session, request);
  if (!wait)
    return printStatus(session, first, [
      `Started to remove ${noun} ${name}. Keep it connected, if it works, until "quorate storage status" no longer lists it.`,
    ]);
  const host = noun === 'host' ? name : null;
  printStatus(session, await waitForRemoval(session, { disks, host, first }), [`Removed ${noun} ${name}.`]);
};

const removeDiskCommand: CommandFactory = (run) =>
  defineCommand(
    'remove-disk',
    'Move the data of a disk to other disks, and then remove the disk. A working disk is removed only if three hosts remain and the data fits.',
    ['quorate storage remove-disk 4 --wait', 'quorate storage remove-disk n2:S4EWNX0R2'],
  )
    .argument(...DISK_ARGUMENT)
    .option(...WAIT_OPTION)
    .option(...YES_OPTION)
    .action(
      run(async (session, options: RemoveOptions, [value = '']) => {
        const disk = findDisk(await readStatus(session), value);
        await remove(session, {
          ...options,
          noun: 'disk',
          name: disk.id,
          disks: [disk],
          risk: disk.removalRisk,
          request: (api, call) => api.storage.removeDisk.mutate({ osd: disk.osd }, call),
        });
      }),
    );

const keepDiskCommand: CommandFactory = (run) =>
  defineCommand('--cancel', 'Cancel the removal of a disk.', ['quorate storage remove-disk --cancel 4'])
    .argument(...DISK_ARGUMENT)
    .action(
      run(async (session, _, [value = '']) => {
        const disk = findDisk(await readStatus(session), value);
        const status = await requestStatus(session, (api, call) =>
          api.storage.keepDisk.mutate({ osd: disk.osd }, call),
        );
        printStatus(session, status, [`Disk ${nameDisk(disk)} stays in use.`]);
      }),
    );

const removeHostCommand: CommandFactory = (run) =>
  defineCommand(
    'remove-host',
    'Remove all disks and the Ceph monitor of a host. The host does not have to be online, and it stays in the cluster.',
    ['quorate storage remove-host n4 --wait'],
  )
    .argument('<host>', 'name of the host')
    .option(...WAIT_OPTION)
    .option(...YES_OPTION)
    .action(
      run(async (session, options: RemoveOptions, [name = '']) => {
        const input = validateInput(StorageHostInputSchema, { name }, 'storage remove-host');
        const status = await readStatus(session);
        requireCephResponse(status);
        const found = status.hosts.find((host) => host.name === name);
        if (found === undefined)
          throw new AppError('NOT_FOUND', {
            message: `host ${name} is not part of replicated storage`,
            hint: 'Run "quorate storage status" to list the hosts.',
          });
        await remove(session, {
          ...options,
          noun: 'host',
          name,
          disks: listDisks(status).filter(({ host }) => host === name),
          risk: found.removalRisk,
          request: (api, call) => api.storage.removeHost.mutate(input, call),
        });
      }),
    );

const restartDaemonCommand: CommandFactory = (run) =>
  defineCommand('--restart-daemon', 'Restart a Ceph daemon, unless the storage would stop working without it.', [
    'quorate storage repair --restart-daemon osd.4',
    'quorate storage repair --restart-daemon mon.n2',
  ])
    .argument('<daemon>', 'osd.NUMBER for a disk, mon.HOST for a monitor, or mgr.HOST for a manager')
    .action(
      run(async (session, _, [daemon = '']) => {
        const input = validateInput(RestartDaemonInputSchema, { daemon }, 'storage repair --restart-daemon');
        const status = await requestStatus(session, (api, call) => api.storage.restartDaemon.mutate(input, call));
        printStatus(session, status, [`Restarting ${daemon}. Follow it with "quorate storage status --watch".`]);
      }),
    );

const attachCommand: CommandFactory = (run) =>
  defineCommand(
    '--attach',
    'Use the Ceph cluster that the hosts already run, such as after the restore of an older cluster backup. No data is changed.',
    ['quorate storage enable --attach'],
  )
    .option('--pool <name>', `name that the storage pool had (default: ${DEFAULT_STORAGE_POOL})`)
    .action(
      run(async (session, { pool }: { readonly pool?: string }) => {
        const input = validateInput(AttachStorageInputSchema, { pool });
        const status = await requestStatus(session, (api, call) => api.storage.attach.mutate(input, call));
        printStatus(session, status, [`Attached replicated storage as the storage pool ${status.pool}.`]);
      }),
    );

const setReserve = (isReleased: boolean, message: string) => async (session: Session) => {
  const status = await requestStatus(session, (api, call) => api.storage.setReserve.mutate({ isReleased }, call));
  printStatus(session, status, [message]);
};

const releaseReserveCommand: CommandFactory = (run) =>
  defineCommand('--release-reserve', 'Let a full pool use 2% more of each disk, so that you can free space.', [
    'quorate storage repair --release-reserve',
  ]).action(
    run(
      setReserve(
        true,
        'Released the reserve. Free space or add disks now, and then run "quorate storage repair --restore-reserve".',
      ),
    ),
  );

const restoreReserveCommand: CommandFactory = (run) =>
  defineCommand('--restore-reserve', 'Keep the reserve free again, after you have freed space or added disks.', [
    'quorate storage repair --restore-reserve',
  ]).action(run(setReserve(false, 'Restored the reserve.')));

const acknowledge = async (session: Session): Promise<void> => {
  const current = await readStatus(session);
  requireCephResponse(current);
  const { release } = current;
  if (!release?.notice) return printStatus(session, current, ['This Ceph release has no notice to acknowledge.']);
  const { version, notice } = release;
  const status = await requestStatus(session, (api, call) => api.storage.acknowledgeRelease.mutate({ version }, call));
  printStatus(session, status, [notice, '', `Acknowledged this notice for Ceph ${version}.`]);
};

const acknowledgeCommand: CommandFactory = (run) =>
  defineCommand('--accept-unsupported', 'Accept that the installed Ceph release is no longer supported upstream.', [
    'quorate storage repair --accept-unsupported',
  ]).action(run(acknowledge));

const rotateKeysCommand: CommandFactory = (run) =>
  defineCommand('--rotate-keys', "Restart Ceph's daemons one at a time with keys that fix CVE-2025-30156.", [
    'quorate storage repair --rotate-keys',
  ])
    .option('--no-wait', 'return immediately and let the rotation continue in the background')
    .action(
      run(async (session, options: { readonly wait?: boolean }) => {
        const task = await requestTask(session, (api, call) =>
          api.tasks.start.mutate({ kind: ROTATE_KEYS_KIND }, call),
        );
        await followOperation(session, task, options);
      }),
    );

/** The subcommands of `quorate storage` for Ceph on the hosts' own disks. */
export const replicatedStorageCommands: readonly CommandFactory[] = [
  statusCommand,
  withForms(enableCommand, [attachCommand]),
  addDiskCommand,
  replaceDiskCommand,
  withForms(removeDiskCommand, [keepDiskCommand]),
  removeHostCommand,
  defineChoiceCommand('repair', 'Resolve a problem of replicated storage.', [
    restartDaemonCommand,
    releaseReserveCommand,
    restoreReserveCommand,
    acknowledgeCommand,
    rotateKeysCommand,
  ]),
];
