/**
 * Measures virtual IP failover in a cluster that runs in network namespaces. From the operator namespace, it tracks
 * which hosts hold the virtual IP according to the kernel, and how long a client's writes go unanswered.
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

/** Returns the IPv4 and IPv6 virtual IPs for an address block. */
export const virtualIpsForBlock = (block: number) => ({ v4: `10.99.${block}.100`, v6: `fd99:${block}::100` });

/** Returns the options for a three-replica cluster that uses the block's virtual IPs. */
export const virtualIpClusterOptions = (block: number) => {
  const { v4, v6 } = virtualIpsForBlock(block);
  return {
    count: 3,
    founders: 3,
    block,
    isolated: true,
    config: { virtual_ip: { address: `${v4}/24, ${v6}`, interface: 'eth0' } },
  } as const;
};

/** Runs a shell command in the namespace of a replica or of the operator, and returns its standard output. */
export const runOnHost = async (
  { namespaces }: Cluster,
  index: number | 'operator',
  command: string,
): Promise<string> => {
  const enter = (index === 'operator' ? namespaces?.enterOperator : namespaces?.getNetwork(index).enter) ?? [];
  return expectSuccess(command, await runCommand([...enter, 'sh', '-ec', command], { env: childEnv() })).stdout;
};

/**
 * Applies the IPv6 settings from docs/guides/virtual-ip.md, and gives each replica and the operator an IPv6 address.
 */
export const prepareHosts = async (cluster: Cluster, block: number): Promise<void> => {
  const settings = 'cd /proc/sys/net/ipv6/conf; echo 1 > eth0/ndisc_notify; echo 0 > eth0/accept_dad';
  for (const index of cluster.replicas.keys())
    await runOnHost(cluster, index, `${settings}; ip address add fd99:${block}::${index + 1}/64 dev eth0 nodad`);
  await runOnHost(cluster, 'operator', `ip address add fd99:${block}::200/64 dev br0 nodad`);
};

const streamLines = (cluster: Cluster, command: readonly string[], onLine: (line: string) => void): (() => void) => {
  const [file = '', ...args] = [...(cluster.namespaces?.enterOperator ?? []), ...command];
  const child = spawn(file, args, { env: childEnv(), stdio: ['ignore', 'pipe', 'inherit'] });
  createInterface({ input: child.stdout }).on('line', onLine);
  return () => child.kill('SIGKILL');
};

/**
 * Counts how often a host acquires one of the addresses, and how often two hosts hold the same address. All changes
 * arrive through one netlink socket, so they stay in order even if they are read late.
 */
export const watchHolders = (cluster: Cluster, addresses: readonly string[]) => {
  const holders = new Map(addresses.map((address) => [address, new Map<string, Set<string>>()]));
  const counts = { acquisitions: 0, twoHolders: 0 };
  const stop = streamLines(cluster, ['ip', '-oneline', 'monitor', 'address', 'all-nsid'], (line) => {
    const [, host = '', isDeleted, address = '', prefix = ''] =
      /^\[nsid (\d+)\](Deleted)?.* inet6? ([^/]+)\/(\d+)/.exec(line) ?? [];
    const hosts = holders.get(address);
    if (hosts === undefined) return;
    // A host can hold the same address with several prefix lengths.
    const prefixes = hosts.get(host) ?? new Set();
    if (isDeleted !== undefined) {
      if (prefixes.delete(prefix) && prefixes.size === 0) hosts.delete(host);
      return;
    }
    hosts.set(host, prefixes);
    if (prefixes.size === 0) counts.acquisitions += 1;
    if (prefixes.size === 0 && hosts.size > 1) counts.twoHolders += 1;
    prefixes.add(prefix);
  });
  return { seen: counts, stop };
};

/**
 * A script that sends writes 40 ms apart, each on a new connection with a 500 ms timeout. It prints the time of each
 * acknowledged write.
 */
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

/** Starts a client in the operator namespace that writes to `address` until it is stopped. */
export const startWriter = (cluster: Cluster, address: string) => {
  const times: number[] = [];
  const stop = streamLines(cluster, [process.execPath, '--eval', WRITER, address, cluster.adminToken()], (line) =>
    times.push(Number(line)),
  );
  return {
    stop,
    /** Waits for three more acknowledged writes, then returns the longest gap between writes since `sinceMs`. */
    longestGapMs: async (sinceMs: number): Promise<number> => {
      const before = times.length;
      await waitFor(() => times.length >= before + 3, {
        ...WAIT,
        description: `writes at ${address} to be acknowledged`,
      });
      return Math.max(...times.map((atMs, index) => (atMs < sinceMs ? 0 : atMs - (times[index - 1] ?? atMs))));
    },
  };
};

/** Waits until one of the replicas reports that it holds the virtual IP, and returns that replica. */
export const findVirtualIpHolder = (replicas: readonly Replica[]): Promise<Replica> =>
  waitFor(
    async () => {
      const responses = await Promise.all(
        replicas.map((replica) => replica.call({ path: '/v1/health/active', timeoutMs: 1_000 }).catch(() => null)),
      );
      return replicas[responses.findIndex((response) => response?.status === 200)];
    },
    { ...WAIT, everyMs: 200, description: 'a replica to hold the virtual IP' },
  );

type Fault = {
  readonly inject: (replica: Replica, cluster: Cluster) => unknown;
  readonly repair: (replica: Replica, cluster: Cluster) => unknown;
};
const start = (replica: Replica) => replica.start();
const signal = (name: NodeJS.Signals) => (replica: Replica) => process.kill(replica.pid() ?? Number.NaN, name);

/** The faults that can be injected into the replica that holds the virtual IP. */
export const FAULTS = {
  stopped: { inject: (replica) => replica.stop(), repair: start },
  /** Kills the daemon, then releases the address as the systemd unit would. */
  killed: {
    inject: async (replica) => {
      signal('SIGKILL')(replica);
      await replica.exited();
      expectSuccess(
        'quorated address release',
        await replica.quorated(['address', 'release', '--config', replica.configFile]),
      );
    },
    repair: start,
  },
  frozen: { inject: signal('SIGSTOP'), repair: signal('SIGCONT') },
  unplugged: {
    inject: (replica, { namespaces, replicas }) => namespaces?.partition(replicas.indexOf(replica)),
    repair: (replica, { namespaces, replicas }) => namespaces?.heal(replicas.indexOf(replica)),
  },
} as const satisfies Record<string, Fault>;

/**
 * Injects a fault into the virtual IP holder, and repairs it once writes succeed again.
 * @returns The longest gap that each writer saw, in milliseconds.
 */
export const measureFailover = async (
  cluster: Cluster,
  fault: Fault,
  writers: readonly ReturnType<typeof startWriter>[],
): Promise<readonly number[]> => {
  const replica = await findVirtualIpHolder(cluster.replicas);
  await Promise.all(writers.map((writer) => writer.longestGapMs(0)));
  // Add jitter, so that the fault does not always occur at the same point between two writes.
  await sleep(Math.random() * 250);
  const faultAtMs = Date.now();
  await fault.inject(replica, cluster);
  await findVirtualIpHolder(cluster.replicas.filter((other) => other !== replica));
  const gaps = await Promise.all(writers.map((writer) => writer.longestGapMs(faultAtMs)));
  await fault.repair(replica, cluster);
  await replica.waitReady();
  await cluster.waitVoters(
    replica,
    cluster.replicas.map(({ name }) => name),
    WAIT.timeoutMs,
  );
  return gaps;
};
