// Tests VM migration with real QEMU between two nodes: the in-process replica r0 and the separate agent h1. The tests
// run in order and share one VM named "web". Its guest accepts serial commands: C increments a counter in memory,
// W writes the counter to disk, and D prints the value on disk.

import { execFileSync, spawnSync } from 'node:child_process';
import { setMaxListeners } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { getAgentDir } from '@quorate/agent/agent-dir';
import { createNodeMembership, joinAsNode, type NodeIdentity } from '@quorate/agent/node-membership';
import { startAgent } from '@quorate/agent/run-agent';
import { findQemusUnder, killQemusUnder } from '@quorate/agent/testing/test-node';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { JobSchema } from '@quorate/core/api/jobs';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { TaskSchema } from '@quorate/core/api/tasks';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { isJobFinished } from '@quorate/core/jobs/phase';
import { parseInvitation } from '@quorate/core/join/invitation';
import { toSize } from '@quorate/core/resources/size';
import { MIB } from '@quorate/core/units';
import { mustPauseToMigrate } from '@quorate/core/vms/guest-memory';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { silentLogger } from '@quorate/kit/logger';
import { readGuestMemoryBytes } from '@quorate/qemu/process';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import {
  captureAnnouncements,
  countDifferentPages,
  installMemoryWriter,
  MEMORY_WRITER_READY,
  typeOnConsoleSync,
} from '@quorate/qemu/testing/inspect-vm';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const WRITER_BYTES = 256 * MIB;
const CAN_MOUNT = spawnSync('unshare', ['--mount', 'true']).status === 0;
const MigrationSchema = z.object({
  status: z.string().optional(),
  ram: z.object({ 'dirty-sync-count': z.number() }).optional(),
});
const NODE = { enabled: true, accel: 'tcg' };
const POLL_OPTIONS = { timeout: 45_000, interval: 30 };
let replica: LocalReplica;
let joined: NodeIdentity;
let stopH1 = async (): Promise<void> => undefined;
/** One-time actions that run when the migration job reaches a failpoint, by failpoint name. */
const failpointActions = new Map<string, () => void>();

const { expectChangeApplied, expectJobSucceeds, getVm, waitForReadyNodes } = createApiHelpers(() => replica);
const getDir = (node: string): string => (node === 'r0' ? getAgentDir(replica.dataDir) : join(replica.dataDir, node));
const getPoolDir = (pool: string): string => join(replica.poolsDir, pool);
const getStatus = async () => (await getVm('web')).status;
const createVm = (name: string, spec: object) =>
  expectJobSucceeds('vms.create', toCreateInput(name, { image: 'tiny', memory: '16MiB', ...spec }));
/** Waits for a job to finish, and returns "succeeded" or the job's phase and error message. */
const waitForJob = (id: string) =>
  vi.waitFor(async () => {
    const job = JobSchema.parse(await replica.call('query', 'jobs.show', { id }));
    expect(isJobFinished(job.phase)).toBe(true);
    return job.phase === 'succeeded' ? 'succeeded' : `${job.phase}: ${job.error?.message}`;
  }, POLL_OPTIONS);
const runVmTask = async (procedure: string, input: object = {}) =>
  waitForJob(VmTaskSchema.parse(await replica.call('mutation', `vms.${procedure}`, { name: 'web', ...input })).jobId);
const expectTaskSucceeds = async (procedure: string, input: object = {}) =>
  expect(await runVmTask(procedure, input)).toBe('succeeded');
const getLastMigrationDetail = async () =>
  ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { subject: 'web' })).events.find(
    ({ type: typeAndExpect }) => typeAndExpect === 'vm.migrated',
  )?.detail;

/** Asserts that exactly one QEMU process exists, types on its serial console, and waits for the expected output. */
const typeAndExpect = async (keys: string, expectedOutput: string): Promise<void> => {
  const { pid } = await getStatus();
  expect(findQemusUnder(replica.dataDir)).toEqual([pid]);
  const dir = readlinkSync(`/proc/${pid}/cwd`);
  const log = () => readFileSync(join(dir, 'console.log'), 'utf8');
  const socket = await connectSocket(join(dir, 'serial.sock'));
  const before = log().length;
  socket.resume().write(keys);
  await vi
    .waitFor(() => expect(log().slice(before)).toContain(expectedOutput), POLL_OPTIONS)
    .finally(() => socket.destroy());
};
/** Waits until the guest has booted `boots` times in total. A guest discards input while it boots. */
const waitForBoot = async (boots: number): Promise<void> => {
  const log = async () => JSON.stringify(await replica.call('query', 'vms.consoleLog', { name: 'web' }));
  await vi.waitFor(async () => expect((await log()).match(/Hello/g)).toHaveLength(boots), POLL_OPTIONS);
};
/** Lists where the VM has files: its runtime directories ("kept by") and its volumes. */
const listVmFiles = (): string[] => {
  const labelMatches = (dir: string, pattern: RegExp, name: string) =>
    (existsSync(dir) ? readdirSync(dir) : []).flatMap((entry) => (pattern.test(entry) ? [name] : []));
  return [
    ...['r0', 'h1'].flatMap((node) => [
      ...labelMatches(join(getDir(node), 'vms'), /^[0-9a-f-]{36}$/, `kept by ${node}`),
      ...labelMatches(join(getDir(node), 'pools/local'), /^web-|^memory-|part/, `volume on ${node}`),
    ]),
    ...labelMatches(getPoolDir('shared'), /^web-|^memory-|part/, 'shared volume'),
  ];
};

const startH1 = async (searchPath = testPath(), settings: object = {}): Promise<void> => {
  const controller = new AbortController();
  const closer = createCloser();
  stopH1 = async () => {
    controller.abort();
    await closer.close();
  };
  setMaxListeners(0, controller.signal);
  const agentContext = {
    dir: getDir('h1'),
    searchPath,
    logger: silentLogger,
    clock: systemClock,
    closer,
    signal: controller.signal,
  };
  (
    await startAgent(agentContext, {
      config: ConfigSchema.parse({ node: { ...NODE, ...settings } }).node,
      membership: createNodeMembership(agentContext, joined),
    })
  )(joined.replicaUrls);
};
const restartH1 = async (searchPath?: string, settings?: object): Promise<void> => {
  await stopH1();
  await startH1(searchPath, settings);
};
/** Restarts the agent of h1 when the job reaches a failpoint, and fails that attempt of the job. */
const restartH1At = (point: string): void =>
  void failpointActions.set(point, () => {
    void restartH1();
    throw new AppError('NODE_UNREACHABLE', { message: 'a trap' });
  });
const failAt = (point: string): void =>
  void failpointActions.set(point, () => {
    throw new AppError('QEMU_FAILED', { message: 'a trap' });
  });

/** Migrates the VM and changes a label for as long as the job runs. Asserts that no change is lost. */
const migrateWhileLabeling = async (): Promise<string> => {
  const name = 'web';
  const { jobId: id } = VmTaskSchema.parse(await replica.call('mutation', 'vms.migrate', { name }));
  for (let count = 1, isFinished = false; !isFinished; count += 1) {
    await replica.call('mutation', 'vms.setMetadata', { name, labels: { count: String(count) } });
    isFinished = isJobFinished(JobSchema.parse(await replica.call('query', 'jobs.show', { id })).phase);
    const { metadata } = await getVm(name);
    expect(metadata.labels).toEqual({ count: String(count) });
  }
  return id;
};

/** Replaces the VM with a new one. */
const recreate = async (spec: object): Promise<void> => {
  await expectTaskSucceeds('delete', { confirm: 'web' });
  await createVm('web', spec);
};
const getVmDir = (node: string): string => {
  const vmsDir = join(getDir(node), 'vms');
  return join(vmsDir, readdirSync(vmsDir).find((name) => /^[0-9a-f-]{36}$/.test(name)) ?? '');
};
const waitForState = (state: string) =>
  vi.waitFor(async () => expect((await getStatus()).state).toBe(state), POLL_OPTIONS);
const processMemoryBytes = async () => readGuestMemoryBytes({ pid: (await getStatus()).pid ?? 0, startTime: '' });

beforeAll(async () => {
  if (installedQemu === null) return;
  replica = await createLocalReplica('127.0.97.1', 'r0');
  const failpoint = (name: string): void => {
    const trap = failpointActions.get(name);
    failpointActions.delete(name);
    trap?.();
  };
  await replica.serve({ node: NODE }, { failpoint });
  for (const dir of [getDir('h1'), getPoolDir('shared')]) mkdirSync(dir);
  // A snapshot of 16 MiB of memory requires 120 MiB of free space.
  if (CAN_MOUNT) execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=160m', 'tmpfs', getDir('h1')]);
  const { invitation } = CreateJoinTokenOutputSchema.parse(
    await replica.call('mutation', 'joinTokens.create', { kind: 'node' }),
  );
  joined = await joinAsNode(
    { dir: getDir('h1'), name: 'h1', invitation: parseInvitation(invitation) },
    new AbortController().signal,
  );
  await startH1();
  await waitForReadyNodes(2);
  const pool = { path: getPoolDir('shared'), nodes: ['r0', 'h1'], shared: true };
  await replica.call('mutation', 'pools.create', toCreateInput('shared', pool));
  await createVm('web', { node: 'r0', cloudInit: { userData: '{"ignition": {"version": "3.3.0"}}' } });
  await waitForBoot(1);
}, 100_000);
afterEach(() => failpointActions.clear());
afterAll(async () => {
  if (installedQemu === null) return;
  await stopH1();
  killQemusUnder(replica.dataDir);
  if (CAN_MOUNT) spawnSync('umount', ['--lazy', getDir('h1')]);
  await replica.remove();
});

describe.skipIf(installedQemu === null)('VM migration', { timeout: 90_000 }, () => {
  it('keeps the VM running with its memory, disk and new labels, and leaves nothing on the source node', async () => {
    await typeAndExpect('CWC', 'count 2');
    await expect(runVmTask('migrate', { node: 'r0' })).rejects.toThrow('is already on host r0');
    expect(await waitForJob(await migrateWhileLabeling())).toBe('succeeded');
    expect(await getStatus()).toMatchObject({
      node: 'h1',
      state: 'running',
      lastMigration: { from: 'r0', to: 'h1', pauseMs: expect.any(Number), relayReason: null },
    });
    expect(readFileSync(`/proc/${(await getStatus()).pid}/cmdline`, 'utf8')).toContain('opt/com.coreos/config');
    await typeAndExpect('DC', 'disk 1\r\ncount 3');
    expect([listVmFiles(), await getLastMigrationDetail()]).toEqual([
      ['kept by h1', 'volume on h1', 'volume on h1'],
      'VM web was migrated from r0 to h1 (live migration)',
    ]);
  });

  it('keeps the VM on the source node if the migration fails after the copy, and succeeds on a retry', async () => {
    const { pid } = await getStatus();
    const trap = (code: 'QEMU_FAILED' | 'NODE_UNREACHABLE') => () => {
      throw new AppError(code, { message: 'a trap' });
    };
    failpointActions.set('migration.transferred', trap('QEMU_FAILED'));
    expect(await runVmTask('migrate', { pool: 'shared' })).toBe('failed: a trap');
    expect([await getStatus(), listVmFiles()]).toMatchObject([
      { node: 'h1', state: 'running', pid },
      ['kept by h1', 'volume on h1', 'volume on h1'],
    ]);
    await typeAndExpect('CW', 'disk 4');
    failpointActions.set('migration.mirrored', trap('NODE_UNREACHABLE'));
    await expectTaskSucceeds('migrate', { pool: 'shared' });
    await typeAndExpect('DC', 'disk 4\r\ncount 5');
    expect([failpointActions.size, listVmFiles()]).toEqual([0, ['kept by r0', 'shared volume', 'shared volume']]);
  });

  it('preserves snapshots and the paused state with a shared pool', { tags: ['extended'] }, async () => {
    await expectTaskSucceeds('snapshot', { snapshot: 'five', memory: true });
    await typeAndExpect('CW', 'disk 6');
    await expectTaskSucceeds('pause');
    await expectTaskSucceeds('migrate');
    expect(await getStatus()).toMatchObject({ node: 'h1', state: 'paused' });
    await expectTaskSucceeds('resume');
    await typeAndExpect('DC', 'disk 6\r\ncount 7');
    expect(listVmFiles()).toEqual(['kept by h1', 'shared volume', 'shared volume', 'shared volume']);
  });

  it('restarts the VM if a live copy would lose its snapshots, and reports the reason', {
    tags: ['extended'],
  }, async () => {
    await expect(runVmTask('migrate', { pool: 'local', node: 'r0' })).rejects.toThrow('requires a restart');
    await expectTaskSucceeds('migrate', { pool: 'local', node: 'r0', allowDowntime: true });
    expect(await getLastMigrationDetail()).toMatch(
      /from h1 to r0 and now uses storage pool local \(offline migration with a restart: .*snapshots/,
    );
    await waitForBoot(2);
    await typeAndExpect('DC', 'disk 6\r\ncount 1');
    await expectTaskSucceeds('revert', { snapshot: 'five' });
    await typeAndExpect('DC', 'disk 4\r\ncount 6');
    expect(listVmFiles()).toEqual(['kept by r0', 'volume on r0', 'volume on r0', 'volume on r0']);
  });

  it('moves a stopped VM between pools, migrates it off a drained node, and stops it when no node is left', {
    tags: ['extended'],
  }, async () => {
    const drain = async (name: string) => {
      const input = { name, allowDowntime: true };
      const { id } = TaskSchema.parse(await replica.call('mutation', 'nodes.drain', input));
      await expect
        .poll(() => replica.call('query', 'tasks.get', { id }), POLL_OPTIONS)
        .toMatchObject({ state: 'succeeded' });
    };
    await expectChangeApplied('vms.stop', { name: 'web', force: true });
    await expectTaskSucceeds('migrate', { pool: 'shared' });
    expect([await getStatus(), listVmFiles()]).toMatchObject([
      { node: 'r0', state: 'stopped' },
      ['kept by r0', 'shared volume', 'shared volume', 'shared volume'],
    ]);
    await drain('r0');
    expect(await getStatus()).toMatchObject({ node: 'h1', state: 'stopped' });
    await expectChangeApplied('vms.start', { name: 'web' });
    await waitForBoot(3);
    await typeAndExpect('D', 'disk 4');
    await expect(replica.call('mutation', 'nodes.drain', { name: 'h1' })).rejects.toThrow('requires a stop');
    await drain('h1');
    expect(await getStatus()).toMatchObject({ node: 'h1', state: 'stopped' });
  });
});

describe.skipIf(installedQemu === null)('the action Protect', { timeout: 90_000 }, () => {
  it('moves the local disk of a running VM without a restart, and then enables HA', async () => {
    for (const name of ['r0', 'h1']) await replica.call('mutation', 'nodes.uncordon', { name });
    await recreate({ node: 'r0', pool: 'local' });
    await waitForBoot(1);
    await typeAndExpect('CWC', 'count 2');
    const { id } = TaskSchema.parse(await replica.call('mutation', 'vms.protect', { names: ['web'], backup: false }));
    await expect
      .poll(() => replica.call('query', 'tasks.get', { id }), POLL_OPTIONS)
      .toMatchObject({ state: 'succeeded' });
    const { spec, status } = await getVm('web');
    expect([spec.ha, listVmFiles()]).toEqual([true, [`kept by ${status.node}`, 'shared volume']]);
    await typeAndExpect('DC', 'disk 1\r\ncount 3');
    await expectChangeApplied('vms.update', { name: 'web', spec: { ha: false } });
  });
});

describe.skipIf(installedQemu === null)('the data of a live migration', { tags: ['extended'], timeout: 90_000 }, () => {
  const DATA_BYTES = 40 * MIB;
  beforeAll(async () => {
    for (const name of ['r0', 'h1']) await replica.call('mutation', 'nodes.uncordon', { name });
  });
  const getDisk = (node: string): string => {
    const pool = join(getDir(node), 'pools/local');
    return join(pool, readdirSync(pool).find((name) => /^web-.*qcow2$/.test(name)) ?? '');
  };
  const bootWithData = async (): Promise<void> => {
    await recreate({ node: 'r0', diskSize: toSize(DATA_BYTES + MIB), powerState: 'stopped' });
    execFileSync('qemu-io', ['-f', 'qcow2', '-c', `write -P 7 1M ${DATA_BYTES}`, getDisk('r0')]);
    await expectChangeApplied('vms.start', { name: 'web' });
    await waitForBoot(1);
  };
  /** Migrates the VM, and returns the bytes that the replica and both agents have read. They all run in this thread. */
  const migrateAndCountBytes = async (): Promise<number> => {
    const readBytes = () => Number(/rchar: (\d+)/.exec(readFileSync('/proc/thread-self/io', 'utf8'))?.[1]);
    const before = readBytes();
    await expectTaskSucceeds('migrate');
    return readBytes() - before;
  };

  it('bypasses the replica and the agents', async () => {
    await bootWithData();
    expect(await migrateAndCountBytes()).toBeLessThan(DATA_BYTES / 10);
    execFileSync('qemu-io', ['-f', 'qcow2', '-Ur', '-c', `read -P 7 1M ${DATA_BYTES}`, getDisk('h1')]);
    expect(existsSync(join(getVmDir('h1'), 'migration-tls'))).toBe(false);
  });

  it('is relayed if the target opens no port, also between two direct migrations', async () => {
    await restartH1(undefined, { transfer_ports: '' });
    onTestFinished(() => restartH1());
    await expectTaskSucceeds('migrate');
    expect(await migrateAndCountBytes()).toBeGreaterThan(DATA_BYTES);
    expect((await getStatus()).lastMigration?.relayReason).toMatch(/^host r0 cannot connect to host h1/);
    await expectTaskSucceeds('migrate');
    expect((await getStatus()).lastMigration?.relayReason).toBeNull();
    await typeAndExpect('CW', 'disk 1');
  });

  it("is flushed on the target before the commit, including the guest's last write", async () => {
    await bootWithData();
    let comparison = '';
    failpointActions.set('migration.mirrored', () => typeOnConsoleSync(getVmDir('r0'), 'CW', 'disk 1'));
    // Without a flush, the metadata of the new cluster would exist only in the memory of the target's QEMU.
    failpointActions.set('migration.transferred', () => {
      comparison = spawnSync('qemu-img', ['compare', '-U', getDisk('r0'), getDisk('h1')]).stdout.toString();
    });
    await expectTaskSucceeds('migrate');
    expect(comparison).toContain('Images are identical');
  });

  it.each([
    ['disks', 'migration.prepared'],
    ['memory', 'migration.mirrored'],
  ])('is rejected if the key for the %s is wrong', async (_, point) => {
    await bootWithData();
    failpointActions.set(point, () =>
      writeFileSync(join(getVmDir('h1'), 'migration-tls/keys.psk'), `qemu:${'0'.repeat(64)}\n`),
    );
    expect(await runVmTask('migrate')).toMatch(/^failed: .*(TLS|handshake)/);
    expect(await getStatus()).toMatchObject({ node: 'r0', state: 'running' });
    await typeAndExpect('CW', 'disk 1');
  });

  it('reports the remaining time under a bandwidth limit, and can be canceled while the target is frozen', async () => {
    await bootWithData();
    const { pid } = await getStatus();
    const task = await replica.call('mutation', 'vms.migrate', { name: 'web', bytesPerSecond: MIB });
    const { jobId: id } = VmTaskSchema.parse(task);
    const getProgress = async () => JobSchema.parse(await replica.call('query', 'jobs.show', { id })).progress?.message;
    await expect.poll(getProgress, POLL_OPTIONS).toMatch(/^copying disks: about .* left at .*iB\/s$/);
    for (const target of findQemusUnder(getDir('h1'))) process.kill(target, 'SIGSTOP');
    typeOnConsoleSync(getVmDir('r0'), 'CW', 'count 1');
    await replica.call('mutation', 'jobs.cancel', { id });
    await expect
      .poll(() => readFileSync(join(getVmDir('r0'), 'console.log'), 'utf8'), POLL_OPTIONS)
      .toContain('disk 1');
    await expect.poll(listVmFiles, POLL_OPTIONS).toEqual(['kept by r0', 'volume on r0']);
    await expect.poll(getStatus, POLL_OPTIONS).toMatchObject({ node: 'r0', state: 'running', pid, task: null });
    await expectTaskSucceeds('migrate');
    await typeAndExpect('D', 'disk 1');
  });

  it('makes another migration wait, which does not keep a crashed HA VM from restarting', async () => {
    await restartH1(undefined, { max_migrations: 1 });
    onTestFinished(() => restartH1());
    await bootWithData();
    const name = 'critical';
    await createVm(name, { node: 'r0', pool: 'shared', ha: true });
    const getHaStatus = async () => (await getVm(name)).status;
    const migrateUntil = async (input: object, progress: string): Promise<string> => {
      const { jobId: id } = VmTaskSchema.parse(await replica.call('mutation', 'vms.migrate', input));
      await expect
        .poll(() => replica.call('query', 'jobs.show', { id }), POLL_OPTIONS)
        .toMatchObject({ progress: { message: expect.stringContaining(progress) } });
      return id;
    };
    const slow = await migrateUntil({ name: 'web', bytesPerSecond: MIB }, 'copying disks');
    const waiting = await migrateUntil({ name }, 'waiting for other migrations on host h1');

    process.kill((await getHaStatus()).pid ?? Number.NaN, 'SIGKILL');
    expect(await waitForJob(waiting)).toContain('stopped unexpectedly while its migration was waiting');
    await replica.call('mutation', 'jobs.cancel', { id: slow });
    await expect.poll(getHaStatus, POLL_OPTIONS).toMatchObject({ state: 'running', task: null });
    await expectTaskSucceeds('delete', { name, confirm: name });
    await expect.poll(getStatus, POLL_OPTIONS).toMatchObject({ state: 'running', task: null });
  });
});

describe.skipIf(installedQemu === null)('a migrated VM', { tags: ['extended'], timeout: 120_000 }, () => {
  beforeAll(async () => {
    for (const name of ['r0', 'h1']) await replica.call('mutation', 'nodes.uncordon', { name });
  });
  const isAffected = mustPauseToMigrate({ accel: 'tcg', version: installedQemu?.version ?? '' }, WRITER_BYTES);
  /**
   * Makes h1 start QEMU with exactly the configured memory size, by faking a QEMU version that needs no padding.
   */
  const withoutPaddingOnH1 = async (boot: () => Promise<void>): Promise<void> => {
    const script = `#!/bin/sh\n[ "$1" = --version ] && exec echo version 9.0.0\nexec ${installedQemu?.system} "$@"\n`;
    mkdirSync(getDir('bin'));
    writeFileSync(join(getDir('bin'), 'qemu-system-x86_64'), script, { mode: 0o755 });
    await restartH1(`${getDir('bin')}:${testPath()}`);
    await waitForState('running');
    await boot();
    await restartH1();
    await waitForState('running');
  };

  /** Migrates the VM in several rounds of copying. Resolves to the number of memory pages that differ on the target. */
  const migrateInRounds = async (options: object = {}): Promise<number> => {
    const qmp = openQmp(await connectSocket(join(getVmDir((await getStatus()).node), 'qmp-spare.sock')));
    // With this limit, QEMU keeps copying for as long as it detects new writes.
    await qmp.run('migrate-set-parameters', { 'downtime-limit': 1 });
    let differentPages = Number.NaN;
    failpointActions.set('migration.transferred', () => {
      qmp.close();
      differentPages = countDifferentPages(['r0', 'h1'].map(getVmDir), 16 * MIB);
    });
    const waitForRound = (round: number) =>
      vi.waitUntil(
        async () => {
          const { status, ram } = MigrationSchema.parse(await qmp.run('query-migrate'));
          return ram !== undefined && (ram['dirty-sync-count'] >= round || status !== 'active');
        },
        { ...POLL_OPTIONS, interval: 1 },
      );
    const allowSwitchover = async (): Promise<void> => {
      await waitForRound(1);
      // QEMU starts no second round if the first one takes less than 100 ms.
      await qmp.run('migrate-set-parameters', { 'max-bandwidth': 4 * MIB });
      await waitForRound(5);
      await qmp.run('migrate-set-parameters', { 'downtime-limit': 60_000 });
    };
    // The transfer can finish, and close the connection, before QEMU's last response was read.
    const unlessTransferred = (error: unknown) => (Number.isNaN(differentPages) ? Promise.reject(error) : undefined);
    await Promise.all([expectTaskSucceeds('migrate', options), allowSwitchover().catch(unlessTransferred)]).finally(
      qmp.close,
    );
    return differentPages;
  };
  const bootMemoryWriter = async (node: string): Promise<void> => {
    await recreate({ node, pool: 'shared', memory: toSize(WRITER_BYTES), powerState: 'stopped' });
    installMemoryWriter(
      join(getPoolDir('shared'), readdirSync(getPoolDir('shared')).find((name) => name.startsWith('web-')) ?? ''),
      replica.dataDir,
    );
    await expectChangeApplied('vms.start', { name: 'web' });
    await vi.waitFor(
      () => expect(readFileSync(join(getVmDir(node), 'console.log'), 'utf8')).toBe(MEMORY_WRITER_READY),
      POLL_OPTIONS,
    );
  };

  it("has all of the guest's memory writes, and keeps its memory size across migrations and an agent restart", async () => {
    await bootMemoryWriter('r0');
    const size = await processMemoryBytes();
    expect(await migrateInRounds()).toBe(0);
    await restartH1();
    await waitForState('running');
    expect(await migrateInRounds()).toBe(0);
    expect([await processMemoryBytes(), await getLastMigrationDetail()]).toEqual([
      size,
      'VM web was migrated from h1 to r0 (live migration)',
    ]);
    expect(await getVm('web')).toMatchObject({
      spec: { memory: toSize(WRITER_BYTES) },
      status: { isRestartNeeded: false },
    });
  });

  it('is paused during the memory copy if its memory has no padding, even after a revert', async ({ skip }) => {
    skip(!isAffected, 'QEMU 9 and later need no padding');
    await recreate({ node: 'h1' });
    await withoutPaddingOnH1(() => bootMemoryWriter('h1'));
    const consent = { allowDowntime: true };
    await expect(runVmTask('migrate')).rejects.toThrow('requires a pause');
    failAt('migration.transferred');
    expect([await runVmTask('migrate', consent), (await getStatus()).state]).toEqual(['failed: a trap', 'running']);
    await expectTaskSucceeds('snapshot', { snapshot: 'old', memory: true });
    await expectTaskSucceeds('revert', { snapshot: 'old' });
    for (const node of ['r0', 'h1']) {
      expect(await migrateInRounds(consent)).toBe(0);
      expect([await getStatus(), await processMemoryBytes()]).toMatchObject([{ node, state: 'running' }, WRITER_BYTES]);
      expect(await getLastMigrationDetail()).toContain('paused while its memory was copied');
    }
    await expectChangeApplied('vms.stop', { name: 'web', force: true });
    await expectChangeApplied('vms.start', { name: 'web' });
    expect(await processMemoryBytes()).toBe(WRITER_BYTES + 8_192);
  });

  // QEMU's own announcements start before the capture does, so fewer than five of them can be captured.
  it.each(['at once', 'after a restart of the agent', 'after a pause'])(
    'is announced on the network five times when it resumes %s',
    async (when) => {
      await recreate({ node: 'r0', pool: 'shared' });
      let announcements = (): number => 0;
      failpointActions.set('migration.transferred', () => {
        announcements = captureAnnouncements(getVmDir('h1'));
      });
      if (when === 'after a restart of the agent') restartH1At('migration.decided');
      if (when === 'after a pause') await expectTaskSucceeds('pause');
      await expectTaskSucceeds('migrate');
      if (when === 'after a pause') await expectTaskSucceeds('resume');
      await expect.poll(() => announcements(), POLL_OPTIONS).toBeGreaterThanOrEqual(5);
    },
  );
});

describe.skipIf(installedQemu === null || !CAN_MOUNT)(
  'a VM that is paused because its storage pool is full',
  { tags: ['extended'], timeout: 120_000 },
  () => {
    const ballast = (): string => join(getDir('h1'), 'ballast');
    afterEach(() => rmSync(ballast(), { force: true }));
    /** Fills the file system that holds both the pool `local` and the records of h1. */
    const fillH1 = (): void => expect(() => appendFileSync(ballast(), Buffer.alloc(160 * MIB))).toThrow(/ENOSPC/);
    const pauseByFullPool = async (): Promise<void> => {
      await typeAndExpect('C', 'count');
      await vi.waitUntil(() => existsSync(join(getVmDir('h1'), 'reserve')), POLL_OPTIONS);
      fillH1();
      await typeAndExpect('W', '');
      await waitForState('out-of-space');
      fillH1();
    };
    const expectNothingLost = async (node: string): Promise<void> => {
      expect(await getStatus()).toMatchObject({ node, state: 'running' });
      await typeAndExpect('DC', 'disk 1\r\ncount 2');
      expect(await getLastMigrationDetail()).toContain('including its memory and pending disk writes');
    };

    it('reports POOL_FULL with the remedy, and migrates to another node with its snapshots', async () => {
      await recreate({ node: 'h1' });
      await waitForBoot(1);
      await expectTaskSucceeds('snapshot', { snapshot: 'before', memory: true });
      fillH1();
      expect(await runVmTask('snapshot', { snapshot: 'full' })).toMatch(/^failed: storage pool local is full/);
      await pauseByFullPool();
      expect(await runVmTask('snapshot', { snapshot: 'full' })).toMatch(/storage pool local is full/);
      const { jobId } = z
        .object({ jobId: z.string() })
        .parse(await replica.call('mutation', 'vmBackups.create', { vm: 'web' }));
      await waitForJob(jobId);
      expect(JobSchema.parse(await replica.call('query', 'jobs.show', { id: jobId })).error).toMatchObject({
        code: 'POOL_FULL',
      });
      await expectTaskSucceeds('migrate');
      await expectNothingLost('r0');
      expect(listVmFiles()).toEqual(['kept by r0', 'volume on r0', 'volume on r0']);
      await expectTaskSucceeds('revert', { snapshot: 'before' });
      await typeAndExpect('C', 'count 1');
    });

    it('stays paused when the migration fails, and migrates to another pool of its node while the agent restarts', async () => {
      await recreate({ node: 'h1' });
      await waitForBoot(1);
      await pauseByFullPool();
      failAt('migration.transferred');
      expect(await runVmTask('migrate', { node: 'h1', pool: 'shared' })).toBe('failed: a trap');
      await vi.waitFor(
        async () =>
          expect([(await getStatus()).state, listVmFiles()]).toEqual(['out-of-space', ['kept by h1', 'volume on h1']]),
        POLL_OPTIONS,
      );
      restartH1At('migration.decided');
      await expectTaskSucceeds('migrate', { node: 'h1', pool: 'shared' });
      await expectNothingLost('h1');
      expect(listVmFiles()).toEqual(['kept by h1', 'shared volume']);
    });

    it("migrates out of a pool with a separate file system if the VM's first disk write failed", async () => {
      const path = getPoolDir('small');
      mkdirSync(path);
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=40m', 'tmpfs', path]);
      onTestFinished(() => void execFileSync('umount', ['--lazy', path]));
      await replica.call('mutation', 'pools.create', toCreateInput('small', { path, nodes: ['r0'] }));
      await recreate({ node: 'r0', pool: 'small' });
      await waitForBoot(1);
      expect(() => writeFileSync(join(path, 'ballast'), Buffer.alloc(40 * MIB))).toThrow(/ENOSPC/);
      await typeAndExpect('CW', 'count 1');
      await waitForState('out-of-space');
      await expectTaskSucceeds('migrate', { node: 'r0', pool: 'local' });
      await expectNothingLost('r0');
    });
  },
);
