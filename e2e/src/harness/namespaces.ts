/**
 * Runs each replica in its own network namespace, so that tests can partition the network without changing this host's
 * network. A bridge in a separate "operator" namespace connects the replicas, and a browser there can reach all of
 * them. Tests reach each replica through a Unix socket forwarder in its namespace, which acts as a reverse proxy and
 * keeps working during a partition.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { childEnv } from './paths';
import type { ProcessGroup } from './processes';
import { expectSuccess, runCommand } from './run-command';
import { waitFor } from './wait-for';

export type Namespaces = {
  readonly getNetwork: (index: number) => { readonly enter: readonly string[]; readonly publicSocket: string };
  /** Takes the replica's bridge port down, so that all of its traffic is silently dropped. `heal` reverses this. */
  readonly partition: (index: number) => Promise<void>;
  readonly heal: (index: number) => Promise<void>;
  /**
   * Silently drops traffic between this replica and the other replicas, in both directions. The operator namespace can
   * still reach the replica.
   */
  readonly partitionFromPeers: (index: number) => Promise<void>;
  readonly healPeerPartition: (index: number) => Promise<void>;
  /** The command prefix that enters the operator namespace, which runs no replica but can reach all of them. */
  readonly enterOperator: readonly string[];
  /** Replaces all addresses of a replica's namespace with the given ones (address/prefix), in the given order. */
  readonly readdress: (index: number, addresses: readonly string[]) => Promise<void>;
  readonly close: () => Promise<void>;
};

/** Checks whether this process can create network namespaces and bridges. */
export const hasNamespaces = async (): Promise<boolean> => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return false;
  const probe = `qp${randomBytes(3).toString('hex')}`;
  const created = await ip(['netns', 'add', probe]);
  if (created.code !== 0) return false;
  const entered = await runCommand(['nsenter', `--net=/run/netns/${probe}`, 'true'], { env: childEnv() }).catch(
    () => null,
  );
  const bridged = await ip(['-n', probe, 'link', 'add', 'br0', 'type', 'bridge']);
  await ip(['netns', 'del', probe]);
  return entered?.code === 0 && bridged.code === 0;
};

/** The last octet of the operator namespace's address. */
const OPERATOR_HOST = 200;
/** Without a fixed MAC address, a bridge can change its address whenever a port is added or removed. */
const BRIDGE_MAC = '02:00:00:00:00:02';
/** A MAC address that no interface has. A neighbor entry that points to it makes packets disappear. */
const BLACKHOLE_MAC = '02:00:00:00:00:01';

/** Creates the bridge, one namespace per replica (10.99.<block>.x) and the forwarders. Requires root. */
export const createNamespaces = async (
  group: ProcessGroup,
  options: {
    readonly dir: string;
    readonly count: number;
    readonly block: number;
    readonly config?: { readonly hasDynamicAddress?: boolean };
  },
): Promise<Namespaces> => {
  const prefix = `q${randomBytes(3).toString('hex')}`;
  const hub = `${prefix}h`;
  const runIp = async (...args: string[]) => {
    expectSuccess(`ip ${args.join(' ')}`, await ip(args));
  };
  const names = Array.from({ length: options.count }, (_, index) => `${prefix}n${index}`);
  const close = async () => {
    for (const name of [hub, ...names]) await ip(['netns', 'del', name]);
  };
  const forwarderSocket = (index: number) => path.join(options.dir, `public-${index}.sock`);
  const hostAddress = (index: number) => `10.99.${options.block}.${index + 1}`;
  const enterCommand = (index: number) => ['nsenter', `--net=/run/netns/${names[index]}`];
  const forBothDirections = async (index: number, change: (from: string, to: string) => Promise<void>) => {
    for (const [other, name] of names.entries()) {
      if (other === index) continue;
      await change(names[index] ?? '', hostAddress(other));
      await change(name, hostAddress(index));
    }
  };
  try {
    await runIp('netns', 'add', hub);
    await runIp('-n', hub, 'link', 'set', 'lo', 'up');
    await runIp('-n', hub, 'link', 'add', 'br0', 'address', BRIDGE_MAC, 'type', 'bridge');
    await runIp('-n', hub, 'addr', 'add', `10.99.${options.block}.${OPERATOR_HOST}/24`, 'dev', 'br0');
    await runIp('-n', hub, 'link', 'set', 'br0', 'up');
    for (const [index, name] of names.entries()) {
      await runIp('netns', 'add', name);
      await runIp('link', 'add', `v${index}`, 'netns', hub, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name);
      await runIp('-n', hub, 'link', 'set', `v${index}`, 'master', 'br0', 'up');
      await runIp('-n', name, 'addr', 'add', `${hostAddress(index)}/24`, 'dev', 'eth0');
      await runIp('-n', name, 'link', 'set', 'eth0', 'up');
      await runIp('-n', name, 'link', 'set', 'lo', 'up');
      const forwarder = [
        ...enterCommand(index),
        process.execPath,
        '--eval',
        FORWARDER,
        forwarderSocket(index),
        options.config?.hasDynamicAddress ? '127.0.0.1' : hostAddress(index),
        '8080',
      ];
      group.start({
        command: forwarder,
        env: childEnv(),
        logFile: path.join(options.dir, `forwarder-${index}.log`),
        deathSignal: 'SIGKILL',
      });
    }
    await waitFor(() => names.every((_, index) => existsSync(forwarderSocket(index))), {
      timeoutMs: 5_000,
      description: 'the port forwarders into the network namespaces to start',
    });
  } catch (error) {
    await close();
    throw error;
  }
  return {
    getNetwork: (index) => ({ enter: enterCommand(index), publicSocket: forwarderSocket(index) }),
    partition: (index) => runIp('-n', hub, 'link', 'set', `v${index}`, 'down'),
    heal: (index) => runIp('-n', hub, 'link', 'set', `v${index}`, 'up'),
    partitionFromPeers: (index) =>
      forBothDirections(index, (from, to) =>
        runIp('-n', from, 'neigh', 'replace', to, 'lladdr', BLACKHOLE_MAC, 'dev', 'eth0', 'nud', 'permanent'),
      ),
    healPeerPartition: (index) =>
      forBothDirections(index, (from, to) => runIp('-n', from, 'neigh', 'del', to, 'dev', 'eth0')),
    readdress: async (index, addresses) => {
      const name = names[index] ?? '';
      await runIp('-n', name, 'addr', 'flush', 'dev', 'eth0', 'scope', 'global');
      for (const address of addresses)
        await runIp('-n', name, 'addr', 'add', address, 'dev', 'eth0', ...(address.includes(':') ? ['nodad'] : []));
      // All subnets share one link, so an on-link default route connects them without a router.
      for (const family of new Set(addresses.map((address) => (address.includes(':') ? '-6' : '-4'))))
        await runIp(family, '-n', name, 'route', 'replace', 'default', 'dev', 'eth0');
    },
    enterOperator: ['nsenter', `--net=/run/netns/${hub}`],
    close,
  };
};

const ip = (args: readonly string[]) => runCommand(['ip', ...args], { env: childEnv(), timeoutMs: 10_000 });

/**
 * A script that runs inside a namespace and forwards connections from a Unix socket, which any namespace can reach, to
 * a TCP address in that namespace.
 */
const FORWARDER = `
const net = require('node:net');
const [socketPath, host, port] = process.argv.slice(1);
net.createServer((near) => {
  const far = net.connect({ host, port: Number(port) });
  near.pipe(far).pipe(near);
  near.on('error', () => far.destroy());
  far.on('error', () => near.destroy());
}).listen(socketPath);
`;
