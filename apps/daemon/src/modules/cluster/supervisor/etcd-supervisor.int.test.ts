// @module-tag extended
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdProcess } from '@quorate/etcd/api';
import { waitReady } from '@quorate/etcd/ready';
import { bytes } from '@quorate/etcd/testing/bytes';
import { createTestMember, type TestMember, testCerts } from '@quorate/etcd/testing/test-member';
import { silentLogger } from '@quorate/kit/logger';
import { isProcessAlive } from '@quorate/kit/process-info';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type EtcdSupervisor, type SupervisorDeps, startEtcdSupervisor } from './etcd-supervisor';

const ADDRESS = '127.0.24.111';
const NEVER = new AbortController().signal;

let directory: string;
const members: TestMember[] = [];
const supervisors: EtcdSupervisor[] = [];
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-keeper-'));
});
afterEach(async () => {
  for (const supervisor of supervisors.splice(0)) await supervisor.stop('replica-stopping');
  for (const member of members.splice(0)) {
    member.client.close();
    await member.kill();
  }
});
afterAll(() => rm(directory, { recursive: true, force: true }));

let memberCount = 0;
const createMember = async (
  flags: Parameters<typeof createTestMember>[0]['flags'] = () => ({}),
): Promise<TestMember> => {
  memberCount += 1;
  const member = await createTestMember({
    directory,
    name: `k${memberCount}`,
    address: ADDRESS,
    certs: testCerts(directory, [ADDRESS]),
    flags,
  });
  members.push(member);
  return member;
};
/** Creates a fake clock whose `sleep` records the delay and returns as soon as `onSleep` has finished. */
const createClock = (onSleep: (sleepCount: number) => Promise<void> = async () => undefined) => {
  const delays: number[] = [];
  let now = 0;
  return {
    delays,
    advance: (ms: number) => {
      now += ms;
    },
    clock: {
      now: () => now,
      monotonic: () => now,
      sleep: async (ms: number) => {
        delays.push(ms);
        await onSleep(delays.length);
      },
    },
  };
};
const supervise = (member: TestMember, overrides: Partial<SupervisorDeps> = {}): EtcdSupervisor => {
  const supervisor = startEtcdSupervisor({
    spawn: member.spawn,
    waitReady: async (process, signal) =>
      void (await waitReady({ process, client: member.client, signal, timeoutMs: 20_000 })),
    clock: createClock().clock,
    logger: silentLogger,
    ...overrides,
  });
  supervisors.push(supervisor);
  return supervisor;
};
const waitForPhase = async (supervisor: EtcdSupervisor, phase: string, restarts = 0) => {
  await expect
    .poll(() => supervisor.state.get(), { timeout: 20_000, interval: 20 })
    .toMatchObject(phase === 'running' ? { phase, restarts } : { phase });
  return supervisor.state.get();
};

describe('the etcd supervisor with a real etcd process', () => {
  it('starts etcd and reports its PID', async () => {
    const member = await createMember();
    const supervisor = supervise(member);
    expect(supervisor.state.get()).toEqual({ phase: 'starting' });
    await supervisor.ready(NEVER);
    expect(supervisor.state.get()).toEqual({ phase: 'running', pid: member.process().pid, restarts: 0 });
    expect(supervisor.process()?.pid).toBe(member.process().pid);
    expect((await member.client.status()).leaderId).not.toBe(0n);
  });

  it('restarts a killed etcd with its data and reports the exit reason', async () => {
    const member = await createMember();
    const { clock } = createClock(async () => {
      await expect.poll(() => states.length).toBeGreaterThan(2);
    });
    const supervisor = supervise(member, { clock });
    const states: unknown[] = [];
    const abort = new AbortController();
    const watching = (async () => {
      for await (const state of supervisor.state.watch(abort.signal)) states.push(state);
    })();
    await supervisor.ready(NEVER);
    await member.client.txn({ compares: [], then: [{ kind: 'put', key: 'kept', value: bytes('yes') }] });
    const firstPid = member.process().pid;
    process.kill(firstPid, 'SIGKILL');
    await waitForPhase(supervisor, 'running', 1);
    expect(member.process().pid).not.toBe(firstPid);
    expect(await member.client.get('kept')).not.toBeNull();
    abort.abort();
    await watching;
    expect(states).toContainEqual({
      phase: 'restarting',
      restarts: 1,
      remedy: null,
      reason: 'etcd was terminated by SIGKILL',
      lastLines: expect.arrayContaining([expect.any(String)]),
    });
  });

  it('increases the restart delay while etcd keeps crashing, and resets it after etcd has run for a minute', async () => {
    const member = await createMember();
    const { clock, delays, advance } = createClock();
    const supervisor = supervise(member, { clock });
    for (let restarts = 0; restarts < 4; restarts += 1) {
      await waitForPhase(supervisor, 'running', restarts);
      if (restarts === 3) advance(60_000);
      process.kill(member.process().pid, 'SIGKILL');
    }
    await waitForPhase(supervisor, 'running', 4);
    const [firstDelay = 0, secondDelay = 0, thirdDelay = 0, afterLongRun = 0] = delays;
    expect(firstDelay).toBeLessThanOrEqual(300);
    expect(secondDelay).toBeGreaterThan(firstDelay);
    expect(thirdDelay).toBeGreaterThan(secondDelay);
    expect(afterLongRun).toBeLessThanOrEqual(300);
  });

  it('keeps retrying after etcd has served once, even if a restart fails', async () => {
    const member = await createMember();
    const { hostname, port } = new URL(member.flags.clientUrl);
    const blocker = createServer((socket) => socket.destroy());
    const { clock, delays } = createClock(async (sleepCount) => {
      if (sleepCount === 1)
        await new Promise<void>((resolve) => blocker.listen({ host: hostname, port: Number(port) }, resolve));
      if (sleepCount === 3) await new Promise<void>((resolve) => blocker.close(() => resolve()));
    });
    const supervisor = supervise(member, { clock });
    await supervisor.ready(NEVER);
    process.kill(member.process().pid, 'SIGKILL');
    await waitForPhase(supervisor, 'running', 3);
    expect(delays).toHaveLength(3);
  });
});

describe('when etcd cannot start', () => {
  it('fails immediately if etcd has never served', async () => {
    const blocker = createServer();
    await new Promise<void>((resolve) => blocker.listen({ host: ADDRESS, port: 0 }, resolve));
    const boundAddress = blocker.address();
    const port = typeof boundAddress === 'object' && boundAddress !== null ? boundAddress.port : 0;
    try {
      const { clock, delays } = createClock();
      const supervisor = supervise(await createMember(() => ({ clientUrl: `https://${ADDRESS}:${port}` })), { clock });
      await expect(supervisor.ready(NEVER)).rejects.toMatchObject({
        code: 'ETCD_START_FAILED',
        data: { reason: 'address-in-use' },
      });
      expect(supervisor.state.get()).toMatchObject({ phase: 'failed', error: { code: 'ETCD_START_FAILED' } });
      expect(delays).toEqual([]);
    } finally {
      blocker.close();
    }
  });

  it('fails if the etcd binary is missing', async () => {
    const supervisor = supervise(await createMember(() => ({ binary: '/nonexistent/etcd' })));
    await expect(supervisor.ready(NEVER)).rejects.toMatchObject({ code: 'ETCD_NOT_FOUND' });
  });

  it('fails permanently if the data is corrupt, even though etcd has served before', async () => {
    const member = await createMember();
    const { clock } = createClock(() => writeFile(join(member.flags.dataDir, 'member', 'snap', 'db'), 'corrupt'));
    const supervisor = supervise(member, { clock });
    await supervisor.ready(NEVER);
    process.kill(member.process().pid, 'SIGKILL');
    const state = await waitForPhase(supervisor, 'failed');
    expect(state).toMatchObject({ error: { code: 'DATA_DIR_CORRUPT' } });
  });
});

describe('stopping', () => {
  it('stops etcd and does not restart it, even if stop is called twice', async () => {
    const member = await createMember();
    let spawned = 0;
    const spawn = (): Promise<EtcdProcess> => {
      spawned += 1;
      return member.spawn();
    };
    const supervisor = supervise(member, { spawn });
    await supervisor.ready(NEVER);
    const { pid } = member.process();
    await Promise.all([supervisor.stop('replica-stopping'), supervisor.stop('replica-stopping')]);
    expect(supervisor.state.get()).toMatchObject({ phase: 'stopped' });
    expect(await isProcessAlive(pid, null)).toBe(false);
    expect(spawned).toBe(1);
  });

  it('stops an etcd that is waiting for quorum', async () => {
    const member = await createMember((flags) => ({
      initialCluster: `${flags.name}=${flags.peerUrl},absent=https://${ADDRESS}:9`,
    }));
    const supervisor = supervise(member);
    await expect.poll(() => supervisor.process(), { timeout: 10_000 }).not.toBeNull();
    await supervisor.stop('replica-stopping');
    expect(supervisor.state.get()).toMatchObject({ phase: 'stopped' });
    expect(await isProcessAlive(member.process().pid, null)).toBe(false);
  });

  it('interrupts the delay before a restart', async () => {
    const member = await createMember();
    const sleep = (_ms: number, signal: AbortSignal) =>
      new Promise<void>((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    const supervisor = supervise(member, { clock: { ...createClock().clock, sleep } });
    await supervisor.ready(NEVER);
    process.kill(member.process().pid, 'SIGKILL');
    await waitForPhase(supervisor, 'restarting');
    await supervisor.stop('replica-stopping');
    expect(supervisor.state.get()).toMatchObject({ phase: 'stopped' });
  });

  it("rejects ready() with the abort reason when the caller's signal is aborted", async () => {
    const reason = new AppError('STOPPING', { message: 'stop' });
    const abort = new AbortController();
    const member = await createMember((flags) => ({
      initialCluster: `${flags.name}=${flags.peerUrl},absent=https://${ADDRESS}:9`,
    }));
    const supervisor = supervise(member);
    const waiting = expect(supervisor.ready(abort.signal)).rejects.toBe(reason);
    abort.abort(reason);
    await waiting;
  });
});
