/**
 * Runs random rounds of writes, reverts, resizes, live migrations, crashes and corrupt packs against one VM with two
 * disks. Each round ends with a backup, which is restored as a new VM and compared with a model of the disks byte for
 * byte. Every third restore is interrupted while its VM runs and writes.
 *
 * `DRILL_SEED` selects other random choices, and `DRILL_ROUNDS` sets the number of rounds.
 */

import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import {
  BackupRepositoryPasswordSchema,
  ListBackupRepositoriesOutputSchema,
  ListVmBackupsOutputSchema,
  VmBackupTaskSchema,
} from '@quorate/core/api/vm-backups';
import { MIB } from '@quorate/core/units';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { childEnv } from '../harness/paths';
import { sendSignal } from '../harness/processes';
import { useCluster } from '../harness/test-cluster';
import { findBlockDevice, findNodeProcesses, hasQemu, runDiskCommand, withSpareMonitor } from '../harness/vm-processes';
import { runVmRequest, TINY_GUEST, waitForJob } from '../harness/vm-requests';

const SEED = process.env['DRILL_SEED'] ?? '1';
const ORDERED_ROUNDS = 12;
const ROUNDS = Number(process.env['DRILL_ROUNDS'] ?? 110);
const SECTOR_BYTES = 512;
/** The cluster size of an overlay, which is a multiple of the cluster size of other disks. */
const CLUSTER_BYTES = 128 * 1_024;
const POLL = { timeout: 90_000, interval: 50 };
const NODES = ['one', 'other'];
const DESTINATIONS = ['first', 'second'];
const VM = { name: 'web' };

/** A request that leaves the byte `value` in a range of a disk. `command` is for qemu-io. */
type Write = { slot: number; command: string; value: number; offset: number; length: number };

/** Returns a function that returns reproducible random integers from 0 to `limit` - 1. */
const createRandom = (seed: string) => {
  let count = 0;
  return (limit: number): number => {
    count += 1;
    return createHash('sha256').update(`${seed} ${count}`).digest().readUInt32BE() % limit;
  };
};

const copyDisks = (disks: readonly Buffer[]): Buffer[] => disks.map((disk) => Buffer.from(disk));
const areEqual = (a: readonly Buffer[], b: readonly Buffer[]): boolean =>
  a.length === b.length && a.every((disk, slot) => b[slot]?.equals(disk));
const applyWrite = (disks: readonly Buffer[], { slot, value, offset, length }: Write) =>
  disks[slot]?.fill(value, offset, offset + length);

describe.runIf(hasQemu())(`random rounds of VM backups with seed ${SEED}`, () => {
  const config = { workers: { backup: { enabled: false, retention: 100 } } };
  const getCluster = useCluster('backup-rounds', { count: 1, founders: 1, block: 187, story: true, config });
  const nodeHosts = createNodeHosts();
  afterAll(() => nodeHosts.close());
  const hosts: NodeHost[] = [];
  const replica = () => getCluster().replica(0);
  const vmApi = () => createVmHelpers(replica());
  const random = createRandom(SEED);
  const harmedPacks = new Set<string>();
  const counts = new Map<string, number>();
  const count = (what: string) => counts.set(what, (counts.get(what) ?? 0) + 1);
  /** The content that the disks must have now, and the content of the VM snapshot. */
  let model: Buffer[] = [];
  let snapshotModel: Buffer[] = [];
  let snapshotHasMemory = false;

  const findQemu = () => findNodeProcesses(getCluster().dir).find(({ isVm }) => isVm) ?? expect.fail('no QEMU runs');
  const findHost = async (name = VM.name): Promise<NodeHost> => {
    const { node } = await vmApi().vmStatus(name);
    return hosts.find((host) => host.name === node) ?? expect.fail(`unknown node ${node}`);
  };
  const waitForState = (state: string) => expect.poll(() => vmApi().vmStatus(VM.name), POLL).toMatchObject({ state });
  const readDisks = async (name: string): Promise<Buffer[]> => {
    const pool = path.join((await findHost(name)).dir, 'node/pools/local');
    const raw = path.join(getCluster().dir, 'disk.raw');
    return (await vmApi().vmStatus(name)).disks.map(({ volume }) => {
      execFileSync('qemu-img', ['convert', '-U', '-f', 'qcow2', '-O', 'raw', path.join(pool, volume), raw]);
      return readFileSync(raw);
    });
  };

  const chooseWrites = (length: number): Write[] =>
    Array.from({ length }, () => {
      const slot = random(2);
      const zeroCommand = ['discard', 'write -z'][random(8)];
      const value = zeroCommand === undefined ? 1 + random(255) : 0;
      // qcow2 discards only whole clusters. The first cluster holds the guest's code.
      const unit = zeroCommand === 'discard' ? CLUSTER_BYTES : SECTOR_BYTES;
      const size = model[slot]?.length ?? 0;
      const offset = CLUSTER_BYTES + unit * random((size - CLUSTER_BYTES) / unit);
      const bytes = Math.min(size - offset, unit * (1 + random(MIB / 2 / unit)));
      return { slot, command: zeroCommand ?? `write -P ${value}`, value, offset, length: bytes };
    });
  /** The writes are flushed, so that they survive a crash of QEMU. */
  const write = (writes: readonly Write[]) =>
    withSpareMonitor(findQemu().dir, async (run) => {
      for (const entry of writes) {
        await runDiskCommand(run, entry.slot, `${entry.command} -q ${entry.offset} ${entry.length}`);
        applyWrite(model, entry);
      }
      for (const slot of model.keys()) await runDiskCommand(run, slot, 'flush');
    });

  /** Starts a backup, and returns when the backup is about to reach its point in time, or has already finished. */
  const startBackup = async () => {
    const input = { vm: VM.name, pool: DESTINATIONS[random(4) === 0 ? 1 : 0], verify: false };
    const { id, jobId } = VmBackupTaskSchema.parse(await replica().mutate('vmBackups.create', input));
    let isFinished = false;
    const finished = waitForJob(replica(), jobId).finally(() => {
      isFinished = true;
    });
    finished.catch(() => undefined);
    await withSpareMonitor(findQemu().dir, async (run) => {
      while (!isFinished && (await findBlockDevice(run, 'switch-disk1')) === undefined) await delay(2);
    });
    return { id, jobId, finished };
  };

  const crashAgent = async (host: NodeHost): Promise<void> => {
    host.agent().signal('SIGKILL');
    await host.agent().exited;
    await write(chooseWrites(3));
    expect(await withSpareMonitor(findQemu().dir, (run) => run('query-status'))).toMatchObject({ status: 'running' });
    host.start();
    // The console log comes from the agent.
    await expect.poll(() => replica().query('vms.consoleLog', VM), POLL).toBeDefined();
  };
  const crashQemu = async (): Promise<void> => {
    sendSignal(findQemu().pid, 'SIGKILL');
    await waitForState('crashed');
    await vmApi().task('start', VM);
  };
  const crashDuringBackup = async (crash: (host: NodeHost) => Promise<void>): Promise<void> => {
    const host = await findHost();
    const { jobId, finished } = await startBackup();
    await delay(random(40));
    await crash(host);
    // The job is not left to retry, because its backup would replace the bitmap without being compared.
    await replica()
      .mutate('jobs.cancel', { id: jobId })
      .catch(() => undefined);
    await finished.catch(() => count('interrupted backups'));
  };
  const takeSnapshot = async (): Promise<void> => {
    if (snapshotModel.length > 0) await vmApi().task('deleteSnapshot', { ...VM, snapshot: 'saved' });
    snapshotHasMemory = !snapshotHasMemory;
    await vmApi().task('snapshot', { ...VM, snapshot: 'saved', memory: snapshotHasMemory });
    snapshotModel = copyDisks(model);
  };
  const listBackups = async () => ListVmBackupsOutputSchema.parse(await replica().query('vmBackups.list', {})).backups;
  const runCheck = async (id: string): Promise<void> => {
    const task = VmBackupTaskSchema.parse(await replica().mutate('vmBackupRepositories.check', { id, readData: true }));
    await waitForJob(replica(), task.jobId);
  };
  /**
   * Harms the largest pack of the latest backup's repository. The next backup must find a missing pack without
   * help, and a check finds a flipped bit.
   */
  const harmPack = async (fault: 'missing' | 'corrupt'): Promise<void> => {
    const id = (await listBackups())[0]?.repository ?? expect.fail('no backup exists');
    const { url } = BackupRepositoryPasswordSchema.parse(
      await replica().mutate('vmBackupRepositories.exportPassword', { id }),
    );
    const [pack = expect.fail('no pack exists')] = readdirSync(path.join(url, 'data'), { recursive: true })
      .map((name) => path.join(url, 'data', String(name)))
      .filter((file) => statSync(file).isFile() && !harmedPacks.has(file))
      .sort((a, b) => statSync(b).size - statSync(a).size);
    harmedPacks.add(pack);
    if (fault === 'missing') return rmSync(pack);
    const content = readFileSync(pack);
    const offset = random(content.length);
    content.writeUInt8(content.readUInt8(offset) ^ 1, offset);
    writeFileSync(pack, content);
    // The pack may be a leftover of an interrupted backup, and the check then passes.
    await runCheck(id).catch(() => count('failed checks'));
  };
  const events = Object.entries({
    snapshots: takeSnapshot,
    reverts: async () => {
      await vmApi().task('revert', { ...VM, snapshot: 'saved' });
      if (!snapshotHasMemory) await vmApi().task('start', VM);
      model = snapshotModel.map((disk, slot) => Buffer.concat([disk], model[slot]?.length));
    },
    resizes: async () => {
      const disk = random(2);
      model = model.map((content, slot) => (slot === disk ? Buffer.concat([content, Buffer.alloc(MIB)]) : content));
      await vmApi().task('resize', { ...VM, disk, sizeBytes: model[disk]?.length });
    },
    'live migrations': async () => {
      // Without snapshots, the disks are mirrored while the guest runs.
      await vmApi().task('deleteSnapshot', { ...VM, snapshot: 'saved' });
      snapshotModel = [];
      await vmApi().task('migrate', { ...VM });
      await takeSnapshot();
    },
    'QEMU crashes': () => (random(2) === 0 ? crashQemu() : crashDuringBackup(crashQemu)),
    'agent crashes': () => crashDuringBackup(crashAgent),
    'missing packs': () => harmPack('missing'),
    'corrupt packs': () => harmPack('corrupt'),
  });

  /** Restores a backup as a running VM, and interrupts the copy. Returns what the restored guest has written. */
  const restoreWithInterruption = async (id: string, kind: number): Promise<Write[]> => {
    const vm = { name: 'restored' };
    await runVmRequest(replica(), { procedure: 'vmBackups.restore', input: { id, as: vm.name, start: true } });
    const { pid } = await vmApi().vmStatus(vm.name);
    const qemu = findNodeProcesses(getCluster().dir).find((found) => found.pid === pid) ?? expect.fail('no QEMU runs');
    // A discard is only a hint, which QEMU ignores while it copies that disk. A request for zeros is binding.
    const writes = chooseWrites(10).map((entry) =>
      entry.command === 'discard' ? { ...entry, command: 'write -z -u' } : entry,
    );
    await withSpareMonitor(qemu.dir, async (run) => {
      // Only one of the jobs exists at a time.
      for (const slot of model.keys())
        await run('block-job-set-speed', { device: `restore-disk${slot}`, speed: 4 * MIB }).catch(() => undefined);
      for (const { slot, command, offset, length } of writes)
        await runDiskCommand(run, slot, `${command} -q ${offset} ${length}`);
      for (const slot of model.keys()) await runDiskCommand(run, slot, 'flush');
    });
    if ((await vmApi().vmStatus(vm.name)).restore !== undefined) count('interrupted restores');
    const host = await findHost(vm.name);
    if (kind === 0) await vmApi().task('stop', { ...vm, force: true });
    if (kind === 1) sendSignal(qemu.pid, 'SIGKILL');
    if (kind === 2) {
      host.agent().signal('SIGKILL');
      await host.agent().exited;
      host.start();
    }
    return writes;
  };
  const restore = async (id: string, round: number): Promise<Write[]> => {
    const input = { id, as: 'restored', copyFirst: round % 3 === 1 };
    const writes =
      round % 3 === 0
        ? await restoreWithInterruption(id, (round / 3) % 3)
        : await runVmRequest(replica(), { procedure: 'vmBackups.restore', input }).then(() => []);
    await expect.poll(async () => (await vmApi().vmStatus('restored')).restore, POLL).toBeUndefined();
    return writes;
  };

  /** The restored disks must together show the state after some number of the writes that ran during the backup. */
  const backUpAndCompare = async (round: number): Promise<void> => {
    const expected = copyDisks(model);
    const writes = chooseWrites(10);
    const { id, finished } = await startBackup();
    await write(writes);
    await finished;
    if ((await listBackups()).find((backup) => backup.id === id)?.isIncremental) count('incremental backups');

    const restoredWrites = await restore(id, round);
    const restored = await readDisks('restored');
    const isRestored = (): boolean => {
      const disks = copyDisks(expected);
      for (const entry of restoredWrites) applyWrite(disks, entry);
      return areEqual(restored, disks);
    };
    while (!isRestored())
      applyWrite(
        expected,
        writes.shift() ?? expect.fail(`round ${round}: the restored disks differ from their source`),
      );
    if (writes.length > 0) count('backups with later writes');
    await vmApi().task('delete', { name: 'restored', confirm: 'restored' });
  };

  it('starts a VM on one of two nodes', async () => {
    await getCluster().bootstrap();
    for (const name of NODES) hosts.push(await nodeHosts.add(getCluster(), name));
    for (const name of NODES) await vmApi().waitForNodeState(name, 'ready');
    await vmApi().trustNodes(NODES);
    for (const name of DESTINATIONS) {
      mkdirSync(path.join(getCluster().dir, name));
      await vmApi().createSharedPool(name, { path: path.join(getCluster().dir, name), nodes: NODES });
    }
    await vmApi().createVm(VM.name, { ...TINY_GUEST, nics: [] });
    await vmApi().task('resize', { ...VM, sizeBytes: 16 * MIB });
    await vmApi().task('addDisk', { ...VM, sizeBytes: 16 * MIB });
    model = await readDisks(VM.name);
    await write(chooseWrites(40));
    await takeSnapshot();
  });

  it(`restores the disks byte for byte in ${ROUNDS} rounds`, { timeout: ROUNDS * 30_000 }, async () => {
    for (let round = 1; round <= ROUNDS; round += 1) {
      await write(chooseWrites(random(5)));
      // The first rounds run each event once, so that a short run also covers all of them.
      const index = round <= ORDERED_ROUNDS ? round - 1 : random(events.length + 8);
      const [name, runEvent] = events[index] ?? ['rounds without an event'];
      await runEvent?.();
      count(name);
      await write(chooseWrites(random(5)));
      await backUpAndCompare(round);
    }
    process.stderr.write(`${[...counts].map(([what, total]) => `${total} ${what}`).join(', ')}\n`);
    expect(areEqual(await readDisks(VM.name), model), 'the model equals the real disks').toBe(true);
    expect(counts.get('incremental backups')).toBeGreaterThan(ROUNDS / 3);
    expect(counts.get('backups with later writes')).toBeGreaterThan(ROUNDS / 3);
    expect(events.filter(([name]) => !counts.has(name))).toEqual([]);
  });

  it('marks exactly the unreadable backups, and the others pass "restic check"', {
    timeout: ROUNDS * 15_000,
  }, async () => {
    const { repositories } = ListBackupRepositoriesOutputSchema.parse(
      await replica().query('vmBackupRepositories.list', {}),
    );
    expect(repositories).toHaveLength(DESTINATIONS.length);
    for (const { id } of repositories) {
      const response = await replica().mutate('vmBackupRepositories.exportPassword', { id });
      const { url, password } = BackupRepositoryPasswordSchema.parse(response);
      const env = childEnv({ RESTIC_PASSWORD: password, RESTIC_REPOSITORY: url });
      // A killed agent leaves its lock behind.
      const options = ['--no-cache', '--no-lock'];
      await runCheck(id).catch(() => undefined);
      const backups = (await listBackups()).filter(({ repository }) => repository === id);
      for (const { snapshotId, damage } of backups) {
        const dump = spawnSync('restic', [...options, 'dump', snapshotId, '/'], { env, stdio: 'ignore' });
        expect(dump.status === 0, `snapshot ${snapshotId} with the mark ${damage?.reason}`).toBe(damage === null);
      }
      for (const name of readdirSync(path.join(url, 'snapshots')))
        if (!backups.some(({ snapshotId, damage }) => snapshotId === name && damage === null))
          rmSync(path.join(url, 'snapshots', name));
      const report = execFileSync('restic', [...options, 'check', '--read-data'], { env });
      expect(String(report)).toContain('no errors were found');
    }
  });
});
