/**
 * Failure scenarios for process crashes, network partitions, shutdowns and startup problems, on one host or on all
 * hosts.
 */
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { childEnv } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { expectSuccess, runCommand } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const WAIT = { timeoutMs: 60_000 };

const findLeader = ({ cluster }: ScenarioContext): Promise<Replica> => cluster.leader(cluster.replicas);
const otherReplicaIndexes = ({ cluster }: ScenarioContext, target: Replica): readonly number[] =>
  cluster.replicas.flatMap((replica, index) => (replica === target ? [] : [index]));
const replicaIndex = ({ cluster }: ScenarioContext, target: Replica): number => cluster.replicas.indexOf(target);
/** Waits until the daemon logs that it will retry after an error with this code. */
const waitForRetryLog = (target: Replica, code: string) =>
  waitFor(() => target.log().some((line) => line['code'] === code && line['retryInMs'] !== undefined), {
    ...WAIT,
    description: `${target.name} to wait because of ${code}`,
  });

/**
 * Writes through the other replicas while `action` disrupts one replica, and describes the longest gap between writes.
 */
const measureWriteGap = async (
  context: ScenarioContext,
  target: Replica,
  action: () => Promise<void>,
): Promise<string> => {
  const { outcomes, longestGapMs } = await context.whileWriting(otherReplicaIndexes(context, target), action);
  const acknowledged = outcomes.filter(({ kind }) => kind === 'acknowledged').length;
  if (acknowledged === 0) throw new Error('the other replicas acknowledged no writes during the failure');
  return `The other replicas acknowledged ${acknowledged} writes during the failure. The longest gap was ${longestGapMs} ms.`;
};

/** Stops a replica, verifies that the shutdown was clean, and returns its duration in milliseconds. */
const shutDown = async (target: Replica): Promise<number> => {
  const startedAtMs = performance.now();
  const before = target.output().length;
  await target.stop();
  const shutdownLog = target.output().slice(before);
  if (/a shutdown step failed|worker cannot reach the cluster/.test(shutdownLog))
    throw new Error(`${target.name} did not shut down cleanly: ${shutdownLog.slice(-1_500)}`);
  return Math.round(performance.now() - startedAtMs);
};

export const processes = defineClusterTopic({
  name: 'processes',
  title: 'Process crashes, network partitions and startup problems',
  cluster: { block: 25, config: { rejoin: 'approval' } },
  scenarios: [
    {
      name: 'leader-killed',
      fault: 'The out-of-memory killer terminates the daemon and etcd on the leader.',
      expected: 'The other voters elect a new leader. After a restart, the former leader resumes as a voter.',
      manualAction: null,
      execute: async (context) => {
        const leader = await findLeader(context);
        return measureWriteGap(context, leader, async () => {
          await leader.killAll();
          leader.start();
          await leader.waitReady(WAIT);
        });
      },
    },
    {
      name: 'etcd-killed',
      fault: 'The etcd process is killed on each host in turn.',
      expected: 'Each daemon restarts its etcd process immediately.',
      manualAction: null,
      execute: async (context) => {
        for (const replica of context.cluster.replicas) {
          const before = replica.etcdPid();
          if (before === null) throw new Error(`${replica.name} has no etcd`);
          process.kill(before, 'SIGKILL');
          await waitFor(() => replica.etcdPid() !== null && replica.etcdPid() !== before, {
            ...WAIT,
            description: `${replica.name} to start a new etcd process`,
          });
          await context.settle();
        }
        return 'Each daemon kept running and restarted its etcd process.';
      },
    },
    {
      name: 'leader-frozen',
      fault: "A hypervisor pauses the leader's host for 20 seconds.",
      expected:
        'The other voters elect a new leader. When the host resumes, its replica catches up and does not serve stale data.',
      manualAction: null,
      execute: async (context) => {
        const leader = await findLeader(context);
        return measureWriteGap(context, leader, async () => {
          leader.pause();
          await new Promise((resolve) => setTimeout(resolve, 20_000));
          leader.resume();
        });
      },
    },
    {
      name: 'cable-pulled',
      fault: 'The leader is disconnected from the network for 10 seconds.',
      expected:
        'The other voters elect a new leader. The disconnected replica rejects writes, and does not trigger another election when it reconnects.',
      manualAction: null,
      execute: async (context) => {
        const leader = await findLeader(context);
        const { namespaces } = context.cluster;
        return measureWriteGap(context, leader, async () => {
          await namespaces?.partition(replicaIndex(context, leader));
          await new Promise((resolve) => setTimeout(resolve, 10_000));
          await namespaces?.heal(replicaIndex(context, leader));
        });
      },
    },
    {
      name: 'all-killed',
      fault: 'All three replicas are killed at the same time and then started together.',
      expected: 'The cluster resumes automatically.',
      manualAction: null,
      execute: async (context) => {
        const { replicas } = context.cluster;
        await Promise.all(replicas.map((target) => target.killAll()));
        const startedAt = performance.now();
        for (const target of replicas) target.start();
        await Promise.all(replicas.map((target) => target.waitReady({ timeoutMs: 120_000 })));
        return `All replicas were ready after ${((performance.now() - startedAt) / 1_000).toFixed(1)} s.`;
      },
    },
    {
      name: 'all-shut-down',
      fault: 'A UPS shuts down all three hosts, either one at a time or simultaneously.',
      expected:
        'The replicas stop without waiting for a quorum. A replica that is running a job waits for up to 8 seconds. No data is lost.',
      manualAction: null,
      execute: async (context) => {
        const { replicas } = context.cluster;
        // Run a job on each replica first, because a replica that has run a job keeps polling for more.
        for (const target of replicas)
          expectSuccess(
            'quorate cluster backup create',
            await target.quorate(['cluster', 'backup', 'create', '--replica', target.name, '--wait']),
          );
        const isIdle = async () =>
          !/queued|running/.test((await context.cluster.replica(0).quorate(['job', 'list'])).stdout);
        await waitFor(isIdle, { ...WAIT, everyMs: 1_000, description: 'the snapshots to be verified' });
        const sequentialMs: number[] = [];
        for (const target of replicas) sequentialMs.push(await shutDown(target));
        for (const target of replicas) target.start();
        await context.settle();
        const simultaneousMs = await Promise.all(replicas.map(shutDown));
        for (const target of replicas) target.start();
        return `The replicas stopped after ${sequentialMs.join(', ')} ms one at a time, and after ${simultaneousMs.join(', ')} ms simultaneously.`;
      },
    },
    {
      name: 'alone-for-a-while',
      fault: 'One replica starts while the other two are powered off. The other two start 30 seconds later.',
      expected:
        'The first replica reports that it is waiting for the other replicas. The cluster resumes without another restart.',
      manualAction: null,
      execute: async (context) => {
        const [target, ...others] = context.cluster.replicas;
        if (target === undefined) throw new Error('the cluster has no replicas');
        await Promise.all(context.cluster.replicas.map((replica) => replica.killAll()));
        target.start();
        await new Promise((resolve) => setTimeout(resolve, 30_000));
        if (!target.isRunning()) throw new Error(`the replica exited: ${target.output().slice(-500)}`);
        for (const other of others) other.start();
        await target.waitReady(WAIT);
        return 'The replica waited for 30 s, and resumed when a second replica started.';
      },
    },
    {
      name: 'data-mounted-late',
      fault: 'The etcd data volume is mounted 15 seconds after the daemon starts.',
      expected:
        'The replica waits for its data and keeps its membership. The replica does not create a new cluster in the empty directory.',
      manualAction: null,
      execute: async (context) => {
        const target = context.cluster.replica(2);
        const etcd = path.join(target.dataDir, 'etcd');
        await target.stop();
        renameSync(etcd, `${etcd}.volume`);
        mkdirSync(etcd);
        target.start();
        await waitForRetryLog(target, 'DATA_DIR_CORRUPT');
        await new Promise((resolve) => setTimeout(resolve, 15_000));
        rmSync(etcd, { recursive: true });
        renameSync(`${etcd}.volume`, etcd);
        await target.waitReady(WAIT);
        return 'The replica reported the missing data, and resumed as the same member after the volume was mounted.';
      },
    },
    {
      name: 'port-taken',
      fault: "Another process is using one of the replica's ports at startup, and releases the port later.",
      expected: 'The replica reports which port is in use, and retries until the port is free.',
      manualAction: null,
      execute: async (context) => {
        const target = context.cluster.replica(1);
        const { host, replicaPort } = target.address;
        await target.stop();
        const listenScript = `require('node:net').createServer().listen(${replicaPort}, '${host}'); setTimeout(() => process.exit(), 20000)`;
        const enter = context.cluster.namespaces?.getNetwork(1).enter ?? [];
        const holder = runCommand([...enter, process.execPath, '--eval', listenScript], { env: childEnv() });
        await new Promise((resolve) => setTimeout(resolve, 1_500));
        target.start();
        await waitForRetryLog(target, 'LISTEN_FAILED');
        await holder;
        await target.waitReady(WAIT);
        return 'The replica reported LISTEN_FAILED and then started automatically.';
      },
    },
    {
      name: 'configuration-half-written',
      fault:
        'An operator saves an invalid `quorate.yaml` on a running replica. A CA rotation then restarts the replica.',
      expected: 'The replica reports the invalid file and continues with its previous configuration.',
      manualAction: null,
      execute: async (context) => {
        const target = context.cluster.replica(2);
        const validConfig = readFileSync(target.configFile, 'utf8');
        writeFileSync(target.configFile, 'etcd: {name: [');
        try {
          const rotated = await context.cluster
            .replica(0)
            .quorate(['cluster', 'rotate', '--ca', '--yes'], { timeoutMs: 180_000 });
          if (rotated.code !== 0) throw new Error(`the rotation failed: ${rotated.stderr}`);
          if (!target.output().includes('keeping the previous configuration'))
            throw new Error(`${target.name} did not report the invalid configuration`);
        } finally {
          writeFileSync(target.configFile, validConfig);
        }
        return 'The rotation completed on all three replicas.';
      },
    },
  ],
});
