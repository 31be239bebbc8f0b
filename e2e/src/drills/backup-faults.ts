/**
 * The fixture of the drills `vm-backup-crash-*`. The VM runs on one node, and the repository is on another node. After
 * every fault, the guest must still be able to write, and the repository must contain all listed backups and pass
 * `restic check --read-data`.
 */

import { execFileSync, spawnSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, watch, writeFileSync } from 'node:fs';
import path from 'node:path';
import { JobSchema } from '@quorate/core/api/jobs';
import { BackupRepositoryPasswordSchema, ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { MIB } from '@quorate/core/units';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import * as z from 'zod';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { childEnv, testDir } from '../harness/paths';
import { findChildrenByName } from '../harness/process-tree';
import { sendSignal } from '../harness/processes';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, withSpareMonitor } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import { dieAt } from './failpoints';

const DISK_MIB = 32;
/** A prune waits for a minute before it removes the lock of a backup that lost its connection. */
export const POLL = { timeout: 120_000, interval: 100 };
const VM = { name: 'web' };
const BlocksSchema = z.array(z.object({ qdev: z.string().optional(), removable: z.boolean() }));

type Victim = 'the daemon' | "the VM's agent" | "the destination's agent" | 'QEMU';
export const SERVICES = ['the daemon', "the VM's agent", "the destination's agent"] as const;
/** Returns every pair of a process and a step. */
export const combine = (victims: readonly Victim[], steps: readonly string[]) =>
  victims.flatMap((victim) => steps.map((step) => [victim, step] as const));
const hash = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');

/** Resolves when a file whose name contains `text` appears in a directory. */
const waitForFile = (dir: string, text: string): Promise<void> =>
  new Promise((resolve) => {
    const watcher = watch(dir, (_, name) => name?.includes(text) && resolve());
    onTestFinished(() => watcher.close());
  });

const useTwoNodes = (clusterName: string, block: number) => {
  const config = { workers: { lease: '3s', backup: { enabled: false, retention: 100, recovery_period: '0s' } } };
  const getCluster = useCluster(clusterName, { count: 1, founders: 1, block, config });
  const hosts = createNodeHosts();
  const replica = () => getCluster().replica(0);
  const vms = () => createVmHelpers(replica());
  const getPoolDir = () => path.join(testDir(clusterName), 'backups');
  const nodes: NodeHost[] = [];
  const addNodes = async (): Promise<void> => {
    for (const name of ['source', 'destination']) nodes.push(await hosts.add(getCluster(), name));
  };
  const source = () => nodes[0] ?? expect.fail('the source node was not started');
  const destination = () => nodes[1] ?? expect.fail('the destination node was not started');
  const state = {
    repository: { id: '', url: '', password: '' },
    isMounted: false,
    guestPid: null as number | null,
    firstBackup: { id: '', diskHash: '' },
  };
  afterAll(async () => {
    await hosts.close();
    if (state.isMounted) execFileSync('umount', ['--lazy', getPoolDir()]);
  });

  const getDiskDir = () => path.join(source().dir, 'node/pools/local');
  const listVolumes = (vm: string) => readdirSync(getDiskDir()).filter((name) => name.includes(`${vm}-`));
  const readDisk = (vm: string): Buffer => {
    const volume = listVolumes(vm).find((name) => name.startsWith(vm) && name.endsWith('disk0.qcow2')) ?? '';
    const raw = path.join(getCluster().dir, 'disk.raw');
    execFileSync('qemu-img', ['convert', '-U', '-f', 'qcow2', '-O', 'raw', path.join(getDiskDir(), volume), raw]);
    return readFileSync(raw);
  };
  /** Writes random data through the guest's device, and asserts that the original QEMU stores it and keeps running. */
  const writeInGuest = async (mib = 2): Promise<void> => {
    const qemu =
      findNodeProcesses(source().dir).find(({ pid }) => pid === state.guestPid) ?? expect.fail('QEMU has exited');
    const data = randomBytes(mib * MIB);
    writeFileSync(path.join(qemu.dir, 'pattern'), data);
    await withSpareMonitor(qemu.dir, async (run) => {
      const device = BlocksSchema.parse(await run('query-block')).find(({ removable }) => !removable)?.qdev;
      for (const command of [`write -q -s pattern 1M ${mib}M`, 'flush'])
        await run('human-monitor-command', { 'command-line': `qemu-io -d ${device} "${command}"` });
      expect(await run('query-status')).toMatchObject({ status: 'running' });
    });
    expect(hash(readDisk(VM.name).subarray(MIB, MIB + data.length))).toBe(hash(data));
  };

  return {
    getCluster,
    replica,
    vms,
    getPoolDir,
    addNodes,
    source,
    destination,
    state,
    listVolumes,
    readDisk,
    writeInGuest,
  };
};
type Nodes = ReturnType<typeof useTwoNodes>;

const createOperations = (nodes: Nodes) => {
  const { replica, vms, source, destination, state, listVolumes, readDisk, writeInGuest } = nodes;
  /** The IDs of the backups whose jobs have succeeded, and that have not been deleted. */
  const acknowledged = new Set<string>();
  const runRestic = (...args: string[]): Buffer =>
    execFileSync('restic', ['--no-cache', '--no-lock', '--repo', state.repository.url, ...args], {
      env: { ...childEnv(), RESTIC_PASSWORD: state.repository.password },
      maxBuffer: 2 * DISK_MIB * MIB,
    });
  const listSnapshotIds = () => readdirSync(path.join(state.repository.url, 'snapshots'));
  const listBackups = async () => ListVmBackupsOutputSchema.parse(await replica().query('vmBackups.list', {})).backups;
  const expectIntactRepository = async (): Promise<void> => {
    const backups = await listBackups();
    expect(new Set(backups.map(({ id }) => id))).toEqual(acknowledged);
    expect(listSnapshotIds()).toEqual(expect.arrayContaining(backups.map(({ snapshotId }) => snapshotId)));
    expect(String(runRestic('check', '--read-data'))).toContain('no errors were found');
  };

  const startJob = async (procedure: string, input: object): Promise<string> =>
    z.object({ jobId: z.string() }).parse(await replica().mutate(procedure, input)).jobId;
  const waitForEnd = async (id: string) => {
    const read = async () => JobSchema.parse(await replica().query('jobs.show', { id }));
    await expect.poll(async () => JSON.stringify(await read()), POLL).toMatch(/"phase":"(succeeded|failed|cancelled)"/);
    return read();
  };
  const expectSuccess = async (id: string): Promise<void> => {
    const job = await waitForEnd(id);
    expect(job.phase, JSON.stringify(job.error)).toBe('succeeded');
  };
  const startBackup = () =>
    startJob('vmBackups.create', { vm: VM.name, pool: 'backups', node: destination().name, verify: false });
  const startRestore = () =>
    startJob('vmBackups.restore', { id: state.firstBackup.id, as: 'restored', node: source().name, copyFirst: true });
  const startPrune = () => startJob('vmBackupRepositories.prune', { id: state.repository.id });
  const startDelete = (id: string) => {
    acknowledged.delete(id);
    return startJob('vmBackups.delete', { id, confirm: VM.name });
  };
  const finishBackup = async (id: string): Promise<string> => {
    await expectSuccess(id);
    acknowledged.add(id);
    return id;
  };
  /** Asserts that the latest backup contains the VM's disk as it is now, or as it was when it had `earlierHash`. */
  const expectLatestBackup = async (earlierHash?: string): Promise<void> => {
    const [latest] = await listBackups();
    const stored = hash(runRestic('dump', latest?.snapshotId ?? '', '/disk0.raw'));
    expect([hash(readDisk(VM.name)), earlierHash]).toContain(stored);
  };
  const finishRestore = async (jobId: string): Promise<void> => {
    await expectSuccess(jobId);
    expect(hash(readDisk('restored'))).toBe(state.firstBackup.diskHash);
    await vms().task('delete', { name: 'restored', confirm: 'restored' });
    expect(listVolumes('restored')).toEqual([]);
  };
  /** Leaves 6 MiB unused in one pack. restic writes a new pack only if over 5% of the repository is unused. */
  const createUnusedData = async (): Promise<void> => {
    await writeInGuest(7);
    const id = await finishBackup(await startBackup());
    await writeInGuest(6);
    const kept = await finishBackup(await startBackup());
    const unwanted = [id, ...acknowledged].filter((other) => other !== kept && other !== state.firstBackup.id);
    for (const other of new Set(unwanted)) await expectSuccess(await startDelete(other));
  };

  return {
    acknowledged,
    listSnapshotIds,
    listBackups,
    expectIntactRepository,
    waitForEnd,
    expectSuccess,
    startBackup,
    startRestore,
    startPrune,
    startDelete,
    finishBackup,
    expectLatestBackup,
    finishRestore,
    createUnusedData,
  };
};

const createFaults = ({ replica, vms, source, destination, state, writeInGuest }: Nodes) => {
  const startDaemon = async (options = {}): Promise<void> => {
    replica().start(options);
    await replica().waitReady();
    for (const { name } of [source(), destination()]) await vms().waitForNodeState(name, 'ready');
  };
  /** Kills a process, runs `whileDown`, and starts the process again. */
  const crash = async (victim: Victim, whileDown: () => unknown = writeInGuest): Promise<void> => {
    if (victim === 'QEMU') {
      sendSignal(state.guestPid ?? expect.fail('the VM has no process'), 'SIGKILL');
      await expect.poll(() => vms().vmStatus(VM.name), POLL).toMatchObject({ state: 'crashed' });
      await vms().task('start', VM);
      state.guestPid = (await vms().vmStatus(VM.name)).pid;
    } else if (victim === 'the daemon') {
      await replica().killAll();
      await whileDown();
      await startDaemon();
    } else {
      const host = victim === "the VM's agent" ? source() : destination();
      host.agent().signal('SIGKILL');
      await host.agent().exited;
      await whileDown();
      host.start();
    }
  };
  /** Starts a job on a daemon that kills itself at a failpoint, restarts the daemon, and returns the job's ID. */
  const crashDaemonAt = async (point: string, start: () => Promise<string>): Promise<string> => {
    await replica().stop();
    await startDaemon(dieAt(`vm-backup.${point}`));
    // The daemon can exit before it responds.
    await start().catch(() => undefined);
    expect(await replica().exited()).toMatchObject({ signal: 'SIGKILL' });
    await writeInGuest();
    await startDaemon();
    const { jobs } = z
      .object({ jobs: z.array(JobSchema.pick({ id: true, createdAt: true, createdBy: true })) })
      .parse(await replica().query('jobs.list', { queue: 'vms' }));
    const requested = jobs.filter(({ createdBy }) => createdBy !== 'quorate');
    return requested.sort((a, b) => b.createdAt.localeCompare(a.createdAt))[0]?.id ?? '';
  };
  /** Starts a job, and returns its ID as soon as the destination begins to write a file of this type. */
  const runUntilWrite = async (type: string, start: () => Promise<string>): Promise<string> => {
    const [, id] = await Promise.all([waitForFile(path.join(state.repository.url, 'tmp'), `${type}-`), start()]);
    return id;
  };
  const waitForChild = (host: NodeHost, name: string): Promise<number> =>
    waitFor(() => findChildrenByName(host.agent().pid, name)[0], {
      timeoutMs: POLL.timeout,
      everyMs: 2,
      description: `${name} to start`,
    });

  return { crash, crashDaemonAt, runUntilWrite, waitForChild };
};

/** Registers a cluster with two nodes, a running VM and a first backup, and returns the operations on them. */
export const useBackupFaults = (clusterName: string, block: number) => {
  const nodes = useTwoNodes(clusterName, block);
  const operations = createOperations(nodes);
  const { getCluster, replica, vms, getPoolDir, addNodes, source, destination, state, readDisk, writeInGuest } = nodes;
  const { startBackup, finishBackup, listBackups, expectIntactRepository } = operations;
  it('sets up the replica, two nodes, a running VM and a first backup', async () => {
    await getCluster().bootstrap();
    await addNodes();
    for (const { name } of [source(), destination()]) await vms().waitForNodeState(name, 'ready');
    // The destination stores the repository and runs its prunes. The source is not trusted, so it uses the relay.
    await vms().trustNodes([destination().name]);
    mkdirSync(getPoolDir());
    state.isMounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=2g', 'tmpfs', getPoolDir()]).status === 0;
    await replica().mutate('pools.create', {
      metadata: { name: 'backups' },
      spec: { path: getPoolDir(), nodes: [destination().name] },
    });
    await vms().createVm(VM.name, { ...TINY_GUEST, diskSize: `${DISK_MIB}MiB`, nics: [], node: source().name });
    state.guestPid = (await vms().vmStatus(VM.name)).pid;
    await writeInGuest(30);

    state.firstBackup = { id: await finishBackup(await startBackup()), diskHash: hash(readDisk(VM.name)) };
    const id = (await listBackups())[0]?.repository;
    state.repository = BackupRepositoryPasswordSchema.parse(
      await replica().mutate('vmBackupRepositories.exportPassword', { id }),
    );
    await expectIntactRepository();
  });
  return { ...nodes, ...operations, ...createFaults(nodes), hashDisk: () => hash(readDisk(VM.name)) };
};
