/** Hosts that run `quorated agent` for a cluster under the harness. What they start outlives the agent, so it is found by its directory, and killed. */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { JobSchema } from '@quorate/core/api/jobs';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { VmSchema, VmTaskSchema } from '@quorate/core/api/vms';
import type { Cluster } from './cluster';
import { childEnv, executable } from './paths';
import { type Child, createProcessGroup, sendSignal } from './processes';
import type { Replica } from './replica';
import { GaveUp, waitFor } from './wait-for';

const PATIENCE = { timeoutMs: 90_000, everyMs: 200 };

/** Processes whose command line has all of these. */
const processesWith = (...words: readonly string[]): number[] =>
  readdirSync('/proc').flatMap((pid) => {
    try {
      const line = /^\d+$/.test(pid) ? readFileSync(`/proc/${pid}/cmdline`, 'utf8') : '';
      return words.every((word) => line.includes(word)) ? [Number(pid)] : [];
    } catch {
      return [];
    }
  });

/** What people do and see at one replica. */
export const machinesAt = (replica: Replica) => {
  const stateOf = async (name: string) =>
    ListNodesOutputSchema.parse(await replica.ask('nodes.list', {})).nodes.find((node) => node.name === name)?.state;
  const vm = async (name: string) => VmSchema.parse(await replica.ask('vms.get', { name }));
  const events = async (subject: string) =>
    ListEventsOutputSchema.parse(await replica.ask('events.list', { subject })).events.toReversed();
  const finish = async (id: string): Promise<void> => {
    const isDone = async (): Promise<boolean> => {
      const job = JobSchema.parse(await replica.ask('jobs.show', { id }));
      if (job.phase === 'failed') throw new GaveUp(JSON.stringify(job));
      return job.phase === 'succeeded';
    };
    await waitFor(isDone, { ...PATIENCE, what: `the job ${id}` });
  };
  return {
    stateOf,
    vm,
    events,
    untilNode: (name: string, state: string) =>
      waitFor(async () => (await stateOf(name)) === state, { ...PATIENCE, what: `${name} to be ${state}` }),
    /** The newest event of a subject, once there are `count` of its type. */
    untilEvent: (subject: string, type: string, count = 1) =>
      waitFor(async () => (await events(subject)).filter((event) => event.type === type)[count - 1], {
        ...PATIENCE,
        what: `${type} of ${subject}`,
      }),
    /** A change of a machine, to the end of its job. */
    task: async (procedure: string, input: object): Promise<void> =>
      finish(VmTaskSchema.parse(await replica.tell(`vms.${procedure}`, input)).jobId),
    /** Resolves when its trial is over. */
    sharePool: async (
      name: string,
      where: { readonly path: string; readonly nodes: readonly string[] },
    ): Promise<unknown> => replica.tell('pools.create', { name, shared: true, ...where }),
  };
};

/** `close` ends all hosts, with all that they have started. */
export const createNodeHosts = () => {
  const group = createProcessGroup();
  const dirs: string[] = [];
  const killBelow = (dir: string): void => {
    for (const pid of processesWith(`${dir}/node/`)) sendSignal(pid, 'SIGKILL');
  };
  /** `enter`: a command prefix that leads into its namespaces. */
  const add = async (cluster: Cluster, name: string, enter: readonly string[] = []) => {
    const dir = path.join(cluster.dir, name);
    dirs.push(dir);
    const run = (...args: readonly string[]): Child =>
      group.start({
        command: [
          ...enter,
          process.execPath,
          executable('quorated'),
          'agent',
          '--set',
          `data_dir=${dir}`,
          '--set',
          'node.accel=tcg',
          '--set',
          'node.allow_shared_user=true',
          ...args,
        ],
        env: childEnv(),
        logFile: `${dir}.log`,
        deathSignal: 'SIGKILL',
      });
    const invite = async () =>
      CreateJoinTokenOutputSchema.parse(await cluster.replica(0).tell('joinTokens.create', { kind: 'node' }))
        .invitation;
    let agent = run('--invite', await invite(), '--name', name);
    return {
      name,
      dir,
      agent: () => agent,
      start: (): void => {
        agent = run();
      },
      joinAgain: async (): Promise<void> => {
        agent = run('--invite', await invite());
      },
      guards: () => processesWith('quorate-guard', `${dir}/node/`),
      /** As its plug does. */
      kill: async (): Promise<void> => {
        agent.signal('SIGKILL');
        killBelow(dir);
        await agent.exited;
      },
    };
  };
  return {
    add,
    group,
    close: async (): Promise<void> => {
      await group.killAll();
      for (const dir of dirs) killBelow(dir);
    },
  };
};
export type NodeHost = Awaited<ReturnType<ReturnType<typeof createNodeHosts>['add']>>;
