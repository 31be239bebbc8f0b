/**
 * Handles the node's part of VM backups: it copies a VM's disks at one point in time, and verifies a backup with a boot
 * test. The replicas decide where backups are stored.
 */

import { createHash, randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { copyFile, mkdir, readdir, rm } from 'node:fs/promises';
import { freemem } from 'node:os';
import { join } from 'node:path';
import { backupCalls, MAX_BOOT_TEST_OUTPUT_CHARS } from '@quorate/core/compute/backup-calls';
import { listFirmwareKinds } from '@quorate/core/compute/firmware';
import type { VmDisk, VmSpec, Volume } from '@quorate/core/compute/vm';
import { getAttachedDisks } from '@quorate/core/compute/vm-disks';
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { createMutex } from '@quorate/kit/mutex';
import { diskNode } from '@quorate/qemu/arguments';
import { type BootTestResult, bootTestRunName, runBootTest } from '@quorate/qemu/boot-test';
import { validateDiskHeader } from '@quorate/qemu/disk-header';
import { onlineDisks } from '@quorate/qemu/disks';
import { stopSwtpm } from '@quorate/qemu/firmware/swtpm';
import type { Launcher } from '@quorate/qemu/launcher';
import { cleanUpLiveBackup, copyRunningDisks } from '@quorate/qemu/live-backup';
import type { Qemu } from '@quorate/qemu/probe';
import { findQemu } from '@quorate/qemu/process';
import type { z } from 'zod';
import type { AgentContext, CallContext } from './context';
import type { Pools } from './pools/service';
import { findStandaloneProblem } from './pools/streams';
import type { LockedVm, VmService } from './vms/service';

type BackupDeps = {
  readonly qemu: Qemu | null;
  readonly launcher: Launcher;
  readonly pools: Pools;
  readonly vms: VmService;
};
type BackupContext = BackupDeps & { readonly bootTestRoot: string };
type VerifyInput = z.output<typeof backupCalls.prove.input>;

/** Cleans up the backups and boot tests that a previous agent left unfinished, and registers the backup calls. */
export const startBackupService = async (
  context: Pick<AgentContext, 'dir' | 'handle' | 'signal'>,
  services: BackupDeps,
): Promise<void> => {
  const deps: BackupContext = { ...services, bootTestRoot: join(context.dir, 'proofs') };
  // Remove the boot tests of an agent that died while they were running.
  for (const id of await readdir(deps.bootTestRoot).catch(() => [])) {
    const leftover = await findQemu(join(deps.bootTestRoot, id));
    if (leftover !== null) await services.launcher.kill({ name: bootTestRunName(id), pid: leftover.pid });
    await stopSwtpm({ launcher: services.launcher, id, dir: join(deps.bootTestRoot, id) });
    await rm(join(deps.bootTestRoot, id), { recursive: true, force: true });
  }
  for (const { id } of services.vms.specs())
    services.vms
      .use({ id, fence: null }, context.signal, (lockedVm) =>
        cleanUpLiveBackup({ ...lockedVm, launcher: services.launcher }),
      )
      .catch(() => undefined);
  context.handle(backupCalls.take, ({ id, ...targets }, { signal, progress }) =>
    services.vms.use({ id, fence: null }, signal, (vm, lockSignal) =>
      takeBackup(deps, { vm, ...targets }, { signal: lockSignal, progress }),
    ),
  );
  // Boot tests run one at a time, because each uses memory that VM placement has not accounted for.
  const bootTestLock = createMutex();
  context.handle(backupCalls.prove, async (input, call) => {
    // `words` is the result message that users see.
    const {
      isGood,
      words: message,
      consoleText,
    } = await bootTestLock(() => verifyBackup(deps, input, call), call.signal);
    return { isGood, words: message.slice(0, 1_000), consoleText: consoleText.slice(-MAX_BOOT_TEST_OUTPUT_CHARS) };
  });
};

/**
 * Estimates the bytes that a standalone copy of a disk needs: the disk's file plus its backing file. The estimate can
 * be too low if the backing file is compressed.
 */
const estimateCopyBytes = async ({ getDriver }: Pools, { volume, sizeBytes }: VmDisk): Promise<number> => {
  const driver = getDriver(volume.pool);
  const file = await driver.describe(volume.name);
  const base = file?.base == null ? null : await driver.describe(file.base);
  return Math.min(sizeBytes, (file?.sizeBytes ?? 0) + (base?.sizeBytes ?? 0));
};

/** Copies all disks of a running or stopped VM to `volumes`, as standalone qcow2 files. */
const takeBackup = async (
  { pools, qemu, launcher, vms }: BackupContext,
  { vm, volumes, firmware = {} }: { readonly vm: LockedVm } & Omit<z.output<typeof backupCalls.take.input>, 'id'>,
  call: CallContext,
) => {
  const { spec, qmp, runName } = vm;
  const { signal } = call;
  if (volumes.length !== spec.disks.length)
    throw new AppError('CONFLICT', { message: `the disks of VM ${spec.name} changed while the backup was starting` });
  const onPercent = (percent: number) => call.progress({ percent, words: `copying the disks of ${spec.name}` });
  let wasFrozen = false;
  const aroundStart = async (start: () => Promise<unknown>): Promise<void> => {
    if (vm.guestAgent === undefined) await start();
    else wasFrozen = await vm.guestAgent.whileFrozen(start, signal);
  };
  const copy = async (targets: readonly string[]): Promise<void> => {
    const live = { diskNodes: [] as string[], targets: [] as string[] };
    for (const [index, { volume, slot }] of getAttachedDisks(spec).entries()) {
      // A disk that no process has open is copied here. For the others, QEMU fills the empty target files below.
      const node = diskNode(slot);
      const [image] = qmp !== null && vm.diskNodes.includes(node) ? await onlineDisks(qmp, [node]).query() : [];
      const to = { path: targets[index] ?? '', format: 'qcow2' } as const;
      if (image === undefined) await validateDiskHeader({ ...volume, path: pools.getPath(volume) });
      if (image !== undefined) {
        await pools.tool.create({ ...to, sizeBytes: image['virtual-size'], base: null }, signal);
        live.diskNodes.push(node);
        live.targets.push(to.path);
      } else
        await pools.tool.convert(
          { from: { path: pools.getPath(volume), format: volume.format }, to, base: null },
          { signal, onPercent },
        );
    }
    if (qmp === null || runName === null) return;
    if (qemu === null) throw new AppError('QEMU_MISSING', { message: 'QEMU is not installed on this node' });
    await copyRunningDisks(
      { ...vm, ...live, qmp, runName, launcher, program: qemu.system, aroundStart },
      { signal, onPercent },
    );
  };
  /** Creates the volumes with nested calls, so that no volume gets its final name before all copies are complete. */
  const createVolumes = async (paths: readonly string[]): Promise<void> => {
    const volume = volumes[paths.length];
    const disk = spec.disks[paths.length];
    if (volume === undefined || disk === undefined) return copy(paths);
    return pools
      .getDriver(volume.pool)
      .create(volume.name, (path) => createVolumes([...paths, path]), await estimateCopyBytes(pools, disk));
  };
  await vms.firmware.copy(vm, firmware);
  await createVolumes([]);
  const copies = [...volumes, ...listFirmwareKinds(firmware).flatMap((kind) => firmware[kind] ?? [])];
  const created = await Promise.all(copies.map(({ pool, name }) => pools.getDriver(pool).describe(name)));
  return { wasRunning: qmp !== null, wasFrozen, virtualBytes: created.map((info) => info?.virtualBytes ?? 0) };
};

/** Returns what is wrong with a backup volume, such as "is missing", or null if the volume is intact. */
const findVolumeProblem = async (
  { pools }: BackupContext,
  { volume, sha256 }: VerifyInput['disks'][number],
  signal: AbortSignal,
): Promise<string | null> => {
  if ((await pools.getDriver(volume.pool).fileSize(volume.name)) === null) return 'is missing';
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(pools.getPath(volume), { highWaterMark: 2 ** 20, signal }))
    hash.update(chunk);
  return hash.digest('hex') === sha256
    ? findStandaloneProblem(pools.tool, pools.getPath(volume), signal)
    : 'does not match its SHA-256 checksum';
};

/** Verifies the backup's volumes, then boots a temporary VM without a network from overlays on top of them. */
const verifyBackup = async (
  deps: BackupContext,
  { cpus, memoryBytes, settings, disks, seed, firmwareVars, tpmState }: VerifyInput,
  { signal, progress }: CallContext,
): Promise<BootTestResult> => {
  const { qemu, launcher, pools, bootTestRoot } = deps;
  if (qemu === null)
    throw new AppError('QEMU_MISSING', {
      message: 'cannot run the boot test because QEMU is not installed on this node',
    });
  progress({ percent: null, words: 'verifying disk checksums and integrity' });
  for (const [index, disk] of disks.entries()) {
    const problem = await findVolumeProblem(deps, disk, signal);
    if (problem !== null) return { isGood: false, words: `disk ${index} ${problem}`, consoleText: '' };
  }
  const others = { 'cloud-init seed': seed, 'UEFI variable store': firmwareVars, 'TPM state': tpmState };
  for (const [what, entry] of Object.entries(others)) {
    const problem = entry === undefined ? null : await findVolumeProblem(deps, entry, signal);
    if (problem !== null) return { isGood: false, words: `the ${what} ${problem}`, consoleText: '' };
  }
  if (freemem() < memoryBytes)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the boot test requires ${formatBytes(memoryBytes)} of memory, but this node has only ${formatBytes(freemem())} free`,
    });
  const id = randomUUID();
  const dir = join(bootTestRoot, id);
  // As with regular VMs, QEMU may run as another user, and no other user must be able to reach its directory.
  await mkdir(bootTestRoot, { recursive: true, mode: 0o700 });
  await mkdir(dir, { mode: 0o711 });
  try {
    const getPath = ({ name }: Volume): string => join(dir, name);
    const overlays: VmDisk[] = [];
    for (const { volume, slot, bus, serial } of disks) {
      const sizeBytes = (await pools.getDriver(volume.pool).describe(volume.name))?.virtualBytes ?? 0;
      const base = { name: pools.getPath(volume), format: 'qcow2' };
      await pools.tool.create({ path: getPath(volume), format: 'qcow2', sizeBytes, base }, signal);
      overlays.push({ volume, sizeBytes, image: null, slot, bus, serial });
    }
    for (const { volume } of [firmwareVars, tpmState].flatMap((entry) => entry ?? []))
      await copyFile(pools.getPath(volume), getPath(volume));
    const defaults = {
      iso: null,
      seed: null,
      nics: [],
      ha: false,
      startOrder: 0,
      snapshots: [],
      createdAt: '',
      createdBy: '',
    };
    // This node may have another CPU than the VM's node, and the test VM has only disks to boot from.
    const overrides = { cpuModel: 'host' as const, bootOrder: ['disk' as const], cpus, memoryBytes };
    const volumes = { disks: overlays, firmwareVars: firmwareVars?.volume, tpmState: tpmState?.volume };
    const spec: VmSpec = { ...defaults, ...getVmSettings(settings ?? {}), ...overrides, ...volumes, id, name: 'proof' };
    progress({ percent: null, words: 'running the boot test without a network' });
    const { prepareRun, releaseTpm } = deps.vms.firmware.forTemporaryVm(getPath);
    const result = await prepareRun({ spec, dir }, signal)
      .then((firmware) => runBootTest({ qemu, launcher, spec, dir, getPath, firmware }, signal))
      .finally(() => releaseTpm({ spec, dir }));
    return { ...result, words: `the disks passed the checksum and integrity checks; ${result.words}` };
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
};
