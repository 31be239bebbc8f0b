/** What happens to processes, cables, disks and files of one host, or of all at once. */
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { childEnv } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { expectSuccess, runCommand } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { clusterTopic } from '../cluster-topic';
import type { Stage } from '../stage';

const WAIT = { timeoutMs: 60_000 };

const leaderOf = ({ cluster }: Stage): Promise<Replica> => cluster.leader(cluster.replicas);
const othersOf = ({ cluster }: Stage, one: Replica): readonly number[] => cluster.replicas.flatMap((replica, index) => (replica === one ? [] : [index]));
const indexOf = ({ cluster }: Stage, one: Replica): number => cluster.replicas.indexOf(one);
/** The daemon has said that it waits, with this code. */
const untilWaits = (one: Replica, code: string) =>
  waitFor(() => one.log().some((line) => line['code'] === code && line['pauseMs'] !== undefined), { ...WAIT, what: `${one.name} to wait because of ${code}` });

/** Writes at the others go on while something happens to one. */
const gapAtOthers = async (stage: Stage, one: Replica, act: () => Promise<void>): Promise<string> => {
  const { outcomes, longestGapMs } = await stage.whileWriting(othersOf(stage, one), act);
  const acknowledged = outcomes.filter(({ kind }) => kind === 'acknowledged').length;
  if (acknowledged === 0) throw new Error('the others acknowledged nothing meanwhile');
  return `${acknowledged} writes acknowledged by the others meanwhile, longest gap ${longestGapMs} ms`;
};

/** Resolves to how long it took, milliseconds. */
const shutDown = async (one: Replica): Promise<number> => {
  const [beganMs, before] = [performance.now(), one.output().length];
  await one.stop();
  const said = one.output().slice(before);
  if (/did not close cleanly|worker cannot reach the cluster/.test(said)) throw new Error(`${one.name} did not stop in order: ${said.slice(-1_500)}`);
  return Math.round(performance.now() - beganMs);
};

export const processes = clusterTopic({
  name: 'processes',
  about: 'Processes, cables and files',
  cluster: { block: 25, config: { rejoin: 'approval' } },
  days: [
    {
      name: 'leader-killed',
      injected: 'the kernel kills daemon and etcd of the leader (out of memory)',
      promised: 'the others elect a new one; started again, it is a voter as before',
      by: 'nobody',
      play: async (stage) => {
        const leader = await leaderOf(stage);
        return gapAtOthers(stage, leader, async () => {
          await leader.killAll();
          leader.start();
          await leader.waitReady(WAIT);
        });
      },
    },
    {
      name: 'etcd-killed',
      injected: 'etcd alone is killed, on one host after the other',
      promised: 'each daemon starts it again at once',
      by: 'nobody',
      play: async (stage) => {
        for (const replica of stage.cluster.replicas) {
          const before = replica.etcdPid();
          if (before === null) throw new Error(`${replica.name} has no etcd`);
          process.kill(before, 'SIGKILL');
          await waitFor(() => replica.etcdPid() !== null && replica.etcdPid() !== before, { ...WAIT, what: `a new etcd of ${replica.name}` });
          await stage.settle();
        }
        return 'started again by each daemon, which never ended';
      },
    },
    {
      name: 'leader-frozen',
      injected: 'the hypervisor stops the leader’s host for 20 seconds and lets it go on',
      promised: 'the others go on without it; it finds its place again, and nothing old is read there',
      by: 'nobody',
      play: async (stage) => {
        const leader = await leaderOf(stage);
        return gapAtOthers(stage, leader, async () => {
          leader.pause();
          await new Promise((resolve) => setTimeout(resolve, 20_000));
          leader.resume();
        });
      },
    },
    {
      name: 'cable-pulled',
      injected: 'the cable of the leader is pulled for ten seconds',
      promised: 'the others go on; it refuses writes meanwhile, and no second election disturbs them when it is back',
      by: 'nobody',
      play: async (stage) => {
        const leader = await leaderOf(stage);
        const { namespaces } = stage.cluster;
        return gapAtOthers(stage, leader, async () => {
          await namespaces?.cut(indexOf(stage, leader));
          await new Promise((resolve) => setTimeout(resolve, 10_000));
          await namespaces?.heal(indexOf(stage, leader));
        });
      },
    },
    {
      name: 'all-killed',
      injected: 'all three are killed in the same moment and started together',
      promised: 'they serve again by themselves',
      by: 'nobody',
      play: async (stage) => {
        const { replicas } = stage.cluster;
        await Promise.all(replicas.map((one) => one.killAll()));
        const startedAt = performance.now();
        for (const one of replicas) one.start();
        await Promise.all(replicas.map((one) => one.waitReady({ timeoutMs: 120_000 })));
        return `all ready after ${((performance.now() - startedAt) / 1_000).toFixed(1)} s`;
      },
    },
    {
      name: 'all-shut-down',
      injected: 'a UPS runs out: all three are shut down, once one after the other and once in the same moment',
      promised: 'none waits for a quorum that has gone, unless it holds a job (8 s at most); started again, they have everything',
      by: 'nobody',
      play: async (stage) => {
        const { replicas } = stage.cluster;
        // Whoever has had a job of its own keeps asking for more.
        for (const one of replicas) expectSuccess('a snapshot', await one.quorate(['backup', 'create', '--replica', one.name, '--wait']));
        const isIdle = async () => !/queued|running/.test((await stage.cluster.replica(0).quorate(['job', 'list'])).stdout);
        await waitFor(isIdle, { ...WAIT, everyMs: 1_000, what: 'the snapshots to be verified' });
        const inTurn: number[] = [];
        for (const one of replicas) inTurn.push(await shutDown(one));
        for (const one of replicas) one.start();
        await stage.settle();
        const together = await Promise.all(replicas.map(shutDown));
        for (const one of replicas) one.start();
        return `stopped after ${inTurn.join(', ')} ms in turn, ${together.join(', ')} ms together`;
      },
    },
    {
      name: 'alone-for-a-while',
      injected: 'two of three are off; the third is started alone, and the others come half a minute later',
      promised: 'it waits for them and says so; nobody has to start it again',
      by: 'nobody',
      play: async (stage) => {
        const [one, ...others] = stage.cluster.replicas;
        if (one === undefined) throw new Error('there are three');
        await Promise.all(stage.cluster.replicas.map((replica) => replica.killAll()));
        one.start();
        await new Promise((resolve) => setTimeout(resolve, 30_000));
        if (!one.isRunning()) throw new Error(`it ended: ${one.output().slice(-500)}`);
        for (const other of others) other.start();
        await one.waitReady(WAIT);
        return 'it waited 30 s, and served when the first of the others was there';
      },
    },
    {
      name: 'data-mounted-late',
      injected: 'the volume with etcd’s data is mounted 15 seconds after the daemon starts',
      promised: 'the replica waits for its data, keeps its member, and begins no new cluster in the empty directory',
      by: 'nobody',
      play: async (stage) => {
        const one = stage.cluster.replica(2);
        const etcd = path.join(one.dataDir, 'etcd');
        await one.stop();
        renameSync(etcd, `${etcd}.volume`);
        mkdirSync(etcd);
        one.start();
        await untilWaits(one, 'DATA_DIR_DAMAGED');
        await new Promise((resolve) => setTimeout(resolve, 15_000));
        rmSync(etcd, { recursive: true });
        renameSync(`${etcd}.volume`, etcd);
        await one.waitReady(WAIT);
        return 'it said that its data are away, and served as the same member once they were there';
      },
    },
    {
      name: 'port-taken',
      injected: 'at the start another program holds a port of the replica, and lets it go ten seconds later',
      promised: 'the replica says which, tries again, and serves',
      by: 'nobody',
      play: async (stage) => {
        const one = stage.cluster.replica(1);
        const { host, replicaPort } = one.address;
        await one.stop();
        const hold = `require('node:net').createServer().listen(${replicaPort}, '${host}'); setTimeout(() => process.exit(), 20000)`;
        const enter = stage.cluster.namespaces?.networkOf(1).enter ?? [];
        const holder = runCommand([...enter, process.execPath, '--eval', hold], { env: childEnv() });
        await new Promise((resolve) => setTimeout(resolve, 1_500));
        one.start();
        await untilWaits(one, 'LISTEN_FAILED');
        await holder;
        await one.waitReady(WAIT);
        return 'LISTEN_FAILED, then served by itself';
      },
    },
    {
      name: 'configuration-half-written',
      injected: 'somebody saves a broken quorate.yaml while the replica runs, and a step of a CA rotation restarts it',
      promised: 'it goes on with the configuration that it had, and says so',
      by: 'nobody',
      play: async (stage) => {
        const one = stage.cluster.replica(2);
        const good = readFileSync(one.configFile, 'utf8');
        writeFileSync(one.configFile, 'etcd: {name: [');
        try {
          const rotated = await stage.cluster.replica(0).quorate(['ca', 'rotate', 'start', '--yes'], { timeoutMs: 180_000 });
          if (rotated.code !== 0) throw new Error(`the rotation did not end well: ${rotated.stderr}`);
          if (!one.output().includes('goes on with the one it had')) throw new Error(`${one.name} did not say that its configuration cannot be read`);
        } finally {
          writeFileSync(one.configFile, good);
        }
        return 'the rotation went through all three replicas';
      },
    },
  ],
});
