import { setMaxListeners } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { JobSchema } from '@quorate/core/api/jobs';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { DrainNodeOutputSchema, ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { VmSchema, VmTaskSchema } from '@quorate/core/api/vms';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { isJobOver } from '@quorate/core/jobs/phase';
import { parseInvitation } from '@quorate/core/join/invitation';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { joinAsNode, ownMembership } from '../agent/own-membership';
import { agentDirOf, startAgent } from '../agent/run-agent';
import { killQemusBelow, qemusBelow } from '../agent/testing/machines';
import { testPath } from '../etcd/testing/etcd-binary';
import { systemClock } from '../kit/clock';
import { createCloser } from '../kit/closer';
import { silentLogger } from '../kit/logger';
import { connectSocket } from '../qemu/sockets';
import { qemuHere } from '../qemu/testing/installed';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const NODE = { enabled: true, accel: 'tcg' };
const PATIENT = { timeout: 45_000, interval: 30 };
const [ending, closer] = [new AbortController(), createCloser()];
let replica: LocalReplica;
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
  ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { subject: 'web' })).events.find(({ type }) => type === 'vm.moved')?.detail;

/** Types at the one process that there is, and waits for the answer. */
const type = async (keys: string, answer: string): Promise<void> => {
  const { pid } = await show();
  expect(qemusBelow(replica.dataDir)).toEqual([pid]);
  const dir = readlinkSync(`/proc/${pid}/cwd`);
  const log = () => readFileSync(join(dir, 'console.log'), 'utf8');
  const [socket, before] = [await connectSocket(join(dir, 'serial.sock')), log().length];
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
  const having = (dir: string, what: RegExp, name: string) => (existsSync(dir) ? readdirSync(dir) : []).flatMap((one) => (what.test(one) ? [name] : []));
  return [
    ...['r0', 'h1'].flatMap((node) => [
      ...having(join(dirOf(node), 'machines'), /^[0-9a-f-]{36}$/, `kept by ${node}`),
      ...having(join(dirOf(node), 'pools/local'), /^web-|part/, `volume on ${node}`),
    ]),
    ...having(dirOf('shared'), /^web-|part/, 'shared volume'),
  ];
};

describe.skipIf(qemuHere === null)('a machine that is moved', { timeout: 90_000 }, () => {
  beforeAll(async () => {
    replica = await createLocalReplica('127.0.97.1', 'r0');
    const failpoint = (name: string): void => {
      const trap = traps.get(name);
      traps.delete(name);
      trap?.();
    };
    await replica.serve({ node: NODE }, { failpoint });
    for (const name of ['h1', 'shared']) mkdirSync(dirOf(name));
    const { invitation } = CreateJoinTokenOutputSchema.parse(await replica.call('mutation', 'joinTokens.create', { kind: 'node' }));
    const joined = await joinAsNode({ dir: dirOf('h1'), name: 'h1', invitation: parseInvitation(invitation) }, ending.signal);
    setMaxListeners(0, ending.signal);
    const here = { dir: dirOf('h1'), searchPath: testPath(), logger: silentLogger, clock: systemClock, closer, signal: ending.signal };
    (await startAgent(here, { config: ConfigSchema.parse({ node: NODE }).node, membership: ownMembership(here, joined) }))(joined.replicaUrls);
    const states = async () => ListNodesOutputSchema.parse(await replica.call('query', 'nodes.list')).nodes.map(({ state }) => state);
    await vi.waitFor(async () => expect(await states()).toEqual(['ready', 'ready']), PATIENT);
    await replica.call('mutation', 'pools.create', { name: 'shared', path: dirOf('shared'), nodes: ['r0', 'h1'], shared: true });
    await done('create', { image: 'tiny', memoryBytes: 16 * 2 ** 20, node: 'r0', cloudInit: { user: 'ada' } });
    await untilBooted(1);
  }, 100_000);
  afterAll(async () => {
    ending.abort();
    await closer.close();
    killQemusBelow(replica.dataDir);
    await replica.remove();
  });

  it('runs on with its memory and its disk, and nothing stays behind', async () => {
    await type('CWC', 'count 2');
    await expect(run('move', { node: 'r0' })).rejects.toThrow('is on r0 already');
    await done('move');
    expect(await show()).toMatchObject({ node: 'h1', state: 'running' });
    await type('DC', 'disk 1\r\ncount 3');
    expect([traces(), await lastMove()]).toEqual([['kept by h1', 'volume on h1', 'volume on h1'], 'web has moved from r0 to h1, while it ran']);
  });

  it('goes on where it was when the move fails after all was sent, and arrives when that is tried again', async () => {
    const { pid } = await show();
    const trap = (code: 'QEMU_FAILED' | 'NODE_UNREACHABLE') => () => {
      throw new AppError(code, { message: 'a trap' });
    };
    traps.set('move.brought', trap('QEMU_FAILED'));
    expect(await run('move', { pool: 'shared' })).toBe('failed: a trap');
    expect([await show(), traces()]).toMatchObject([{ node: 'h1', state: 'running', pid }, ['kept by h1', 'volume on h1', 'volume on h1']]);
    await type('CW', 'disk 4');
    traps.set('move.mirrored', trap('NODE_UNREACHABLE'));
    await done('move', { pool: 'shared' });
    await type('DC', 'disk 4\r\ncount 5');
    expect([traps.size, traces()]).toEqual([0, ['kept by r0', 'shared volume', 'shared volume']]);
  });

  it('keeps its snapshots and its pause over a shared pool', async () => {
    await done('snapshot', { snapshot: 'five' });
    await type('CW', 'disk 6');
    await done('pause');
    await done('move');
    expect(await show()).toMatchObject({ node: 'h1', state: 'paused' });
    await done('resume');
    await type('DC', 'disk 6\r\ncount 7');
    expect(traces()).toEqual(['kept by h1', 'shared volume', 'shared volume']);
  });

  it('is shut down and started again where a copy would lose its snapshots, and says so', async () => {
    await done('move', { pool: 'local', node: 'r0' });
    expect(await lastMove()).toMatch(/from h1 to r0 into the pool local, with a restart: .*snapshots/);
    await untilBooted(2);
    await type('DC', 'disk 6\r\ncount 1');
    await done('revert', { snapshot: 'five' });
    await type('DC', 'disk 4\r\ncount 6');
    expect(traces()).toEqual(['kept by r0', 'volume on r0', 'volume on r0']);
  });

  it('changes its pool on its node while it is stopped, leaves a node that is drained, and is stopped when no node is left', async () => {
    const drain = async (name: string) => {
      const { tasks } = DrainNodeOutputSchema.parse(await replica.call('mutation', 'nodes.drain', { name }));
      expect(await Promise.all(tasks.map(({ jobId }) => outcome(jobId)))).toEqual(['succeeded']);
    };
    await done('stop', { force: true });
    await done('move', { pool: 'shared' });
    expect([await show(), traces()]).toMatchObject([{ node: 'r0', state: 'stopped' }, ['kept by r0', 'shared volume', 'shared volume']]);
    await drain('r0');
    expect(await show()).toMatchObject({ node: 'h1', state: 'stopped' });
    await done('start');
    await untilBooted(3);
    await type('D', 'disk 4');
    await drain('h1');
    expect(await show()).toMatchObject({ node: 'h1', state: 'stopped' });
  });
});
