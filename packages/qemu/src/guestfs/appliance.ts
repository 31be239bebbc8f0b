/**
 * Runs the libguestfs appliance through the launcher, so that it is confined like a VM without a network. The library
 * libguestfs is not used, because it starts QEMU as a child of its caller, with the caller's privileges.
 */
import { stat, truncate } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { VmDisk, VmSpec } from '@quorate/core/vms/vm';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { createLatch, raceAbort } from '@quorate/kit/abort';
import { FILES } from '../arguments';
import { bootTestRunName } from '../boot-test';
import type { createDiskTool } from '../disk-tool';
import { describeExit } from '../exit-report';
import { buildSectorProperties } from '../hardware/devices';
import { selectEmulator } from '../hardware/emulators';
import { deviceOption, jsonOption, type Properties } from '../hardware/options';
import type { Launcher } from '../launcher';
import { HOST_ARCHITECTURE, type Qemu } from '../probe';
import { connectMonitor, isAlive, launchQemu, waitForProcessExit } from '../process';
import { listenSocket } from '../sockets';
import { connectGuestfsd, type Guestfsd } from './daemon-client';

/** `source` is a QEMU block node, which is only read. */
type ApplianceDisk = { readonly source: Properties; readonly sizeBytes: number } & Pick<VmDisk, 'sectorFormat'>;
type ApplianceOptions = {
  readonly qemu: Qemu;
  readonly launcher: Launcher;
  readonly tool: Pick<ReturnType<typeof createDiskTool>, 'create'>;
  /** The result of `prepareAppliance`. */
  readonly imageDir: string;
  /** A UUID. QEMU has the run name of a boot test with this ID, so a restarted agent removes it likewise. */
  readonly id: string;
  /** QEMU's working directory. The writes to disk N are stored in its file `overlayN.qcow2`. */
  readonly dir: string;
  /** The appliance sees these as /dev/sda, /dev/sdb and so on. */
  readonly disks: readonly ApplianceDisk[];
};
/** `stopped` aborts when the appliance exits or its client has failed. */
type RunningAppliance = { readonly guestfsd: Guestfsd; readonly stopped: AbortSignal };

export const APPLIANCE_MEMORY_BYTES = 768 * 2 ** 20;
/** The limits on what the appliance can store on the host. The guest's disks share their limit equally. */
const MAX_OVERLAY_BYTES = { root: 256 * 2 ** 20, disks: 4 * 2 ** 30 };
/** A journal changes scattered blocks, and each of them allocates a cluster. */
const OVERLAY_CLUSTER_BYTES = 16_384;
const SOCKETS = { channel: 'guestfsd.sock', console: 'console.sock' };
const MAX_CONSOLE_CHARS = 600;
const KILL_TIMEOUT_MS = 10_000;
const BOARDS = {
  x86_64: { type: 'q35', emulatedCpu: 'qemu64', console: 'ttyS0' },
  aarch64: { type: 'virt,gic-version=max', emulatedCpu: 'cortex-a57', console: 'ttyAMA0' },
};
/** The long timeouts of udev allow for an emulated CPU and a slow repository. */
const KERNEL_OPTIONS =
  'root=/dev/vda panic=1 quiet selinux=0 edd=off no_timer_check cryptomgr.notests ' +
  'udevtimeout=600 udev.event-timeout=600';

/**
 * Boots the appliance and calls `use`. QEMU is always killed afterwards.
 *
 * @throws AppError `QEMU_FAILED` if the appliance does not boot.
 */
export const withAppliance = async <T>(
  options: ApplianceOptions,
  signal: AbortSignal,
  use: (appliance: RunningAppliance) => Promise<T>,
): Promise<T> => {
  const { launcher, dir, id } = options;
  const name = bootTestRunName(id);
  const command = [...buildBoardArguments(options), ...(await createOverlays(options, signal))];
  const channel = createLatch<Socket>();
  const sockets: Socket[] = [];
  const cleanups: (() => unknown)[] = [() => sockets.map((socket) => socket.destroy())];
  let consoleText = '';
  try {
    const acceptChannel = (socket: Socket): void => {
      sockets.push(socket);
      channel.resolve(socket);
    };
    const acceptConsole = (socket: Socket): void => {
      sockets.push(socket);
      socket.on('data', (bytes: Buffer) => {
        consoleText = (consoleText + bytes.toString('latin1')).slice(-MAX_CONSOLE_CHARS);
      });
    };
    cleanups.push(await listenSocket(join(dir, SOCKETS.channel), acceptChannel));
    cleanups.push(await listenSocket(join(dir, SOCKETS.console), acceptConsole));
    const launch = { spec: buildSpec(id), name, dir, command, sandbox: {}, others: [], isDisposable: true, signal };
    const process = await launchQemu(launcher, launch);
    cleanups.push(async () => {
      if (process === null || !(await isAlive(process))) return;
      await launcher.kill({ name, pid: process.pid });
      await waitForProcessExit(process, KILL_TIMEOUT_MS);
    });
    const qmp = process && (await connectMonitor(dir, process, signal));
    cleanups.push(() => qmp?.close());
    if (qmp === null || (await qmp.run('cont', {}, { signal, timeoutMs: null }).catch(() => null)) === null) {
      signal.throwIfAborted();
      const reason = await describeExit(dir, { run: name, aliveAtBytes: 0 });
      throw new AppError('QEMU_FAILED', { message: `failed to start the libguestfs appliance: ${reason}` });
    }
    const socket = await channel.wait(signal);
    const stopped = new AbortController();
    const message = "the VM that reads the backup's files has stopped";
    socket.once('close', () => stopped.abort(new AppError('QEMU_FAILED', { message })));
    const guestfsd = await raceAbort(connectGuestfsd(socket), signal).catch((cause: unknown) => {
      signal.throwIfAborted();
      const output = consoleText.replaceAll(/[^ -~]+/g, ' ');
      throw new AppError('QEMU_FAILED', { message: `the libguestfs appliance did not boot: ${output}`, cause });
    });
    return await use({ guestfsd, stopped: stopped.signal });
  } finally {
    // The sockets are closed first, so that they do not depend on a successful kill.
    for (const cleanUp of cleanups) await cleanUp();
  }
};

/** The launcher derives the user and the resource limits from a spec. */
const buildSpec = (id: string): VmSpec => ({
  ...getVmSettings({}),
  ...{ id, name: 'file-restore', project: DEFAULT_PROJECT, cpus: 1, memoryBytes: APPLIANCE_MEMORY_BYTES, disks: [] },
  ...{ iso: null, seed: null, nics: [], ha: false, snapshots: [], createdAt: '', createdBy: '' },
});

const buildBoardArguments = ({ qemu, imageDir }: ApplianceOptions): string[] => {
  const { system, accel } = selectEmulator(qemu, { arch: HOST_ARCHITECTURE });
  const board = BOARDS[HOST_ARCHITECTURE];
  return [
    ...[system, '-name', 'file-restore', '-S', '-nodefaults', '-no-user-config', '-no-reboot', '-display', 'none'],
    ...['-machine', board.type, '-m', `${APPLIANCE_MEMORY_BYTES}B`],
    ...(accel === 'kvm' ? ['-accel', 'kvm', '-cpu', 'host'] : ['-accel', 'tcg,tb-size=256', '-cpu', board.emulatedCpu]),
    ...['-kernel', join(imageDir, 'kernel'), '-initrd', join(imageDir, 'initrd')],
    ...['-append', `${KERNEL_OPTIONS} console=${board.console}`],
    ...['-qmp', `unix:${FILES.monitor},server=on,wait=off`],
    ...['-chardev', `socket,id=console,path=${SOCKETS.console}`, '-serial', 'chardev:console'],
    ...['-chardev', `socket,id=channel,path=${SOCKETS.channel}`],
    ...['virtio-rng-pci', 'virtio-serial-pci', 'virtio-scsi-pci'].flatMap((driver) => deviceOption({ driver })),
    ...deviceOption({ driver: 'virtserialport', chardev: 'channel', name: 'org.libguestfs.channel.0' }),
  ];
};

/** Creates an overlay for each disk, so that Linux can replay journals, and returns QEMU's arguments for the disks. */
const createOverlays = async ({ tool, imageDir, dir, disks }: ApplianceOptions, signal: AbortSignal) => {
  const createOverlay = async (node: string, { source, sizeBytes }: ApplianceDisk, maxBytes: number) => {
    const path = join(dir, `${node}.qcow2`);
    await tool.create({ path, format: 'qcow2', sizeBytes, base: null, clusterBytes: OVERLAY_CLUSTER_BYTES }, signal);
    await truncate(path, maxBytes);
    // A raw node with a size rejects every write beyond that size.
    const file = { driver: 'raw', size: maxBytes, file: { driver: 'file', filename: path } };
    const backing = { ...source, 'read-only': true };
    return jsonOption('-blockdev', { driver: 'qcow2', 'node-name': node, cache: { 'no-flush': true }, file, backing });
  };
  const reportErrors = { werror: 'report', rerror: 'report' };
  const rootPath = join(imageDir, 'root');
  const root = { source: { driver: 'file', filename: rootPath }, sizeBytes: (await stat(rootPath)).size };
  const args = await createOverlay('root', root, MAX_OVERLAY_BYTES.root);
  args.push(...deviceOption({ driver: 'virtio-blk-pci', drive: 'root', ...reportErrors }));
  const maxBytes = Math.floor(MAX_OVERLAY_BYTES.disks / disks.length / 2 ** 20) * 2 ** 20;
  for (const [index, disk] of disks.entries()) {
    const drive = `overlay${index}`;
    args.push(...(await createOverlay(drive, disk, maxBytes)));
    args.push(
      ...deviceOption({
        driver: 'scsi-hd',
        drive,
        'scsi-id': index,
        lun: 0,
        ...buildSectorProperties(disk),
        ...reportErrors,
      }),
    );
  }
  return args;
};
