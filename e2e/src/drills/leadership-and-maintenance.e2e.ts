/**
 * Tests leadership preferences, maintenance mode and safe restarts on three real replicas, and that a slow leader
 * transfers leadership automatically. No write may fail meanwhile.
 */
import { spawn, spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { EnqueuedSchema, JobSchema } from '@quorate/core/api/jobs';
import { describe, expect, it } from 'vitest';
import { etcdctlFlags } from '../harness/etcdctl';
import { childEnv } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { startClientWrites } from '../traffic/client-writes';

const WAIT = { timeoutMs: 30_000 };
const canSlowDisk = process.getuid?.() === 0 && spawnSync('strace', ['-V']).status === 0;

const useThreeReplicas = (name: string, block: number) => {
  const getCluster = useCluster(name, {
    count: 3,
    founders: 3,
    block,
    story: true,
    config: { workers: { commands: '/bin/true' } },
  });
  const getMember = async ({ name: memberName }: Replica, via = getCluster().replica(0)) => {
    const match = (await getCluster().members(via)).members.find((member) => member.name === memberName);
    if (match === undefined) throw new Error(`${memberName} is not a member`);
    return match;
  };
  const bootstrap = async () => {
    await getCluster().bootstrap();
    const names = getCluster().replicas.map((replica) => replica.name);
    for (const via of getCluster().replicas) await getCluster().waitVoters(via, names);
  };
  const eventsOfType = async (type: string) =>
    (await getCluster().events(getCluster().replica(0))).filter((event) => event.type === type);
  return { getCluster, getMember, bootstrap, eventsOfType };
};

describe('leadership preferences and maintenance', () => {
  const { getCluster, getMember, bootstrap, eventsOfType } = useThreeReplicas('leadership', 120);
  const member = async (...args: string[]) =>
    expectSuccess(
      args.join(' '),
      await getCluster()
        .replica(0)
        .quorate(['cluster', 'member', ...args]),
    ).stdout;
  const waitUntilLeader = (target: Replica) =>
    waitFor(async () => (await getCluster().leader(getCluster().replicas)) === target, {
      ...WAIT,
      description: `${target.name} to become the leader`,
    });

  it('an elected witness transfers leadership and never passes the leader check', async () => {
    await bootstrap();
    const { replicas, replica, leader } = getCluster();
    const witness = replica(2);
    expect(await member('set', witness.name, '--leadership', 'never')).toContain('is a witness');
    expect(
      (await replica(0).quorate(['cluster', 'member', 'set', replica(1).name, '--leadership', 'never'])).stderr,
    ).toContain('at most 1 can be a witness');
    await waitFor(async () => (await getMember(witness, witness)).leadership === 'never', {
      ...WAIT,
      description: 'the witness to apply its leadership setting',
    });
    const { id } = await getMember(witness);
    const statusCodes = new Set<number>();
    const stopping = new AbortController();
    const polling = (async () => {
      for (; !stopping.signal.aborted; await sleep(10))
        statusCodes.add((await witness.call({ path: '/api/leader-check' })).status);
    })();
    const countTransfers = async () =>
      (await eventsOfType('leader.transferred')).filter(({ detail }) => detail.includes('is a witness')).length;
    for (let round = 0; round < 3; round += 1) {
      const from = await leader(replicas);
      const before = await countTransfers();
      // Move the leadership directly in etcd, as an election would, without involving the daemons.
      await runCommand(['etcdctl', ...etcdctlFlags(from), 'move-leader', id], { env: childEnv() });
      await waitFor(async () => (await countTransfers()) > before, {
        ...WAIT,
        description: 'the witness to transfer leadership',
      });
    }
    stopping.abort();
    await polling;
    expect([...statusCodes]).toEqual([404]);
    await member('set', witness.name, '--leadership', 'any');
  });

  it('the preferred replica leads except in maintenance mode, in which it runs no jobs and raises no warning', async () => {
    const { replica, replicas, status, leader } = getCluster();
    const via = replica(0);
    const target = replica(2);
    await member('set', target.name, '--leadership', 'preferred');
    await waitUntilLeader(target);
    const writes = startClientWrites(getCluster());
    await member('drain', target.name, '--for', '1h', '--reason', 'new disk');
    await waitFor(async () => (await leader(replicas)) !== target, {
      ...WAIT,
      description: 'another replica to become the leader',
    });
    const enqueue = async ({ name }: Replica) =>
      EnqueuedSchema.parse(
        await via.mutate('jobs.enqueue', { kind: 'command.run', replica: name, payload: { command: '/bin/true' } }),
      ).job.id;
    const getJobPhase = async (id: string) => JobSchema.parse(await via.query('jobs.show', { id })).phase;
    const pinnedJobId = await enqueue(target);
    const otherReplicaJobId = await enqueue(via);
    await waitFor(async () => (await getJobPhase(otherReplicaJobId)) === 'succeeded', {
      ...WAIT,
      description: 'a later job of another replica to run',
    });

    await target.stop();
    await waitFor(async () => (await getMember(target)).phase === 'unreachable', {
      ...WAIT,
      description: 'the stopped replica to be unreachable',
    });
    const { healthChecks } = await status(via);
    expect(healthChecks.filter(({ severity }) => severity !== 'info')).toEqual([]);
    expect(healthChecks).toContainEqual(
      expect.objectContaining({ code: 'MEMBER_IN_MAINTENANCE', evidence: expect.stringContaining('new disk') }),
    );
    target.start();
    await target.waitReady();
    expect((await writes.stop()).failed).toEqual([]);
    await member('drain', target.name, '--for', '3s');
    expect(await getJobPhase(pinnedJobId)).toBe('queued');

    await waitFor(async () => (await getJobPhase(pinnedJobId)) === 'succeeded', {
      ...WAIT,
      description: "the replica's job to run after the drain expires",
    });
    await waitUntilLeader(target);
    expect(await eventsOfType('member.maintenance-ended')).toMatchObject([
      { subject: target.name, detail: 'The maintenance period expired' },
    ]);
    await member('set', target.name, '--leadership', 'any');
  });

  it('restarts at most one of two replicas that are asked to restart concurrently', async () => {
    const { replica, replicas, waitVoters } = getCluster();
    const writes = startClientWrites(getCluster());
    const ids = await Promise.all([replica(1), replica(2)].map(async (target) => (await getMember(target)).id));
    const results = await Promise.allSettled(ids.map((id) => replica(0).mutate('cluster.restartMember', { id })));
    const errors = results.flatMap((target) => (target.status === 'rejected' ? [String(target.reason)] : []));
    // Depending on the latest status check, the other replica is either restarting or already unreachable.
    expect(errors).toContainEqual(
      expect.stringMatching(/not safe to restart.*(is starting or stopping|is unreachable)/),
    );
    expectSuccess(
      'quorate cluster check --reboot',
      await replica(0).quorate(['cluster', 'check', '--reboot', '--wait', '30s']),
    );
    const etcdPid = replica(1).etcdPid();
    expect(await member('restart', replica(1).name, '--yes')).toContain('has restarted and is ready');
    expect(replica(1).etcdPid()).not.toBe(etcdPid);
    await waitVoters(
      replica(0),
      replicas.map(({ name }) => name),
    );
    expect((await writes.stop()).failed).toEqual([]);
  });

  it('rejects restarting a replica as soon as another replica is dead', async () => {
    const { replica } = getCluster();
    expectSuccess(
      'quorate cluster check --reboot',
      await replica(0).quorate(['cluster', 'check', '--failover', '--wait', '5s']),
    );
    await replica(2).killAll();
    const [reboot, restart] = await Promise.all([
      replica(0).quorate(['cluster', 'check', '--reboot', replica(1).name]),
      replica(0).quorate(['cluster', 'member', 'restart', replica(1).name, '--yes']),
    ]);
    expect([reboot.code, restart.code]).toEqual([75, 75]);
    expectSuccess(
      'quorate cluster check --reboot for the dead replica',
      await replica(0).quorate(['cluster', 'check', '--reboot', replica(2).name, '--wait', '20s']),
    );
    expect((await replica(0).quorate(['cluster', 'check', '--reboot', replica(1).name])).stderr).toContain(
      'quorate-2 is unreachable',
    );
  });
});

/** Each function slows down the process until the signal aborts. */
const slowdowns = {
  cpu: async (pid: number, signal: AbortSignal) => {
    while (!signal.aborted) {
      process.kill(pid, 'SIGSTOP');
      await sleep(300);
      process.kill(pid, 'SIGCONT');
      await sleep(15);
    }
  },
  disk: async (pid: number, signal: AbortSignal) => {
    const args = [
      '-f',
      '-qq',
      '-o',
      '/dev/null',
      '-p',
      String(pid),
      '-e',
      'trace=fdatasync',
      '-e',
      'inject=fdatasync:delay_enter=400000',
    ];
    await new Promise((resolve) =>
      spawn('strace', args, { signal, stdio: 'ignore' })
        .on('error', () => undefined)
        .on('close', resolve),
    );
  },
};

describe.each(Object.entries(slowdowns))('a leader whose %s is slow', (resource, slowDown) => {
  const { getCluster, bootstrap, eventsOfType } = useThreeReplicas('slow-leader', 121);

  it.skipIf(resource === 'disk' && !canSlowDisk)('transfers leadership and reports the reason', async () => {
    await bootstrap();
    const { replicas, leader } = getCluster();
    const slow = await leader(replicas);
    const writes = startClientWrites(getCluster());
    const stopping = new AbortController();
    const startedAtMs = Date.now();
    const slowing = slowDown(slow.etcdPid() ?? Number.NaN, stopping.signal);
    try {
      const findTransferLog = () => slow.log().find((line) => line.msg === 'leadership transferred');
      const line = await waitFor(findTransferLog, { ...WAIT, description: 'the slow leader to transfer leadership' });
      process.stderr.write(`handed over after ${Date.now() - startedAtMs} ms: ${line['reason']}\n`);
    } finally {
      stopping.abort();
      await slowing;
    }
    expect((await writes.stop()).failed).toEqual([]);
    await expect
      .poll(() => eventsOfType('leader.transferred'))
      .toMatchObject([{ detail: expect.stringContaining(`${slow.name} is slow: `) }]);
    expect(await leader(replicas)).not.toBe(slow);
  });
});
