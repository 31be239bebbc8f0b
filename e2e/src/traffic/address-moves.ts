/**
 * A cluster in network namespaces with an address of its own, seen from the operator's host: who has the address, by what the kernels say, and for how long a client that
 * writes there goes without an answer.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../harness/cluster';
import { childEnv } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';

const WAIT = { timeoutMs: 40_000, everyMs: 50 };

export const addressesOf = (block: number) => ({ v4: `10.99.${block}.100`, v6: `fd99:${block}::100` });

/** What a cluster with these addresses is made with. */
export const withAddresses = (block: number) => {
  const { v4, v6 } = addressesOf(block);
  return {
    count: 3,
    founders: 3,
    block,
    isolated: true,
    config: { virtual_ip: { address: `${v4}/24, ${v6}`, interface: 'eth0' } },
  } as const;
};

/** Runs a command on the host of a replica, or on the operator's. */
export const onHost = async ({ namespaces }: Cluster, index: number | 'operator', command: string): Promise<string> => {
  const enter = (index === 'operator' ? namespaces?.enterOperator : namespaces?.networkOf(index).enter) ?? [];
  return expectSuccess(command, await runCommand([...enter, 'sh', '-ec', command], { env: childEnv() })).stdout;
};

/** As docs/guides/virtual-ip.md says; and the operator's host gets an address of IPv6. */
export const prepareHosts = async (cluster: Cluster, block: number): Promise<void> => {
  const settings = 'cd /proc/sys/net/ipv6/conf; echo 1 > eth0/ndisc_notify; echo 0 > eth0/accept_dad';
  for (const index of cluster.replicas.keys())
    await onHost(cluster, index, `${settings}; ip address add fd99:${block}::${index + 1}/64 dev eth0 nodad`);
  await onHost(cluster, 'operator', `ip address add fd99:${block}::200/64 dev br0 nodad`);
};

const follow = (cluster: Cluster, command: readonly string[], hear: (line: string) => void): (() => void) => {
  const [file = '', ...args] = [...(cluster.namespaces?.enterOperator ?? []), ...command];
  const child = spawn(file, args, { env: childEnv(), stdio: ['ignore', 'pipe', 'inherit'] });
  createInterface({ input: child.stdout }).on('line', hear);
  return () => child.kill('SIGKILL');
};

/** Hears the changes of addresses of all hosts through one socket, so in the order in which they happened, however late it is read. */
export const watchHolders = (cluster: Cluster, addresses: readonly string[]) => {
  const holders = new Map(addresses.map((address) => [address, new Map<string, Set<string>>()]));
  const seen = { takings: 0, twoHolders: 0 };
  const stop = follow(cluster, ['ip', '-oneline', 'monitor', 'address', 'all-nsid'], (line) => {
    const [, host = '', isDeleted, address = '', prefix = ''] =
      /^\[nsid (\d+)\](Deleted)?.* inet6? ([^/]+)\/(\d+)/.exec(line) ?? [];
    const hosts = holders.get(address);
    if (hosts === undefined) return;
    // A host may have it with several prefixes.
    const prefixes = hosts.get(host) ?? new Set();
    if (isDeleted !== undefined) {
      if (prefixes.delete(prefix) && prefixes.size === 0) hosts.delete(host);
      return;
    }
    hosts.set(host, prefixes);
    if (prefixes.size === 0) seen.takings += 1;
    if (prefixes.size === 0 && hosts.size > 1) seen.twoHolders += 1;
    prefixes.add(prefix);
  });
  return { seen, stop };
};

/** One write 40 ms after the other, each over a new connection, given up after half a second. Prints the time of each that is acknowledged. */
const WRITER = `
const http = require('node:http');
const [host, token] = process.argv.slice(1);
const headers = { authorization: 'Bearer ' + token, 'content-type': 'application/json' };
const write = () => {
  const options = { host, port: 8080, method: 'POST', path: '/v1/nodes/join-tokens', headers, agent: false, signal: AbortSignal.timeout(500) };
  http
    .request(options, (answer) => answer.resume().statusCode === 201 && console.log(Date.now()))
    .on('error', () => {})
    .on('close', () => setTimeout(write, 40))
    .end('{"kind":"cluster","ttl":"1m"}');
};
write();`;

export const startWriter = (cluster: Cluster, address: string) => {
  const times: number[] = [];
  const stop = follow(cluster, [process.execPath, '--eval', WRITER, address, cluster.adminToken()], (line) =>
    times.push(Number(line)),
  );
  return {
    stop,
    /** Waits for some writes that are acknowledged from now on. Resolves to the longest time without one since `sinceMs`. */
    longestGapMs: async (sinceMs: number): Promise<number> => {
      const before = times.length;
      await waitFor(() => times.length >= before + 3, { ...WAIT, what: `writes at ${address} to be acknowledged` });
      return Math.max(...times.map((atMs, index) => (atMs < sinceMs ? 0 : atMs - (times[index - 1] ?? atMs))));
    },
  };
};

/** The one of these that says so itself. */
export const activeOf = (replicas: readonly Replica[]): Promise<Replica> =>
  waitFor(
    async () => {
      const answers = await Promise.all(
        replicas.map((one) => one.call({ path: '/v1/health/active', timeoutMs: 1_000 }).catch(() => null)),
      );
      return replicas[answers.findIndex((answer) => answer?.status === 200)];
    },
    { ...WAIT, everyMs: 200, what: 'a replica to be active' },
  );

type Fault = {
  readonly begin: (one: Replica, cluster: Cluster) => unknown;
  readonly end: (one: Replica, cluster: Cluster) => unknown;
};
const start = (one: Replica) => one.start();
const signal = (name: NodeJS.Signals) => (one: Replica) => process.kill(one.pid() ?? Number.NaN, name);

/** What may happen to the active replica. */
export const FAULTS = {
  stopped: { begin: (one) => one.stop(), end: start },
  /** And then what its unit does. */
  killed: {
    begin: async (one) => {
      signal('SIGKILL')(one);
      await one.exited();
      expectSuccess('quorated address release', await one.quorated(['address', 'release', '--config', one.configFile]));
    },
    end: start,
  },
  frozen: { begin: signal('SIGSTOP'), end: signal('SIGCONT') },
  unplugged: {
    begin: (one, { namespaces, replicas }) => namespaces?.cut(replicas.indexOf(one)),
    end: (one, { namespaces, replicas }) => namespaces?.heal(replicas.indexOf(one)),
  },
} as const satisfies Record<string, Fault>;

/** Lets it happen to the active replica, and mends it once the writers are answered again. Resolves to the longest gap of each, milliseconds. */
export const move = async (
  cluster: Cluster,
  fault: Fault,
  writers: readonly ReturnType<typeof startWriter>[],
): Promise<readonly number[]> => {
  const one = await activeOf(cluster.replicas);
  await Promise.all(writers.map((writer) => writer.longestGapMs(0)));
  // Else it would always happen at the same point between two writes.
  await sleep(Math.random() * 250);
  const beganMs = Date.now();
  await fault.begin(one, cluster);
  await activeOf(cluster.replicas.filter((other) => other !== one));
  const gaps = await Promise.all(writers.map((writer) => writer.longestGapMs(beganMs)));
  await fault.end(one, cluster);
  await one.waitReady();
  await cluster.waitVoters(
    one,
    cluster.replicas.map(({ name }) => name),
    WAIT.timeoutMs,
  );
  return gaps;
};
