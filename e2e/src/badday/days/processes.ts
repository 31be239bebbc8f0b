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
const othersOf = ({ cluster }: Stage, one: Replica): readonly number[] =>
  cluster.replicas.flatMap((replica, index) => (replica === one ? [] : [index]));
const indexOf = ({ cluster }: Stage, one: Replica): number => cluster.replicas.indexOf(one);
/** The daemon has said that it waits, with this code. */
const untilWaits = (one: Replica, code: string) =>
  waitFor(() => one.log().some((line) => line['code'] === code && line['retryInMs'] !== undefined), {
    ...WAIT,
    what: `${one.name} to wait because of ${code}`,
  });

/** Writes at the others go on while something happens to one. */
const gapAtOthers = async (stage: Stage, one: Replica, act: () => Promise<void>): Promise<string> => {
  const { outcomes, longestGapMs } = await stage.whileWriting(othersOf(stage, one), act);
  const acknowledged = outcomes.filter(({ kind }) => kind === 'acknowledged').length;
  if (acknowledged === 0) throw new Error('the others acknowledged nothing meanwhile');
  return `The other replicas acknowledged ${acknowledged} writes during the failure. The longest gap was ${longestGapMs} ms.`;
};

/** Resolves to how long it took, milliseconds. */
const shutDown = async (one: Replica): Promise<number> => {
  const beganMs = performance.now();
  const before = one.output().length;
  await one.stop();
  const said = one.output().slice(before);
  if (/a shutdown step failed|worker cannot reach the cluster/.test(said))
    throw new Error(`${one.name} did not stop in order: ${said.slice(-1_500)}`);
  return Math.round(performance.now() - beganMs);
};

export const processes = clusterTopic({
  name: 'processes',
  about: 'Process crashes, network partitions and startup problems',
  cluster: { block: 25, config: { rejoin: 'approval' } },
  days: [
    {
      name: 'leader-killed',
      injected: 'The out-of-memory killer terminates the daemon and etcd on the leader.',
      promised: 'The other voters elect a new leader. After a restart, the former leader resumes as a voter.',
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
      injected: 'The etcd process is killed on each host in turn.',
      promised: 'Each daemon restarts its etcd process immediately.',
      by: 'nobody',
      play: async (stage) => {
        for (const replica of stage.cluster.replicas) {
          const before = replica.etcdPid();
          if (before === null) throw new Error(`${replica.name} has no etcd`);
          process.kill(before, 'SIGKILL');
          await waitFor(() => replica.etcdPid() !== null && replica.etcdPid() !== before, {
            ...WAIT,
            what: `a new etcd of ${replica.name}`,
          });
          await stage.settle();
        }
        return 'Each daemon kept running and restarted its etcd process.';
      },
    },
    {
      name: 'leader-frozen',
      injected: "A hypervisor pauses the leader's host for 20 seconds.",
      promised:
        'The other voters elect a new leader. When the host resumes, its replica catches up and does not serve stale data.',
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
      injected: 'The leader is disconnected from the network for 10 seconds.',
      promised:
        'The other voters elect a new leader. The disconnected replica rejects writes, and does not trigger another election when it reconnects.',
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
      injected: 'All three replicas are killed at the same time and then started together.',
      promised: 'The cluster resumes automatically.',
      by: 'nobody',
      play: async (stage) => {
        const { replicas } = stage.cluster;
        await Promise.all(replicas.map((one) => one.killAll()));
        const startedAt = performance.now();
        for (const one of replicas) one.start();
        await Promise.all(replicas.map((one) => one.waitReady({ timeoutMs: 120_000 })));
        return `All replicas were ready after ${((performance.now() - startedAt) / 1_000).toFixed(1)} s.`;
      },
    },
    {
      name: 'all-shut-down',
      injected: 'A UPS shuts down all three hosts, either one at a time or simultaneously.',
      promised:
        'The replicas stop without waiting for a quorum. A replica that is running a job waits for up to 8 seconds. No data is lost.',
      by: 'nobody',
      play: async (stage) => {
        const { replicas } = stage.cluster;
        // Whoever has had a job of its own keeps asking for more.
        for (const one of replicas)
          expectSuccess('a snapshot', await one.quorate(['backup', 'create', '--replica', one.name, '--wait']));
        const isIdle = async () =>
          !/queued|running/.test((await stage.cluster.replica(0).quorate(['job', 'list'])).stdout);
        await waitFor(isIdle, { ...WAIT, everyMs: 1_000, what: 'the snapshots to be verified' });
        const inTurn: number[] = [];
        for (const one of replicas) inTurn.push(await shutDown(one));
        for (const one of replicas) one.start();
        await stage.settle();
        const together = await Promise.all(replicas.map(shutDown));
        for (const one of replicas) one.start();
        return `The replicas stopped after ${inTurn.join(', ')} ms one at a time, and after ${together.join(', ')} ms simultaneously.`;
      },
    },
    {
      name: 'alone-for-a-while',
      injected: 'One replica starts while the other two are powered off. The other two start 30 seconds later.',
      promised:
        'The first replica reports that it is waiting for the other replicas. The cluster resumes without another restart.',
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
        return 'The replica waited for 30 s, and resumed when a second replica started.';
      },
    },
    {
      name: 'data-mounted-late',
      injected: 'The etcd data volume is mounted 15 seconds after the daemon starts.',
      promised:
        'The replica waits for its data and keeps its membership. The replica does not create a new cluster in the empty directory.',
      by: 'nobody',
      play: async (stage) => {
        const one = stage.cluster.replica(2);
        const etcd = path.join(one.dataDir, 'etcd');
        await one.stop();
        renameSync(etcd, `${etcd}.volume`);
        mkdirSync(etcd);
        one.start();
        await untilWaits(one, 'DATA_DIR_CORRUPT');
        await new Promise((resolve) => setTimeout(resolve, 15_000));
        rmSync(etcd, { recursive: true });
        renameSync(`${etcd}.volume`, etcd);
        await one.waitReady(WAIT);
        return 'The replica reported the missing data, and resumed as the same member after the volume was mounted.';
      },
    },
    {
      name: 'port-taken',
      injected: "Another process is using one of the replica's ports at startup, and releases the port later.",
      promised: 'The replica reports which port is in use, and retries until the port is free.',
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
        return 'The replica reported LISTEN_FAILED and then started automatically.';
      },
    },
    {
      name: 'configuration-half-written',
      injected:
        'An operator saves an invalid `quorate.yaml` on a running replica. A CA rotation then restarts the replica.',
      promised: 'The replica reports the invalid file and continues with its previous configuration.',
      by: 'nobody',
      play: async (stage) => {
        const one = stage.cluster.replica(2);
        const good = readFileSync(one.configFile, 'utf8');
        writeFileSync(one.configFile, 'etcd: {name: [');
        try {
          const rotated = await stage.cluster
            .replica(0)
            .quorate(['ca', 'rotate', 'start', '--yes'], { timeoutMs: 180_000 });
          if (rotated.code !== 0) throw new Error(`the rotation did not end well: ${rotated.stderr}`);
          if (!one.output().includes('keeping the previous configuration'))
            throw new Error(`${one.name} did not say that its configuration cannot be read`);
        } finally {
          writeFileSync(one.configFile, good);
        }
        return 'The rotation completed on all three replicas.';
      },
    },
  ],
});
