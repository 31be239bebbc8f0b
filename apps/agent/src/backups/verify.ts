/** Verifies a VM backup: reads its new data back, and then boots a temporary VM without a network from it. */

import { randomUUID } from 'node:crypto';
import { freemem } from 'node:os';
import { join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { formatBytes } from '@quorate/core/text/format';
import {
  BACKUP_FILES,
  type backupCalls,
  backupDiskFile,
  MAX_BOOT_TEST_OUTPUT_CHARS,
} from '@quorate/core/vm-backups/backup-calls';
import { isDataLoss, PackIdsSchema } from '@quorate/core/vm-backups/repository-calls';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import type { SlottedDisk } from '@quorate/core/vms/vm-disks';
import { getDiskBootOrder, getVmSettings } from '@quorate/core/vms/vm-settings';
import { ignoreMissing } from '@quorate/kit/atomic-file';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { mkdir, readdir, stat } from '@quorate/kit/isolated-fs';
import { type BootTestResult, bootTestRunName, runBootTest } from '@quorate/qemu/boot-test';
import { writeSmallVolume } from '@quorate/qemu/firmware/small-volume';
import { stopSwtpm } from '@quorate/qemu/firmware/swtpm';
import type { Qemu } from '@quorate/qemu/probe';
import { findQemu } from '@quorate/qemu/process';
import { removeRunDirectory } from '@quorate/qemu/remove-run-directory';
import type * as z from 'zod';
import type { CallContext } from '../context';
import { withSpaceWatch } from '../pools/etcd-space';
import type { BackupContext } from './deps';
import { withScratchLimit } from './scratch-limit';
import { type BackupServer, serveBackup } from './serve';

type Input = z.output<typeof backupCalls.verify.input>;
type Result = z.input<typeof backupCalls.verify.output>;
type TestVm = Pick<Input, 'emptyDisks' | 'maxBytes' | 'pool'> & {
  readonly spec: VmSpec;
  /** The working directory of QEMU. Its NBD socket has an export with the name of each disk's volume. */
  readonly dir: string;
  /** The content of the firmware volumes by their names. */
  readonly firmware: ReadonlyMap<string, Buffer>;
};

export const NBD_SOCKET = 'backup.sock';
const STAT_BLOCK_BYTES = 512;
const MAX_MESSAGE_CHARS = 1_000;

const failed = (message: string): BootTestResult => ({
  outcome: 'failed',
  message: message.slice(0, MAX_MESSAGE_CHARS),
  consoleText: '',
});

/** Kills and removes the test VMs of an agent that died while they were running. */
export const removeBootTests = async ({ bootTestRoot, launcher, logger }: BackupContext): Promise<void> => {
  const ids = await readdir(bootTestRoot)
    .catch(ignoreMissing)
    .catch(warnAndContinue(logger, 'failed to list the test VMs of backups'));
  for (const id of ids ?? []) {
    const dir = join(bootTestRoot, id);
    const leftover = await findQemu(dir);
    if (leftover !== null) await launcher.kill({ name: bootTestRunName(id), pid: leftover.pid });
    await stopSwtpm({ launcher, id, dir });
    await removeRunDirectory(dir);
  }
};

/** Implements `backupCalls.verify`. */
export const verifyBackup = async (context: BackupContext, input: Input, call: CallContext): Promise<Result> => {
  const { pool, files } = input;
  requireResources(context, input);
  const findVolume = (name: string) => {
    const file = files.find((entry) => entry.name === name);
    return file && ({ sizeBytes: file.sizeBytes, volume: { pool, name, format: 'qcow2' } } as const);
  };
  const disks: SlottedDisk[] = [];
  for (const disk of input.disks) {
    const found = findVolume(backupDiskFile(disk.slot));
    if (found === undefined) return failed(`the backup does not contain disk ${disk.slot}`);
    disks.push({ ...disk, ...found, image: null });
  }
  for (const disk of input.emptyDisks ?? [])
    disks.push({ ...disk, volume: { pool, name: backupDiskFile(disk.slot), format: 'qcow2' }, image: null });
  disks.sort((a, b) => a.slot - b.slot);
  const firmwareVars = findVolume(BACKUP_FILES.firmwareVars)?.volume;
  const tpmState = findVolume(BACKUP_FILES.tpmState)?.volume;
  const spec = buildTestSpec(input, { disks, firmwareVars, tpmState });
  try {
    return await withTestDirectory(context, spec.id, (dir) => readAndBoot(context, { ...input, spec, dir }, call));
  } catch (error) {
    // Other errors, such as an unreachable destination, say nothing about the backup.
    if (!isAppError(error) || !['REPOSITORY_CORRUPT', 'NOT_FOUND'].includes(error.code)) throw error;
    return {
      ...failed(`the backup cannot be restored: ${error.message}`),
      isRepositoryCorrupt: isDataLoss(error),
      packIds: PackIdsSchema.safeParse(error.data['packIds']).data,
    };
  }
};

/** Provides the working directory of the test VM with this ID while `use` runs. */
export const withTestDirectory = async <T>(
  { bootTestRoot }: BackupContext,
  id: string,
  use: (dir: string) => Promise<T>,
): Promise<T> => {
  const dir = join(bootTestRoot, id);
  // As with regular VMs, QEMU may run as another user, and no other user must be able to reach its directory.
  await mkdir(bootTestRoot, { recursive: true, mode: 0o700 });
  await mkdir(dir, { mode: 0o711 });
  try {
    return await use(dir);
  } finally {
    await removeRunDirectory(dir);
  }
};

/** Throws the error of a failed read, because the guest's behavior after that read says nothing about its boot. */
const readAndBoot = async (
  context: BackupContext,
  input: Input & Omit<TestVm, 'firmware'>,
  { signal, progress }: CallContext,
): Promise<BootTestResult> => {
  const readFailure = new AbortController();
  const onReadError = async (error: unknown) => {
    readFailure.abort(error);
    return 'fail' as const;
  };
  const server = await serveBackup(context, { ...input, socketPath: join(input.dir, NBD_SOCKET), onReadError }, signal);
  try {
    progress({ percent: null, message: 'verifying the data' });
    const readBytes = await server.reader.readBack({
      verified: input.verified,
      onProgress: (bytes) => progress({ percent: null, message: `verifying the data (${formatBytes(bytes)} read)` }),
    });
    progress({ percent: null, message: 'running the boot test without a network' });
    const { outcome, message, consoleText } = await bootTestVm(
      context,
      { ...input, firmware: await readFirmware(server, input) },
      AbortSignal.any([signal, readFailure.signal]),
    ).finally(() => readFailure.signal.throwIfAborted());
    const checked = `${input.verified === undefined ? 'all' : 'the new'} data passed the integrity checks`;
    return {
      outcome,
      message: `${checked} (${formatBytes(readBytes)} read); ${message}`.slice(0, MAX_MESSAGE_CHARS),
      consoleText: consoleText.slice(-MAX_BOOT_TEST_OUTPUT_CHARS),
    };
  } finally {
    await server.close();
  }
};

const readFirmware = async ({ reader }: BackupServer, { files, spec }: Input & Pick<TestVm, 'spec'>) => {
  const firmware = new Map<string, Buffer>();
  for (const file of files.filter(({ name }) => name === spec.firmwareVars?.name || name === spec.tpmState?.name)) {
    const content = Buffer.alloc(file.sizeBytes);
    await (await reader.openDisk(file)).read(content, 0);
    firmware.set(file.name, content);
  }
  return firmware;
};

/** Returns QEMU. Throws `QEMU_MISSING`, or `NODE_UNSCHEDULABLE` if the test VM does not fit into the free memory. */
export const requireResources = ({ qemu }: BackupContext, { memoryBytes }: Pick<VmSpec, 'memoryBytes'>): Qemu => {
  if (qemu === null)
    throw new AppError('QEMU_MISSING', {
      message: 'cannot run the boot test because QEMU is not installed on this host',
    });
  if (freemem() < memoryBytes)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the boot test requires ${formatBytes(memoryBytes)} of memory, but this host has only ${formatBytes(freemem())} free`,
    });
  return qemu;
};

/** The seed is not attached, because cloud-init would wait for NICs that the test VM does not have. */
const buildTestSpec = (
  { settings, cpus, memoryBytes }: Input,
  volumes: Pick<VmSpec, 'disks' | 'firmwareVars' | 'tpmState'>,
): VmSpec => ({
  ...getVmSettings(settings ?? {}),
  ...{ id: randomUUID(), name: 'boot-test', project: DEFAULT_PROJECT, cpus, memoryBytes, ...volumes },
  ...{ iso: null, seed: null, nics: [], ha: false, snapshots: [], createdAt: '', createdBy: '' },
  // This node may have another CPU than the VM's node, and the test VM has only disks to boot from.
  cpuModel: 'host',
  bootOrder: getDiskBootOrder(settings ?? {}),
});

/** Boots a temporary VM from overlays on top of NBD exports, with copies of its firmware volumes. */
export const bootTestVm = async (context: BackupContext, vm: TestVm, signal: AbortSignal): Promise<BootTestResult> => {
  const { launcher, pools, scratch } = context;
  const { spec, dir, pool, maxBytes = Number.POSITIVE_INFINITY } = vm;
  const qemu = requireResources(context, spec);
  const getPath = ({ name }: Pick<Volume, 'name'>): string => join(dir, name);
  for (const { slot, volume, sizeBytes } of spec.disks) {
    const isEmpty = vm.emptyDisks?.some((disk) => disk.slot === slot);
    // The relative path stays within the length limit of a socket address.
    const base = isEmpty ? null : { name: `nbd+unix:///${volume.name}?socket=${NBD_SOCKET}`, format: 'raw' };
    await pools.tool.create({ path: getPath(volume), format: 'qcow2', sizeBytes, base }, signal);
  }
  for (const [name, content] of vm.firmware)
    await writeSmallVolume({ img: qemu.img, scratch, signal }, getPath({ name }), content);
  const { prepareRun, releaseTpm } = context.vms.firmware.forTemporaryVm(getPath);
  const boot = (limited: AbortSignal): Promise<BootTestResult> =>
    prepareRun({ spec, dir }, limited)
      .then((firmware) => runBootTest({ qemu, launcher, spec, dir, getPath, firmware }, limited))
      .finally(() => releaseTpm({ spec, dir }));
  const readHeadroomBytes = async (): Promise<number> => {
    const overlays = await Promise.all(spec.disks.map(({ volume }) => stat(getPath(volume))));
    return overlays.reduce((bytes, { blocks }) => bytes - blocks * STAT_BLOCK_BYTES, maxBytes);
  };
  const createError = (): AppError =>
    new AppError('QUOTA_EXCEEDED', { message: "the boot test would exceed the project's share of the pool" });
  if ((await readHeadroomBytes()) < 0) throw createError();
  const scratchFiles = spec.disks.map(({ sizeBytes }) => ({ scratchPool: pool, scratchBytes: sizeBytes }));
  return withScratchLimit({ readSpace: () => pools.getDriver(pool).space(), signal }, scratchFiles, (limited) =>
    withSpaceWatch({ readHeadroomBytes, createError, signal: limited }, boot),
  );
};
