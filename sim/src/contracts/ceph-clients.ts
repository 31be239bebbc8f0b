/**
 * What the agent's Ceph clients, its heartbeat program and QEMU must do on the model of Ceph and on the real Ceph.
 * `ceph.ts` runs each case in one process on a host of a healthy cluster.
 */

import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { AgentContext } from '@quorate/agent/context';
import { getHeartbeatName, getHeartbeatPath, getRevocationPath } from '@quorate/agent/heartbeat-files';
import { createCephTools } from '@quorate/agent/pools/rbd/ceph-tools';
import { createCephConnections } from '@quorate/agent/pools/rbd/connections';
import { createHeartbeats, HEARTBEAT_TIMEOUT_MS, readHeartbeat, revokeRuns } from '@quorate/agent/pools/rbd/heartbeat';
import { formatDeadline, parseDeadline, sinceBootMs } from '@quorate/agent/watchdog';
import type { CephConnection } from '@quorate/core/storage/rbd';
import { MIB } from '@quorate/core/units';
import { CONFIRMATION_MS } from '@quorate/core/vms/arbiter';
import { systemClock as clock } from '@quorate/kit/clock';
import { execDetached } from '@quorate/kit/exec-detached';
import { randomHex } from '@quorate/kit/ids';
import { processStartTime } from '@quorate/kit/process-info';
import { FILES } from '@quorate/qemu/arguments';
import { toBlockOptions } from '@quorate/qemu/disk-location';
import { detachedLauncher, type Helper } from '@quorate/qemu/launcher';
import { queryCephUsers } from '@quorate/qemu/live-storage';
import { connectMonitor, isAlive, type QemuProcess } from '@quorate/qemu/process';

type NodeOptions = {
  /** An empty directory. */
  readonly dir: string;
  readonly connection: CephConnection;
  readonly until: (description: string, isMet: () => Promise<boolean>) => Promise<unknown>;
  /** Sends a signal to all OSDs. */
  readonly signalOsds: (signal: NodeJS.Signals) => unknown;
};
export type CephNode = Awaited<ReturnType<typeof openCephNode>>;

const SEARCH_PATH = '/usr/bin';
const pool = { name: 'replicated', type: 'rbd', path: 'vms' } as const;

/** Provides what an agent has. Call `close` afterward. */
export const openCephNode = async (options: NodeOptions) => {
  const { dir, connection } = options;
  const stop = new AbortController();
  const { signal } = stop;
  const callReplica = (async () => connection) as AgentContext['callReplica'];
  const connections = createCephConnections({ callReplica, clock, dir, signal });
  await connections.refresh(pool);
  const ceph = createCephTools(pool, SEARCH_PATH, () => connections.getLogin(pool));
  const processes: QemuProcess[] = [];
  const track = async (pid: number): Promise<QemuProcess> => {
    const started = { pid, startTime: `${await processStartTime(pid)}` };
    processes.push(started);
    return started;
  };
  const close = async (): Promise<void> => {
    stop.abort();
    for (const started of processes) if (await isAlive(started)) process.kill(started.pid, 'SIGKILL');
  };
  return { ...options, ceph, signal, track, close };
};

/** Starts a QEMU without a guest, by default on a new image. `write` changes the image's size, which requires its lock. */
export const startQemu = async ({ ceph, dir: agentDir, signal, track }: CephNode, image?: string) => {
  const name = image ?? `run-${randomHex(4)}`;
  const dir = join(agentDir, name);
  mkdirSync(dir);
  if (image === undefined) await ceph.rbd(['create', `--size=${MIB}B`, ceph.toSpec(name)]);
  const node = JSON.stringify({ ...toBlockOptions({ path: ceph.getPath(name), format: 'raw' }), 'node-name': 'disk' });
  const args = `-S -nodefaults -machine none -display none -qmp unix:${FILES.monitor},server=on,wait=off`.split(' ');
  const options = { cwd: dir, env: { PATH: SEARCH_PATH }, logFile: join(dir, FILES.log) };
  const qemu = await track(await execDetached('qemu-system-x86_64', [...args, '-blockdev', node], options));
  const qmp = await connectMonitor(dir, qemu, signal);
  assert.ok(qmp);
  let size = image === undefined ? MIB : 16 * MIB;
  const write = () => {
    size += MIB;
    return qmp.run('block_resize', { 'node-name': 'disk', size }, { timeoutMs: null });
  };
  await write();
  return { ...qemu, name, write, listUsers: () => queryCephUsers(qmp) };
};

/** Starts two QEMU processes with claim files, and their heartbeat program. */
const startHeartbeat = async (node: CephNode) => {
  const { ceph, dir, signal, track, until } = node;
  const owner = randomHex(4);
  const name = getHeartbeatName({ pool, owner });
  const etcdDeadlineMs = sinceBootMs();
  const runs = [await startQemu(node), await startQemu(node)] as const;
  mkdirSync(join(dir, 'claims'));
  for (const [index, run] of runs.entries()) {
    const deadline = formatDeadline(etcdDeadlineMs - 60_000 * index);
    const line = `${deadline} ${run.name} 0 - ${run.pid} ${run.startTime} arbitrated ${name}\n`;
    writeFileSync(join(dir, 'claims', run.name), line);
  }
  const programs: QemuProcess[] = [];
  const helper = async (request: Helper): Promise<number> => {
    const program = await track(await detachedLauncher(SEARCH_PATH).helper(request));
    programs.push(program);
    return program.pid;
  };
  const startAgent = () => createHeartbeats({ clock, dir }, { helper }).ensure({ pool, owner });
  const readDeadlineMs = () => parseDeadline(readFileSync(getHeartbeatPath(dir, name), 'utf8').split(' ')[0] ?? '');
  const untilConfirmed = (sinceMs = sinceBootMs()) =>
    until('Ceph confirms the host', async () => readDeadlineMs() > sinceMs + CONFIRMATION_MS);
  await startAgent();
  await untilConfirmed();
  return {
    ...{ runs, programs, etcdDeadlineMs, startAgent, readDeadlineMs, untilConfirmed },
    read: () => readHeartbeat(ceph, owner),
    revoke: (run: { readonly name: string }, version: string | null = null) =>
      revokeRuns(ceph, { owner, runs: [run.name], version }, signal),
  };
};

export const cephClientContract: Record<string, (node: CephNode) => Promise<void>> = {
  'changes an object only if it has the expected version': async ({ ceph, signal }) => {
    const owner = randomHex(4);
    const revoke = (run: string, version: string | null) => revokeRuns(ceph, { owner, runs: [run], version }, signal);
    assert.deepEqual(await readHeartbeat(ceph, owner), { version: '0', overhangMs: 0, revokedRuns: [] });
    assert.equal(await revoke('a', '0'), true);
    const { version } = await readHeartbeat(ceph, owner);
    await Promise.all([revoke('b', null), revoke('c', null)]);
    for (const outdated of ['0', version, `${2 ** 40}`]) {
      assert.equal(await revoke('d', outdated), false);
      assert.equal(await ceph.writeObject(`quorate.heartbeat.${owner}`, outdated, ''), false);
    }
    assert.deepEqual((await readHeartbeat(ceph, owner)).revokedRuns.toSorted(), ['a', 'b', 'c']);
  },

  'lists the keys of an object by their prefix': async ({ ceph }) => {
    const name = randomHex(4);
    assert.deepEqual(await ceph.listKeys(name, 'a '), []);
    await Promise.all(['a 1', 'a 2', 'ab 1'].map((key) => ceph.addKey(name, key)));
    await ceph.removeKey(name, 'a 1');
    assert.deepEqual(await ceph.listKeys(name, 'a '), ['a 2']);
    await ceph.removeObject(name);
    assert.deepEqual(await ceph.listKeys(name, ''), []);
  },

  'lets a frozen QEMU continue, unless it was blocklisted': async (node) => {
    const { ceph } = node;
    const { pid, name, write } = await startQemu(node);
    const [address = '', ...others] = await ceph.listWatchers(name);
    assert.deepEqual([others, await ceph.listWatchers('missing')], [[], []]);
    process.kill(pid, 'SIGSTOP');
    // This exceeds the idle timeout of QEMU's connections.
    await delay(12_000);
    assert.deepEqual(await ceph.listWatchers(name), [address]);
    process.kill(pid, 'SIGCONT');
    await write();
    await ceph.blocklist(address, 60);
    await ceph.breakLock(name, address);
    assert.deepEqual(await ceph.listWatchers(name), []);
    await assert.rejects(write());
  },

  'confirms a host, and kills a revoked process before the next confirmation': async (node) => {
    const { runs, programs, etcdDeadlineMs, read, revoke, ...heartbeat } = await startHeartbeat(node);
    const [first, second] = runs;
    const [program = first] = programs;
    await heartbeat.startAgent();
    assert.equal(programs.length, 1);
    await node.until('the overhang matches the deadline', async () => {
      return (await read()).overhangMs === heartbeat.readDeadlineMs() - etcdDeadlineMs;
    });

    // The program's next write then expects the version from before the revocation.
    process.kill(program.pid, 'SIGSTOP');
    assert.equal(await revoke(first), true);
    const revokedAtMs = sinceBootMs();
    process.kill(program.pid, 'SIGCONT');
    await heartbeat.untilConfirmed(revokedAtMs);
    assert.deepEqual([await isAlive(first), await isAlive(second), (await read()).revokedRuns], [false, true, []]);
    assert.deepEqual(
      runs.map(({ name }) => existsSync(getRevocationPath(node.dir, name))),
      [true, false],
    );

    await revoke(second);
    await node.until('the revocation is removed', async () => (await read()).revokedRuns.length === 0);
    // Another replica repeats the revocation when no process is left.
    await revoke(second);
    await node.until('the program exits', async () => !(await isAlive(program)));
    assert.deepEqual([await isAlive(second), (await read()).revokedRuns], [false, []]);
  },

  'confirms nothing while the OSDs hang, and loses no revocation to a write that has timed out': async (node) => {
    const { runs, programs, revoke, readDeadlineMs, untilConfirmed } = await startHeartbeat(node);
    await node.signalOsds('SIGSTOP');
    const frozenAtMs = sinceBootMs();
    await delay(1_500);
    const revoked = revoke(runs[0]);
    await delay(HEARTBEAT_TIMEOUT_MS);
    const deadlineMs = readDeadlineMs();
    await node.signalOsds('SIGCONT');
    assert.ok(deadlineMs <= frozenAtMs + CONFIRMATION_MS);
    assert.equal(await revoked, true);
    await untilConfirmed();
    assert.deepEqual(await Promise.all([...runs, ...programs].map(isAlive)), [false, true, true]);
  },
};
