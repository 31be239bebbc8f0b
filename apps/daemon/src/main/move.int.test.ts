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
import { type Joined, joinAsNode, ownMembership } from '@quorate/agent/own-membership';
import { agentDirOf, startAgent } from '@quorate/agent/run-agent';
import { killQemusBelow, qemusBelow } from '@quorate/agent/testing/machines';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { JobSchema } from '@quorate/core/api/jobs';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { DrainNodeOutputSchema, ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { VmSchema, VmTaskSchema } from '@quorate/core/api/vms';
import { mustPauseToMigrate } from '@quorate/core/compute/guest-memory';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { isJobOver } from '@quorate/core/jobs/phase';
import { parseInvitation } from '@quorate/core/join/invitation';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { silentLogger } from '@quorate/kit/logger';
import { memoryBytesOf } from '@quorate/qemu/process';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import {
  captureAnnouncements,
  countDifferentPages,
  installMemoryWriter,
  MEMORY_WRITER_READY,
} from '@quorate/qemu/testing/inspect-vm';
import { qemuHere } from '@quorate/qemu/testing/installed';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const MIB = 2 ** 20;
const WRITER_BYTES = 256 * MIB;
const CAN_MOUNT = spawnSync('unshare', ['--mount', 'true']).status === 0;
const MigrationSchema = z.object({
  status: z.string().optional(),
  ram: z.object({ 'dirty-sync-count': z.number() }).optional(),
});
const NODE = { enabled: true, accel: 'tcg' };
const PATIENT = { timeout: 45_000, interval: 30 };
let replica: LocalReplica;
let joined: Joined;
let stopH1 = async (): Promise<void> => undefined;
/** What happens when the job reaches a point, once. */
const traps = new Map<string, () => void>();

const dirOf = (node: string): string => (node === 'r0' ? agentDirOf(replica.dataDir) : join(replica.dataDir, node));
const show = async () => VmSchema.parse(await replica.call('query', 'vms.get', { name: 'web' }));
const outcome = (id: string) =>
  vi.waitFor(async () => {
    const job = JobSchema.parse(await replica.call('query', 'jobs.show', { id }));
    expect(isJobOver(job.phase)).toBe(true);
    return job.phase === 'succeeded' ? 'succeeded' : `${job.phase}: ${job.error?.message}`;
  }, PATIENT);
const run = async (procedure: string, input: object = {}) =>
  outcome(VmTaskSchema.parse(await replica.call('mutation', `vms.${procedure}`, { name: 'web', ...input })).jobId);
const done = async (procedure: string, input: object = {}) => expect(await run(procedure, input)).toBe('succeeded');
const lastMove = async () =>
  ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { subject: 'web' })).events.find(
    ({ type }) => type === 'vm.migrated',
  )?.detail;

/** Types at the one process that there is, and waits for the answer. */
const type = async (keys: string, answer: string): Promise<void> => {
  const { pid } = await show();
  expect(qemusBelow(replica.dataDir)).toEqual([pid]);
  const dir = readlinkSync(`/proc/${pid}/cwd`);
  const log = () => readFileSync(join(dir, 'console.log'), 'utf8');
  const socket = await connectSocket(join(dir, 'serial.sock'));
  const before = log().length;
  socket.resume().write(keys);
  await vi.waitFor(() => expect(log().slice(before)).toContain(answer), PATIENT).finally(() => socket.destroy());
};
/** A guest that boots does not keep what is typed. */
const untilBooted = async (boots: number): Promise<void> => {
  const log = async () => JSON.stringify(await replica.call('query', 'vms.consoleLog', { name: 'web' }));
  await vi.waitFor(async () => expect((await log()).match(/Hello/g)).toHaveLength(boots), PATIENT);
};
/** Where there is anything of the machine. */
const traces = (): string[] => {
  const having = (dir: string, what: RegExp, name: string) =>
    (existsSync(dir) ? readdirSync(dir) : []).flatMap((one) => (what.test(one) ? [name] : []));
  return [
    ...['r0', 'h1'].flatMap((node) => [
      ...having(join(dirOf(node), 'machines'), /^[0-9a-f-]{36}$/, `kept by ${node}`),
      ...having(join(dirOf(node), 'pools/local'), /^web-|part/, `volume on ${node}`),
    ]),
    ...having(dirOf('shared'), /^web-|part/, 'shared volume'),
  ];
};

const startH1 = async (searchPath = testPath()): Promise<void> => {
  const ending = new AbortController();
  const closer = createCloser();
  stopH1 = async () => {
    ending.abort();
    await closer.close();
  };
  setMaxListeners(0, ending.signal);
  const here = {
    dir: dirOf('h1'),
    searchPath,
    logger: silentLogger,
    clock: systemClock,
    closer,
    signal: ending.signal,
  };
  (
    await startAgent(here, { config: ConfigSchema.parse({ node: NODE }).node, membership: ownMembership(here, joined) })
  )(joined.replicaUrls);
};
const restartH1 = async (searchPath?: string): Promise<void> => {
  await stopH1();
  await startH1(searchPath);
};
/** Restarts the agent of h1 when the job reaches a point, and fails that attempt of the job. */
const restartH1At = (point: string): void =>
  void traps.set(point, () => {
    void restartH1();
    throw new AppError('NODE_UNREACHABLE', { message: 'a trap' });
  });
const failAt = (point: string): void =>
  void traps.set(point, () => {
    throw new AppError('QEMU_FAILED', { message: 'a trap' });
  });

/** Replaces the VM with a new one. */
const recreate = async (wish: object): Promise<void> => {
  await done('delete', { confirm: 'web' });
  await done('create', { image: 'tiny', memoryBytes: 16 * MIB, ...wish });
};
const vmDirOn = (node: string): string => {
  const machines = join(dirOf(node), 'machines');
  return join(machines, readdirSync(machines).find((name) => /^[0-9a-f-]{36}$/.test(name)) ?? '');
};
const untilState = (state: string) => vi.waitFor(async () => expect((await show()).state).toBe(state), PATIENT);
const processMemoryBytes = async () => memoryBytesOf({ pid: (await show()).pid ?? 0, startTime: '' });

beforeAll(async () => {
  if (qemuHere === null) return;
  replica = await createLocalReplica('127.0.97.1', 'r0');
  const failpoint = (name: string): void => {
    const trap = traps.get(name);
    traps.delete(name);
    trap?.();
  };
  await replica.serve({ node: NODE }, { failpoint });
  for (const name of ['h1', 'shared']) mkdirSync(dirOf(name));
  if (CAN_MOUNT) execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=100m', 'tmpfs', dirOf('h1')]);
  const { invitation } = CreateJoinTokenOutputSchema.parse(
    await replica.call('mutation', 'joinTokens.create', { kind: 'node' }),
  );
  joined = await joinAsNode(
    { dir: dirOf('h1'), name: 'h1', invitation: parseInvitation(invitation) },
    new AbortController().signal,
  );
  await startH1();
  const states = async () =>
    ListNodesOutputSchema.parse(await replica.call('query', 'nodes.list')).nodes.map(({ state }) => state);
  await vi.waitFor(async () => expect(await states()).toEqual(['ready', 'ready']), PATIENT);
  await replica.call('mutation', 'pools.create', {
    name: 'shared',
    path: dirOf('shared'),
    nodes: ['r0', 'h1'],
    shared: true,
  });
  await done('create', { image: 'tiny', memoryBytes: 16 * MIB, node: 'r0', cloudInit: { user: 'ada' } });
  await untilBooted(1);
}, 100_000);
afterEach(() => traps.clear());
afterAll(async () => {
  if (qemuHere === null) return;
  await stopH1();
  killQemusBelow(replica.dataDir);
  if (CAN_MOUNT) spawnSync('umount', ['--lazy', dirOf('h1')]);
  await replica.remove();
});

describe.skipIf(qemuHere === null)('a machine that is moved', { timeout: 90_000 }, () => {
  it('runs on with its memory and its disk, and nothing stays behind', async () => {
    await type('CWC', 'count 2');
    await expect(run('migrate', { node: 'r0' })).rejects.toThrow('is already on node r0');
    await done('migrate');
    expect(await show()).toMatchObject({ node: 'h1', state: 'running' });
    await type('DC', 'disk 1\r\ncount 3');
    expect([traces(), await lastMove()]).toEqual([
      ['kept by h1', 'volume on h1', 'volume on h1'],
      'VM web was migrated from r0 to h1 (live migration)',
    ]);
  });

  it('goes on where it was when the move fails after all was sent, and arrives when that is tried again', async () => {
    const { pid } = await show();
    const trap = (code: 'QEMU_FAILED' | 'NODE_UNREACHABLE') => () => {
      throw new AppError(code, { message: 'a trap' });
    };
    traps.set('move.brought', trap('QEMU_FAILED'));
    expect(await run('migrate', { pool: 'shared' })).toBe('failed: a trap');
    expect([await show(), traces()]).toMatchObject([
      { node: 'h1', state: 'running', pid },
      ['kept by h1', 'volume on h1', 'volume on h1'],
    ]);
    await type('CW', 'disk 4');
    traps.set('move.mirrored', trap('NODE_UNREACHABLE'));
    await done('migrate', { pool: 'shared' });
    await type('DC', 'disk 4\r\ncount 5');
    expect([traps.size, traces()]).toEqual([0, ['kept by r0', 'shared volume', 'shared volume']]);
  });

  it('keeps its snapshots and its pause over a shared pool', { tags: ['extended'] }, async () => {
    await done('snapshot', { snapshot: 'five' });
    await type('CW', 'disk 6');
    await done('pause');
    await done('migrate');
    expect(await show()).toMatchObject({ node: 'h1', state: 'paused' });
    await done('resume');
    await type('DC', 'disk 6\r\ncount 7');
    expect(traces()).toEqual(['kept by h1', 'shared volume', 'shared volume']);
  });

  it('is shut down and started again where a copy would lose its snapshots, and says so', {
    tags: ['extended'],
  }, async () => {
    await done('migrate', { pool: 'local', node: 'r0' });
    expect(await lastMove()).toMatch(
      /from h1 to r0 and now uses storage pool local \(offline migration with a restart: .*snapshots/,
    );
    await untilBooted(2);
    await type('DC', 'disk 6\r\ncount 1');
    await done('revert', { snapshot: 'five' });
    await type('DC', 'disk 4\r\ncount 6');
    expect(traces()).toEqual(['kept by r0', 'volume on r0', 'volume on r0']);
  });

  it('changes its pool on its node while it is stopped, leaves a node that is drained, and is stopped when no node is left', {
    tags: ['extended'],
  }, async () => {
    const drain = async (name: string) => {
      const { tasks } = DrainNodeOutputSchema.parse(await replica.call('mutation', 'nodes.drain', { name }));
      expect(await Promise.all(tasks.map(({ jobId }) => outcome(jobId)))).toEqual(['succeeded']);
    };
    await done('stop', { force: true });
    await done('migrate', { pool: 'shared' });
    expect([await show(), traces()]).toMatchObject([
      { node: 'r0', state: 'stopped' },
      ['kept by r0', 'shared volume', 'shared volume'],
    ]);
    await drain('r0');
    expect(await show()).toMatchObject({ node: 'h1', state: 'stopped' });
    await done('start');
    await untilBooted(3);
    await type('D', 'disk 4');
    await drain('h1');
    expect(await show()).toMatchObject({ node: 'h1', state: 'stopped' });
  });
});

describe.skipIf(qemuHere === null)('a migrated VM', { tags: ['extended'], timeout: 120_000 }, () => {
  beforeAll(async () => {
    for (const name of ['r0', 'h1']) await replica.call('mutation', 'nodes.uncordon', { name });
  });
  const isAffected = mustPauseToMigrate({ accel: 'tcg', version: qemuHere?.version ?? '' }, WRITER_BYTES);
  /** Has h1 start a process with exactly its configured memory size, as 0.3.2 did, by reporting a QEMU that needs no padding. */
  const withoutPaddingOnH1 = async (boot: () => Promise<void>): Promise<void> => {
    const script = `#!/bin/sh\n[ "$1" = --version ] && exec echo version 9.0.0\nexec ${qemuHere?.system} "$@"\n`;
    mkdirSync(dirOf('bin'));
    writeFileSync(join(dirOf('bin'), 'qemu-system-x86_64'), script, { mode: 0o755 });
    await restartH1(`${dirOf('bin')}:${testPath()}`);
    await untilState('running');
    await boot();
    await restartH1();
    await untilState('running');
  };

  /** Migrates the VM in several rounds of copying. Resolves to the number of memory pages that differ on the target. */
  const migrateInRounds = async (): Promise<number> => {
    const qmp = openQmp(await connectSocket(join(vmDirOn((await show()).node), 'qmp-spare.sock')));
    // With this limit QEMU goes on copying for as long as it notices new writes.
    await qmp.run('migrate-set-parameters', { 'downtime-limit': 1 });
    let differentPages = Number.NaN;
    traps.set('move.brought', () => {
      differentPages = countDifferentPages(['r0', 'h1'].map(vmDirOn), 16 * MIB);
    });
    const untilRound = (round: number) =>
      vi.waitUntil(
        async () => {
          const { status, ram } = MigrationSchema.parse(await qmp.run('query-migrate'));
          return ram !== undefined && (ram['dirty-sync-count'] >= round || status !== 'active');
        },
        { ...PATIENT, interval: 1 },
      );
    const allowSwitchover = async (): Promise<void> => {
      await untilRound(1);
      // QEMU starts no second round if the first one takes less than 100 ms.
      await qmp.run('migrate-set-parameters', { 'max-bandwidth': 4 * MIB });
      await untilRound(5);
      await qmp.run('migrate-set-parameters', { 'downtime-limit': 60_000 });
    };
    await Promise.all([done('migrate'), allowSwitchover().finally(qmp.close)]);
    return differentPages;
  };
  const bootMemoryWriter = async (node: string): Promise<void> => {
    await recreate({ node, pool: 'shared', memoryBytes: WRITER_BYTES, start: false });
    installMemoryWriter(
      join(dirOf('shared'), readdirSync(dirOf('shared')).find((name) => name.startsWith('web-')) ?? ''),
      replica.dataDir,
    );
    await done('start');
    await vi.waitFor(
      () => expect(readFileSync(join(vmDirOn(node), 'console.log'), 'utf8')).toBe(MEMORY_WRITER_READY),
      PATIENT,
    );
  };

  it('has all memory writes of its guest, and keeps its memory size through migrations and a restart of the agent', async () => {
    await bootMemoryWriter('r0');
    const size = await processMemoryBytes();
    expect(await migrateInRounds()).toBe(0);
    await restartH1();
    await untilState('running');
    expect(await migrateInRounds()).toBe(0);
    expect([await processMemoryBytes(), await lastMove()]).toEqual([
      size,
      'VM web was migrated from h1 to r0 (live migration)',
    ]);
    expect(await show()).toMatchObject({ memoryBytes: WRITER_BYTES, isRestartNeeded: false });
  });

  it.runIf(isAffected)(
    'is paused while its memory is copied if 0.3.2 started it, also after a revert to a snapshot of that time',
    async () => {
      await recreate({ node: 'h1' });
      await withoutPaddingOnH1(() => bootMemoryWriter('h1'));
      failAt('move.brought');
      expect([await run('migrate'), (await show()).state]).toEqual(['failed: a trap', 'running']);
      await done('snapshot', { snapshot: 'old' });
      await done('revert', { snapshot: 'old' });
      for (const node of ['r0', 'h1']) {
        expect(await migrateInRounds()).toBe(0);
        expect([await show(), await processMemoryBytes()]).toMatchObject([{ node, state: 'running' }, WRITER_BYTES]);
        expect(await lastMove()).toContain('paused while its memory was copied');
      }
      await done('stop', { force: true });
      await done('start');
      expect(await processMemoryBytes()).toBe(WRITER_BYTES + 8_192);
    },
  );

  // QEMU's own announcements start before the capture does, so fewer than five of them can be captured.
  it.each(['at once', 'after a restart of the agent', 'after a pause'])(
    'is announced five times when it resumes %s',
    async (when) => {
      await recreate({ node: 'r0', pool: 'shared' });
      let announcements = (): number => 0;
      traps.set('move.brought', () => {
        announcements = captureAnnouncements(vmDirOn('h1'));
      });
      if (when === 'after a restart of the agent') restartH1At('move.decided');
      if (when === 'after a pause') await done('pause');
      await done('migrate');
      if (when === 'after a pause') await done('resume');
      await expect.poll(() => announcements(), PATIENT).toBeGreaterThanOrEqual(5);
    },
  );
});

describe.skipIf(qemuHere === null || !CAN_MOUNT)(
  'a VM that a full pool has paused',
  { tags: ['extended'], timeout: 120_000 },
  () => {
    const ballast = (): string => join(dirOf('h1'), 'ballast');
    afterEach(() => rmSync(ballast(), { force: true }));
    /** Fills the file system that holds both the pool `local` and the records of h1. */
    const fillH1 = (): void => expect(() => appendFileSync(ballast(), Buffer.alloc(100 * MIB))).toThrow(/ENOSPC/);
    const pauseByFullPool = async (): Promise<void> => {
      await type('C', 'count');
      await vi.waitUntil(() => existsSync(join(vmDirOn('h1'), 'reserve')), PATIENT);
      fillH1();
      await type('W', '');
      await untilState('out-of-space');
      fillH1();
    };
    const expectNothingLost = async (node: string): Promise<void> => {
      expect(await show()).toMatchObject({ node, state: 'running' });
      await type('DC', 'disk 1\r\ncount 2');
      expect(await lastMove()).toContain('including its memory and pending disk writes');
    };

    it('reports POOL_FULL with the remedy, and migrates to another node with its snapshots', async () => {
      await recreate({ node: 'h1' });
      await untilBooted(1);
      await done('snapshot', { snapshot: 'before' });
      fillH1();
      expect(await run('snapshot', { snapshot: 'full' })).toMatch(/^failed: storage pool local is full/);
      await pauseByFullPool();
      expect(await run('snapshot', { snapshot: 'full' })).toMatch(/storage pool local is full/);
      const { jobId } = z
        .object({ jobId: z.string() })
        .parse(await replica.call('mutation', 'vmBackups.create', { vm: 'web' }));
      await outcome(jobId);
      expect(JobSchema.parse(await replica.call('query', 'jobs.show', { id: jobId })).error).toMatchObject({
        code: 'POOL_FULL',
      });
      await done('migrate');
      await expectNothingLost('r0');
      expect(traces()).toEqual(['kept by r0', 'volume on r0']);
      await done('revert', { snapshot: 'before' });
      await type('C', 'count 1');
    });

    it('stays paused when the migration fails, and migrates to another pool of its node while the agent restarts', async () => {
      await recreate({ node: 'h1' });
      await untilBooted(1);
      await pauseByFullPool();
      failAt('move.brought');
      expect(await run('migrate', { node: 'h1', pool: 'shared' })).toBe('failed: a trap');
      await vi.waitFor(
        async () => expect([(await show()).state, traces()]).toEqual(['out-of-space', ['kept by h1', 'volume on h1']]),
        PATIENT,
      );
      restartH1At('move.decided');
      await done('migrate', { node: 'h1', pool: 'shared' });
      await expectNothingLost('h1');
      expect(traces()).toEqual(['kept by h1', 'shared volume']);
    });

    it('migrates out of a pool with its own file system, when the failed write was the first one to its disk', async () => {
      const path = dirOf('small');
      mkdirSync(path);
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=40m', 'tmpfs', path]);
      onTestFinished(() => void execFileSync('umount', ['--lazy', path]));
      await replica.call('mutation', 'pools.create', { name: 'small', path, nodes: ['r0'] });
      await recreate({ node: 'r0', pool: 'small' });
      await untilBooted(1);
      expect(() => writeFileSync(join(path, 'ballast'), Buffer.alloc(40 * MIB))).toThrow(/ENOSPC/);
      await type('CW', 'count 1');
      await untilState('out-of-space');
      await done('migrate', { node: 'r0', pool: 'local' });
      await expectNothingLost('r0');
    });
  },
);
