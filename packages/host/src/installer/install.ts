/** Writes the system to the disks. DESIGN.md explains the order of the steps. */
import { randomBytes, randomUUID } from 'node:crypto';
import { constants } from 'node:fs';
import { chmod, mkdir, open, readdir, rename, writeFile } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { pathExists } from '@quorate/kit/atomic-file';
import { getDevicePaths, listBlockDisks } from '../service/disks/block-devices';
import { readFingerprint, readSignatures } from '../service/disks/inspect';
import { run } from '../service/disks/programs';
import { configureSystem, type FileSystem, MOUNT_POINTS } from './configure';
import { getPartitionPath, planPartitions, ROOT_PARTITION, type TargetDisk } from './disks';
import type { Installation } from './settings';

export type Progress = {
  /** Reports the start of a step. */
  readonly onStep: (description: string) => void;
  readonly onPercent: (percent: number) => void;
  readonly onWarning: (text: string) => void;
};

const MEDIUM_DIR = '/run/live/medium';
export const IMAGE_FILE = `${MEDIUM_DIR}/live/filesystem.squashfs`;
const TARGET = '/target';
/** Virtual media can be slower than 1 MB/s. */
const SLOW = { timeoutMs: 4 * 3_600_000 };
const ARRAY_PREFIX = 'quorate-system-';
/** An update of the kernel or of GRUB writes this file again. The installed system does not boot without it. */
const GRUB_CONFIG = '/boot/grub/grub.cfg';
const INSTALLED_MARKER_TEXT =
  "While this file exists, Quorate's installer image boots the installed system by default.\n";

/**
 * Verifies the medium and that the disks have not changed since they were listed. It writes nothing.
 *
 * @throws AppError `FILE_CORRUPT` or `DISK_CHANGED`.
 */
export const verifyInstallation = async ({ disks }: Installation, { onStep }: Progress): Promise<void> => {
  onStep('Verifying the installation medium');
  const script = 'grep /filesystem.squashfs sha256sum.txt | sha256sum --check';
  await run('sh', ['-c', script], { ...SLOW, cwd: MEDIUM_DIR }).catch((cause: unknown) => {
    throw new AppError('FILE_CORRUPT', {
      message: 'the installation medium is corrupt or cannot be read',
      hint: 'Compare the image with its checksum, and write it to the medium again.',
      cause,
    });
  });
  const current = await listBlockDisks();
  for (const { device, fingerprint } of disks) {
    const found = current.find(({ id, kname }) => id === device.id && kname === device.kname);
    if (found && (await readFingerprint(found, await readSignatures(getDevicePaths(found)))) === fingerprint) continue;
    throw new AppError('DISK_CHANGED', {
      message: `disk ${device.id} has changed since it was listed`,
      hint: 'Start the installation again, and review the disks.',
    });
  }
};

/**
 * Erases the disks and installs the system. Call `verifyInstallation` immediately before.
 *
 * @throws AppError `HOST_COMMAND_FAILED` or `TIMEOUT`. The installation can then be started again.
 */
export const install = async (
  installation: Installation,
  { onStep, onPercent, onWarning }: Progress,
): Promise<void> => {
  const { disks } = installation;
  // The kernel gives a device's name to no other disk while the device is open.
  const pins = await Promise.all(disks.map(({ device }) => open(device.kname, constants.O_RDONLY)));
  try {
    onStep('Creating partitions and file systems');
    await partitionDisks(disks);
    const fileSystems = await createFileSystems(disks);

    onStep('Copying the system');
    await mountFileSystems(fileSystems);
    await run('unsquashfs', ['-force', '-percentage', '-dest', TARGET, IMAGE_FILE], {
      ...SLOW,
      onOutput: (stream, chunk) => {
        const percent = /(\d+)\n$/.exec(chunk.toString())?.[1];
        if (stream === 'out' && percent !== undefined) onPercent(Number(percent));
      },
    });

    onStep('Configuring the system');
    await configureSystem(TARGET, installation, fileSystems);
    const { password } = installation.root;
    if (password !== null)
      await runInTarget(['chpasswd', ...(password.isHash ? ['--encrypted'] : [])], `root:${password.text}\n`);
    await runInTarget(['ssh-keygen', '-A']);

    onStep('Installing the boot loader');
    const output = await runInTarget(['/usr/lib/quorate-appliance/install-bootloader']);
    for (const line of output.match(/^Warning: .*/gm) ?? []) onWarning(line);
    await runInTarget(['grub-mkconfig', '--output', `${GRUB_CONFIG}.pending`]);
    await run('sync', [], SLOW);
    for (const { device } of disks) {
      const { number, name } = ROOT_PARTITION;
      await run('sfdisk', ['--no-reread', '--no-tell-kernel', '--part-label', device.kname, `${number}`, name]);
    }
    await rename(`${TARGET}${GRUB_CONFIG}.pending`, `${TARGET}${GRUB_CONFIG}`);
    await writeFile(`${TARGET}${MOUNT_POINTS.efi}/quorate-installed`, INSTALLED_MARKER_TEXT);
    await run('sync', [], SLOW);
  } finally {
    await Promise.all(pins.map((pin) => pin.close()));
    // A failure here must not hide the cause. The reboot or the next attempt releases the disks.
    await releaseDisks().catch(() => undefined);
  }
};

/** Unmounts the target and stops its mirrors, also if an installer that was killed has left them behind. */
export const releaseDisks = async (): Promise<void> => {
  await run('sh', ['-c', `! mountpoint --quiet ${TARGET} || umount --recursive ${TARGET}`], SLOW);
  const arrays = (await pathExists('/dev/md')) ? await readdir('/dev/md') : [];
  await run('udevadm', ['settle']);
  for (const name of arrays.filter((entry) => entry.startsWith(ARRAY_PREFIX)))
    await run('mdadm', ['--stop', `/dev/md/${name}`]);
};

const partitionDisks = async (disks: readonly TargetDisk[]): Promise<void> => {
  const lines = planPartitions(disks).map(
    ({ name, type, sizeMiB }) => `size=${sizeMiB}MiB, type=${type}, name=${name}`,
  );
  for (const { device } of disks) {
    // The lock keeps udev from opening the partitions while they change. See https://systemd.io/BLOCK_DEVICE_LOCKING.
    const locked = (command: readonly string[], input = '') =>
      run('udevadm', ['lock', `--device=${device.kname}`, ...command], { input });
    await locked(['wipefs', '--all', '--force', ...getDevicePaths(device).toReversed()]);
    // An old boot loader would remain in the first sector and in the BIOS boot partition.
    await locked(['dd', 'if=/dev/zero', `of=${device.kname}`, 'bs=1M', 'count=2', 'conv=fsync']);
    await locked(['sfdisk', '--wipe-partitions', 'always', device.kname], `label: gpt\n${lines.join('\n')}\n`);
  }
  await run('udevadm', ['settle']);
};

const createFileSystems = async (disks: readonly TargetDisk[]): Promise<FileSystem[]> => {
  const id = randomBytes(3).toString('hex');
  const toDevice = async (number: number, mirrorOptions = ['--metadata=1.2', '--bitmap=internal']): Promise<string> => {
    const partitions = disks.map(({ device }) => getPartitionPath(device.kname, number));
    if (partitions.length === 1) return partitions.join();
    const path = `/dev/md/${ARRAY_PREFIX}${id}-${number}`;
    // A file system reads only blocks that it has written, so a new RAID 1 needs no initial copy. With this home host,
    // the initramfs starts the array without an entry in mdadm.conf.
    const options = ['--run', '--level=1', '--raid-devices=2', '--assume-clean', '--homehost=any', ...mirrorOptions];
    await run('mdadm', ['--create', path, ...options, ...partitions]);
    return path;
  };
  const createLinuxFileSystem = async (number: number, type: 'ext4' | 'xfs') => {
    const device = await toDevice(number);
    const uuid = randomUUID();
    // A discard takes minutes on large disks.
    const options = type === 'xfs' ? ['-f', '-K', '-m', `uuid=${uuid}`] : ['-F', '-E', 'nodiscard', '-U', uuid];
    await run(`mkfs.${type}`, ['-q', ...options, device], SLOW);
    return { device, uuid, type };
  };
  const efi = await toDevice(2, ['--metadata=1.0', '--bitmap=none']);
  const serial = randomBytes(4).toString('hex').toUpperCase();
  await run('mkfs.vfat', ['-F', '32', '-i', serial, efi]);
  return [
    { ...(await createLinuxFileSystem(3, 'ext4')), role: 'root' },
    { device: efi, uuid: `${serial.slice(0, 4)}-${serial.slice(4)}`, type: 'vfat', role: 'efi' },
    { ...(await createLinuxFileSystem(4, 'ext4')), role: 'state' },
    { ...(await createLinuxFileSystem(5, 'xfs')), role: 'vms' },
  ];
};

const mountFileSystems = async (fileSystems: readonly FileSystem[]): Promise<void> => {
  for (const { device, type, role } of fileSystems) {
    const path = `${TARGET}${MOUNT_POINTS[role]}`;
    const isPrivate = role === 'state' || role === 'vms';
    await mkdir(path, { recursive: true, mode: role === 'vms' ? 0o700 : 0o755 });
    // If the file system is ever missing, its data must not be written to the file system below.
    if (isPrivate) await run('chattr', ['+i', path]);
    await run('mount', ['-t', type, device, path]);
    if (isPrivate) await chmod(path, 0o700);
  }
};

/** Runs a program of the installed system. Its mounts disappear with its mount namespace. */
const runInTarget = (command: readonly string[], input = ''): Promise<string> => {
  const script = `for dir in dev proc run sys; do mount --rbind /$dir ${TARGET}/$dir; done; exec chroot ${TARGET} "$@"`;
  return run('unshare', ['--mount', 'sh', '-ec', script, 'sh', ...command], { timeoutMs: 1_200_000, input });
};
