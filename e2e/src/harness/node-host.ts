/**
 * Runs `quorated agent` processes as the nodes of a test cluster, and provides API helpers for VM tests. The processes
 * that an agent starts outlive the agent, so cleanup finds them by their directory and kills them.
 */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { nodeKind } from '@quorate/core/api/nodes';
import { ListVmsOutputSchema, vmKind } from '@quorate/core/api/vms';
import type { Labels } from '@quorate/core/resources/metadata';
import type { Cluster } from './cluster';
import { childEnv, executable } from './paths';
import { type Child, createProcessGroup, sendSignal } from './processes';
import type { Replica } from './replica';
import { type NewVmSpec, runVmRequest, toNewVm } from './vm-requests';
import { waitFor } from './wait-for';

/** A host whose name another host has had. Without `invitation`, it joins with a new token. */
type NewHost = { readonly name: string; readonly dirName: string; readonly invitation?: string | undefined };

const WAIT = { timeoutMs: 90_000, everyMs: 200 };

/** Returns the PIDs of the processes whose command line contains all of the given strings. */
const findProcesses = (...substrings: readonly string[]): number[] =>
  readdirSync('/proc').flatMap((pid) => {
    try {
      const line = /^\d+$/.test(pid) ? readFileSync(`/proc/${pid}/cmdline`, 'utf8') : '';
      return substrings.every((substring) => line.includes(substring)) ? [Number(pid)] : [];
    } catch {
      return [];
    }
  });

/** Returns helpers that query and change nodes, VMs and pools through one replica's admin socket. */
export const createVmHelpers = (replica: Replica) => {
  const listNodes = async () => nodeKind.listSchema.parse(await replica.query('nodes.list', {})).items;
  const getNodeState = async (name: string) =>
    (await listNodes()).find(({ metadata }) => metadata.name === name)?.status.state;
  const vm = async (name: string) => vmKind.resourceSchema.parse(await replica.query('vms.get', { name }));
  const events = async (subject: string) =>
    ListEventsOutputSchema.parse(await replica.query('events.list', { subject })).events.toReversed();
  return {
    listNodes,
    getNodeState,
    countReadyNodes: async () => (await listNodes()).filter(({ status }) => status.state === 'ready').length,
    listVms: async () => ListVmsOutputSchema.parse(await replica.query('vms.list', {})).items,
    vm,
    vmStatus: async (name: string) => (await vm(name)).status,
    events,
    waitForNodeState: (name: string, state: string) =>
      waitFor(async () => (await getNodeState(name)) === state, { ...WAIT, description: `${name} to be ${state}` }),
    /** Waits until the subject has `count` events of this type, and returns event number `count` (oldest first). */
    waitForEvent: (subject: string, type: string, count = 1) =>
      waitFor(async () => (await events(subject)).filter((event) => event.type === type)[count - 1], {
        ...WAIT,
        description: `the event ${type} for ${subject}`,
      }),
    /** Calls a `vms.*` mutation and waits until its change is applied. */
    task: (procedure: string, input: object): Promise<void> =>
      runVmRequest(replica, { procedure: `vms.${procedure}`, input }),
    /** Creates a VM and waits until its job has succeeded. */
    createVm: (name: string, spec: NewVmSpec, labels?: Labels): Promise<void> =>
      runVmRequest(replica, { procedure: 'vms.create', input: toNewVm(name, spec, labels) }),
    /** Trusts nodes, so that their storage pools can store VM backups. A cluster restore revokes the trust. */
    trustNodes: async (names: readonly string[]): Promise<void> => {
      for (const name of names) await replica.mutate('nodes.setTrust', { name, trusted: true });
    },
    /** Creates a shared storage pool. Resolves when the pool's probe has finished. */
    createSharedPool: async (
      name: string,
      location: { readonly path: string; readonly nodes: readonly string[] },
    ): Promise<unknown> => replica.mutate('pools.create', { metadata: { name }, spec: { shared: true, ...location } }),
  };
};

/** Returns the arguments of Node.js that run this checkout's agent. */
export const getLocalAgentCommand = (): string[] => [
  executable('quorated'),
  'agent',
  '--set',
  'node.allow_shared_user=true',
];

/**
 * Creates a manager for simulated node hosts. `close` kills all agents and every process that they started.
 *
 * @param getAgentCommand - Called whenever an agent starts, so that a test can change the agent's version.
 */
export const createNodeHosts = (getAgentCommand = getLocalAgentCommand) => {
  const group = createProcessGroup();
  const dirs: string[] = [];
  const killNodeProcesses = (dir: string): void => {
    for (const pid of findProcesses(`${dir}/node/`)) sendSignal(pid, 'SIGKILL');
  };
  /** Starts an agent and joins it to the cluster. `enter` is a command prefix that enters the host's namespaces. */
  const add = async (cluster: Cluster, host: string | NewHost, enter: readonly string[] = []) => {
    const { name, dirName, invitation }: NewHost = typeof host === 'string' ? { name: host, dirName: host } : host;
    const dir = path.join(cluster.dir, dirName);
    dirs.push(dir);
    const forwardAddress = cluster.replica(0).address.clientHost.replace(/\d+$/, String(100 + dirs.length));
    const network = await cluster.networks?.addHost({ name, forwardAddress });
    const run = (...args: readonly string[]): Child =>
      group.start({
        command: [
          ...enter,
          process.execPath,
          ...getAgentCommand(),
          '--set',
          `data_dir=${dir}`,
          '--set',
          'node.accel=tcg',
          ...args,
        ],
        env: childEnv(network?.env),
        logFile: `${dir}.log`,
        deathSignal: 'SIGKILL',
      });
    const invite = async () =>
      CreateJoinTokenOutputSchema.parse(await cluster.replica(0).mutate('joinTokens.create', { kind: 'node' }))
        .invitation;
    let agent = run('--invite', invitation ?? (await invite()), '--name', name);
    return {
      name,
      dir,
      agent: () => agent,
      readLog: (): string => readFileSync(`${dir}.log`, 'utf8'),
      start: (): void => {
        agent = run();
      },
      rejoin: async (): Promise<void> => {
        agent = run('--invite', await invite());
      },
      watchdogPids: () => findProcesses('quorate-guard', `${dir}/node/`),
      heartbeatPids: () => findProcesses('quorate-heartbeat', `${dir}/node/`),
      /** Simulates a power failure by killing the agent and all of its VMs and helpers. */
      kill: async (): Promise<void> => {
        agent.signal('SIGKILL');
        killNodeProcesses(dir);
        await agent.exited;
      },
    };
  };
  return {
    add,
    group,
    close: async (): Promise<void> => {
      await group.killAll();
      for (const dir of dirs) killNodeProcesses(dir);
    },
  };
};
export type NodeHost = Awaited<ReturnType<ReturnType<typeof createNodeHosts>['add']>>;
