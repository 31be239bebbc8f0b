/** Three replicas lead, rest and restart as they are told, and a leader that is slow but alive goes by itself. Nothing that is written meanwhile fails. */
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

const using = (name: string, block: number) => {
  const present = useCluster(name, {
    count: 3,
    founders: 3,
    block,
    story: true,
    config: { workers: { commands: '/bin/true' } },
  });
  const memberOf = async ({ name: wanted }: Replica, via = present().replica(0)) => {
    const found = (await present().members(via)).members.find((member) => member.name === wanted);
    if (found === undefined) throw new Error(`${wanted} is no member`);
    return found;
  };
  const begin = async () => {
    await present().found();
    const names = present().replicas.map((replica) => replica.name);
    for (const via of present().replicas) await present().waitVoters(via, names);
  };
  const told = async (type: string) =>
    (await present().events(present().replica(0))).filter((event) => event.type === type);
  return { present, memberOf, begin, told };
};

describe('replicas with duties', () => {
  const { present, memberOf, begin, told } = using('duties', 120);
  const member = async (...args: string[]) =>
    expectSuccess(
      args.join(' '),
      await present()
        .replica(0)
        .quorate(['cluster', 'member', ...args]),
    ).stdout;
  const untilLeads = (one: Replica) =>
    waitFor(async () => (await present().leader(present().replicas)) === one, { ...WAIT, what: `${one.name} to lead` });

  it('a witness that is elected hands on, and never tells a balancer that it leads', async () => {
    await begin();
    const { replicas, replica, leader } = present();
    const witness = replica(2);
    expect(await member('set', witness.name, '--leadership', 'never')).toContain('is a witness');
    expect(
      (await replica(0).quorate(['cluster', 'member', 'set', replica(1).name, '--leadership', 'never'])).stderr,
    ).toContain('at most 1 can be a witness');
    await waitFor(async () => (await memberOf(witness, witness)).leadership === 'never', {
      ...WAIT,
      what: 'the witness to know it',
    });
    const { id } = await memberOf(witness);
    const answers = new Set<number>();
    const over = new AbortController();
    const asking = (async () => {
      for (; !over.signal.aborted; await sleep(10))
        answers.add((await witness.call({ path: '/api/leader-check' })).status);
    })();
    const handedOn = async () =>
      (await told('leader.transferred')).filter(({ detail }) => detail.includes('is a witness')).length;
    for (let round = 0; round < 3; round += 1) {
      const from = await leader(replicas);
      const before = await handedOn();
      // As an election would: behind the back of the daemons.
      await runCommand(['etcdctl', ...etcdctlFlags(from), 'move-leader', id], { env: childEnv() });
      await waitFor(async () => (await handedOn()) > before, { ...WAIT, what: 'the witness to hand on' });
    }
    over.abort();
    await asking;
    expect([...answers]).toEqual([404]);
    await member('set', witness.name, '--leadership', 'any');
  });

  it('the preferred one leads, but not under maintenance, when it takes no job and is not missed', async () => {
    const { replica, replicas, status, leader } = present();
    const via = replica(0);
    const one = replica(2);
    await member('set', one.name, '--leadership', 'preferred');
    await untilLeads(one);
    const writes = startClientWrites(present());
    await member('drain', one.name, '--for', '1h', '--reason', 'new disk');
    await waitFor(async () => (await leader(replicas)) !== one, { ...WAIT, what: 'another one to lead' });
    const enqueue = async ({ name }: Replica) =>
      EnqueuedSchema.parse(
        await via.tell('jobs.enqueue', { kind: 'command.run', replica: name, payload: { command: '/bin/true' } }),
      ).job.id;
    const phaseOf = async (id: string) => JobSchema.parse(await via.ask('jobs.show', { id })).phase;
    const bound = await enqueue(one);
    const other = await enqueue(via);
    await waitFor(async () => (await phaseOf(other)) === 'succeeded', {
      ...WAIT,
      what: 'a later job of another replica to run',
    });

    await one.stop();
    await waitFor(async () => (await memberOf(one)).phase === 'unreachable', { ...WAIT, what: 'it to be missed' });
    const { healthChecks } = await status(via);
    expect(healthChecks.filter(({ severity }) => severity !== 'info')).toEqual([]);
    expect(healthChecks).toContainEqual(
      expect.objectContaining({ code: 'MEMBER_IN_MAINTENANCE', evidence: expect.stringContaining('new disk') }),
    );
    one.start();
    await one.waitReady();
    expect((await writes.stop()).failed).toEqual([]);
    await member('drain', one.name, '--for', '3s');
    expect(await phaseOf(bound)).toBe('queued');

    await waitFor(async () => (await phaseOf(bound)) === 'succeeded', {
      ...WAIT,
      what: 'its job to run once the time is over',
    });
    await untilLeads(one);
    expect(await told('member.maintenance-ended')).toMatchObject([
      { subject: one.name, detail: 'The maintenance period expired' },
    ]);
    await member('set', one.name, '--leadership', 'any');
  });

  it('of two that are to restart at once no more than one does, and it comes back', async () => {
    const { replica, replicas, waitVoters } = present();
    const writes = startClientWrites(present());
    const ids = await Promise.all([replica(1), replica(2)].map(async (one) => (await memberOf(one)).id));
    const asked = await Promise.allSettled(ids.map((id) => replica(0).tell('cluster.restartMember', { id })));
    const refusals = asked.flatMap((one) => (one.status === 'rejected' ? [String(one.reason)] : []));
    // By its last look the other one may have gone.
    expect(refusals).toContainEqual(
      expect.stringMatching(/not safe to restart.*(is starting or stopping|is unreachable)/),
    );
    expectSuccess('failover-safe', await replica(0).quorate(['cluster', 'reboot-safe', '--wait', '30s']));
    const etcdPid = replica(1).etcdPid();
    expect(await member('restart', replica(1).name, '--yes')).toContain('has restarted and is ready');
    expect(replica(1).etcdPid()).not.toBe(etcdPid);
    await waitVoters(
      replica(0),
      replicas.map(({ name }) => name),
    );
    expect((await writes.stop()).failed).toEqual([]);
  });

  it('nobody may go from the very moment that another one is dead', async () => {
    const { replica } = present();
    expectSuccess('failover-safe', await replica(0).quorate(['cluster', 'failover-safe', '--wait', '5s']));
    await replica(2).killAll();
    const [reboot, restart] = await Promise.all([
      replica(0).quorate(['cluster', 'reboot-safe', replica(1).name]),
      replica(0).quorate(['cluster', 'member', 'restart', replica(1).name, '--yes']),
    ]);
    expect([reboot.code, restart.code]).toEqual([75, 75]);
    expectSuccess(
      'the dead one may',
      await replica(0).quorate(['cluster', 'reboot-safe', replica(2).name, '--wait', '20s']),
    );
    expect((await replica(0).quorate(['cluster', 'reboot-safe', replica(1).name])).stderr).toContain(
      'quorate-2 is unreachable',
    );
  });
});

/** Each makes the process slow until the signal aborts. */
const slowness = {
  processor: async (pid: number, signal: AbortSignal) => {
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

describe.each(Object.entries(slowness))('a leader whose %s is slow', (what, slowDown) => {
  const { present, begin, told } = using('slow-leader', 121);

  it.skipIf(what === 'disk' && !canSlowDisk)('hands over, and says why', async () => {
    await begin();
    const { replicas, leader } = present();
    const slow = await leader(replicas);
    const writes = startClientWrites(present());
    const over = new AbortController();
    const beganMs = Date.now();
    const slowing = slowDown(slow.etcdPid() ?? Number.NaN, over.signal);
    try {
      const hasGone = () => slow.log().find((line) => line.msg === 'leadership transferred');
      const line = await waitFor(hasGone, { ...WAIT, what: 'it to hand over' });
      process.stderr.write(`handed over after ${Date.now() - beganMs} ms: ${line['reason']}\n`);
    } finally {
      over.abort();
      await slowing;
    }
    expect((await writes.stop()).failed).toEqual([]);
    await expect
      .poll(() => told('leader.transferred'))
      .toMatchObject([{ detail: expect.stringContaining(`${slow.name} is slow: `) }]);
    expect(await leader(replicas)).not.toBe(slow);
  });
});
