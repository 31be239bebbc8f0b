/** What a node does for backups of machines: it copies the disks of one at an instant, and proves a copy by a start. Where they go is the cluster's matter. */

import { createHash, randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { freemem } from 'node:os';
import { join } from 'node:path';
import { backupCalls, PROOF_TEXT_MAX } from '@quorate/core/compute/backup-calls';
import type { VmDisk, VmSpec, Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import { requireHarmless } from '@quorate/qemu/disk-header';
import { heldDisks } from '@quorate/qemu/disks';
import type { Launcher } from '@quorate/qemu/launcher';
import { copyLive, endLeftOver } from '@quorate/qemu/live-backup';
import type { Qemu } from '@quorate/qemu/probe';
import { findQemu } from '@quorate/qemu/process';
import { type Started, startOnTrial, trialRunOf } from '@quorate/qemu/trial-start';
import type { z } from 'zod';
import type { AgentHere, Run } from './here';
import type { Pools } from './pools/open';
import { flawOfStandalone } from './pools/streams';
import type { HeldMachine, Machines } from './vms/open';

type Needs = {
  readonly qemu: Qemu | null;
  readonly launcher: Launcher;
  readonly pools: Pools;
  readonly machines: Machines;
};
type Deps = Needs & { readonly proofs: string };
type Proving = z.output<typeof backupCalls.prove.input>;

export const openBackups = async (here: Pick<AgentHere, 'dir' | 'handle' | 'signal'>, needs: Needs): Promise<void> => {
  const deps: Deps = { ...needs, proofs: join(here.dir, 'proofs') };
  // Of an agent that died in the middle of one.
  for (const id of await readdir(deps.proofs).catch(() => [])) {
    const found = await findQemu(join(deps.proofs, id));
    if (found !== null) await needs.launcher.kill({ name: trialRunOf(id), pid: found.pid });
    await rm(join(deps.proofs, id), { recursive: true, force: true });
  }
  for (const { id } of needs.machines.specs())
    needs.machines
      .use({ id, fence: null }, here.signal, (held) => endLeftOver({ ...held, launcher: needs.launcher }))
      .catch(() => undefined);
  here.handle(backupCalls.take, ({ id, volumes }, { signal, progress }) =>
    needs.machines.use({ id, fence: null }, signal, (machine, mine) =>
      take(deps, { machine, volumes }, { signal: mine, progress }),
    ),
  );
  // Each takes the memory of a machine that nobody has placed here.
  const inTurn = createOneAtATime();
  here.handle(backupCalls.prove, async (input, run) => {
    const { isGood, words, consoleText } = await inTurn(() => prove(deps, input, run), run.signal);
    return { isGood, words: words.slice(0, 1_000), consoleText: consoleText.slice(-PROOF_TEXT_MAX) };
  });
};

/** At most what it has of its own and what its base has, unless that is compressed. */
const roomFor = async ({ driverOf }: Pools, { volume, sizeBytes }: VmDisk): Promise<number> => {
  const driver = driverOf(volume.pool);
  const own = await driver.describe(volume.name);
  const base = own?.base == null ? null : await driver.describe(own.base);
  return Math.min(sizeBytes, (own?.sizeBytes ?? 0) + (base?.sizeBytes ?? 0));
};

const take = async (
  { pools, qemu, launcher }: Deps,
  { machine, volumes }: { readonly machine: HeldMachine; readonly volumes: readonly Volume[] },
  run: Run,
) => {
  const { spec, qmp, runName } = machine;
  const { signal } = run;
  if (volumes.length !== spec.disks.length)
    throw new AppError('CONFLICT', { message: `the disks of VM ${spec.name} changed while the backup was starting` });
  const onPercent = (percent: number) => run.progress({ percent, words: `copying the disks of ${spec.name}` });
  const copy = async (targets: readonly string[]): Promise<void> => {
    const sizes = qmp && (await heldDisks(qmp, targets.length).look()).map((image) => image['virtual-size']);
    for (const [index, { volume }] of spec.disks.entries()) {
      const to = { path: targets[index] ?? '', format: 'qcow2' } as const;
      if (sizes === null) await requireHarmless({ ...volume, path: pools.pathOf(volume) });
      if (sizes !== null) await pools.tool.create({ ...to, sizeBytes: sizes[index] ?? 0, base: null }, signal);
      else
        await pools.tool.convert(
          { from: { path: pools.pathOf(volume), format: volume.format }, to, base: null },
          { signal, onPercent },
        );
    }
    if (qmp === null || runName === null) return;
    if (qemu === null) throw new AppError('QEMU_MISSING', { message: 'QEMU is not installed on this node' });
    await copyLive({ ...machine, qmp, runName, launcher, targets, program: qemu.system }, { signal, onPercent });
  };
  /** One within the other: none gets its name before all are whole. */
  const makeAll = async (paths: readonly string[]): Promise<void> => {
    const volume = volumes[paths.length];
    const disk = spec.disks[paths.length];
    if (volume === undefined || disk === undefined) return copy(paths);
    return pools
      .driverOf(volume.pool)
      .make(volume.name, (path) => makeAll([...paths, path]), await roomFor(pools, disk));
  };
  await makeAll([]);
  const made = await Promise.all(volumes.map(({ pool, name }) => pools.driverOf(pool).describe(name)));
  return { wasRunning: qmp !== null, virtualBytes: made.map((one) => one?.virtualBytes ?? 0) };
};

const flawOf = async (
  { pools }: Deps,
  { volume, sha256 }: Proving['disks'][number],
  signal: AbortSignal,
): Promise<string | null> => {
  if ((await pools.driverOf(volume.pool).lengthOf(volume.name)) === null) return 'is missing';
  const hash = createHash('sha256');
  for await (const piece of createReadStream(pools.pathOf(volume), { highWaterMark: 2 ** 20, signal }))
    hash.update(piece);
  return hash.digest('hex') === sha256
    ? flawOfStandalone(pools.tool, pools.pathOf(volume), signal)
    : 'does not match its SHA-256 checksum';
};

const prove = async (
  deps: Deps,
  { cpus, memoryBytes, disks, seed }: Proving,
  { signal, progress }: Run,
): Promise<Started> => {
  const { qemu, launcher, pools, proofs } = deps;
  if (qemu === null)
    throw new AppError('QEMU_MISSING', {
      message: 'cannot run the boot test because QEMU is not installed on this node',
    });
  progress({ percent: null, words: 'verifying disk checksums and integrity' });
  for (const [index, disk] of disks.entries()) {
    const flaw = await flawOf(deps, disk, signal);
    if (flaw !== null) return { isGood: false, words: `disk ${index} ${flaw}`, consoleText: '' };
  }
  const seedFlaw = seed === undefined ? null : await flawOf(deps, seed, signal);
  if (seedFlaw !== null) return { isGood: false, words: `the cloud-init seed ${seedFlaw}`, consoleText: '' };
  if (freemem() < memoryBytes)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the boot test requires ${formatBytes(memoryBytes)} of memory, but this node has only ${formatBytes(freemem())} free`,
    });
  const id = randomUUID();
  const dir = join(proofs, id);
  // As for machines: QEMU may be another user, and nobody else gets to its directory.
  await mkdir(proofs, { recursive: true, mode: 0o700 });
  await mkdir(dir, { mode: 0o711 });
  try {
    const pathOf = ({ name }: Volume): string => join(dir, name);
    const overlays: VmDisk[] = [];
    for (const { volume } of disks) {
      const sizeBytes = (await pools.driverOf(volume.pool).describe(volume.name))?.virtualBytes ?? 0;
      const base = { name: pools.pathOf(volume), format: 'qcow2' };
      await pools.tool.create({ path: pathOf(volume), format: 'qcow2', sizeBytes, base }, signal);
      overlays.push({ volume, sizeBytes, image: null });
    }
    const nothing = {
      iso: null,
      seed: null,
      nics: [],
      ha: false,
      startOrder: 0,
      snapshots: [],
      createdAt: '',
      createdBy: '',
    };
    const spec: VmSpec = { ...nothing, id, name: 'proof', cpus, memoryBytes, disks: overlays };
    progress({ percent: null, words: 'running the boot test without a network' });
    const started = await startOnTrial({ qemu, launcher, spec, dir, pathOf }, signal);
    return { ...started, words: `the disks passed the checksum and integrity checks; ${started.words}` };
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
};
