/** The events that the drill `random-operations` injects while an operation is in progress. */
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { toClientError } from '@quorate/client/client-error';
import type { JobPhase } from '@quorate/core/jobs/phase';
import type { NodeHost } from '../harness/node-host';
import type { Replica } from '../harness/replica';
import { cutPower } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { BYSTANDER_PREFIX, NODES } from './model';
import { type Accepted, type Testbed, WAIT } from './testbed';

export type Injection = {
  readonly testbed: Testbed;
  /** Resolves when a replica has accepted the operation's request. */
  readonly accepted: Promise<Accepted>;
  /** The replica that receives the request, and the node that a fault of a node hits. */
  readonly replica: Replica;
  readonly host: NodeHost;
  /** A random delay, which spreads the faults over the steps of an operation. */
  readonly delayMs: number;
};
export type Effect = {
  /** What happened, for the log. */
  readonly note: string;
  /** The ways in which the operation may end. */
  readonly phases: readonly JobPhase[];
  /** True if the fault came too late to count. */
  readonly isTooLate?: boolean;
  /** The node whose VMs get new processes. */
  readonly rebootedNode?: string;
};

/** A crash may fail a job, but only a user cancels one. */
const AFTER_CRASH: readonly JobPhase[] = ['succeeded', 'failed'];

/** An accepted cancellation must undo the job, and a job whose cancellation is rejected must finish. */
export const cancelJob = async ({ testbed: { api }, accepted, delayMs }: Injection): Promise<Effect> => {
  const { jobId } = await accepted;
  if (typeof jobId !== 'string') throw new Error('the operation has not started a job');
  await sleep(delayMs);
  const cancel = async (): Promise<Effect> => {
    try {
      await api.jobs.cancel.mutate({ id: jobId });
      return { note: 'accepted', phases: ['cancelled'] };
    } catch (error) {
      const { code } = toClientError(error);
      if (code === 'JOB_COMMITTED') return { note: 'rejected after the commit point', phases: ['succeeded'] };
      if (code === 'JOB_NOT_ALLOWED') return { note: 'the job had finished', phases: ['succeeded'], isTooLate: true };
      throw error;
    }
  };
  return waitFor(cancel, { ...WAIT, description: `a response to the cancellation of job ${jobId}` });
};

/** Kills the daemon and the etcd of the replica that receives the request, and starts them again. */
export const crashReplica = async ({ testbed, replica, delayMs }: Injection): Promise<Effect> => {
  await sleep(delayMs);
  await replica.killAll();
  replica.start();
  await replica.waitReady({ timeoutMs: WAIT.timeoutMs });
  await waitForLinks(testbed);
  return { note: replica.name, phases: AFTER_CRASH };
};

/** Like `crashReplica`, for the etcd leader. */
export const crashLeader = async (injection: Injection): Promise<Effect> => {
  const { cluster } = injection.testbed;
  return crashReplica({ ...injection, replica: await cluster.leader(cluster.replicas) });
};

/** Kills a node's agent and starts it again. The node's guests must keep their processes. */
export const crashAgent = async ({ testbed, host, delayMs }: Injection): Promise<Effect> => {
  await sleep(delayMs);
  host.agent().signal('SIGKILL');
  await host.agent().exited;
  host.start();
  await waitForLinks(testbed);
  return { note: host.name, phases: AFTER_CRASH };
};

/** Kills a node's agent and guests, and starts the agent as after a reboot. The network service keeps running. */
export const cutNodePower = async ({ testbed, host, delayMs }: Injection): Promise<Effect> => {
  await sleep(delayMs);
  await host.kill();
  await cutPower(host.dir);
  writeFileSync(path.join(host.dir, 'node/boot'), randomUUID());
  host.start();
  await waitForLinks(testbed);
  return { note: host.name, phases: AFTER_CRASH, rebootedNode: host.name };
};

/** Waits until every replica can call every node, so that the next operation must succeed. */
export const waitForLinks = async ({ cluster }: Testbed): Promise<void> => {
  // The console log comes from the VM's node.
  for (const replica of cluster.replicas)
    for (const node of NODES)
      await waitFor(() => replica.query('vms.consoleLog', { name: `${BYSTANDER_PREFIX}${node}` }), {
        ...WAIT,
        description: `${replica.name} to reach node ${node}`,
      });
};
