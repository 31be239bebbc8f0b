/**
 * Network namespaces: every replica on a host of its own, joined by a bridge in a namespace that is ours as well, from which an operator's
 * browser reaches all of them. Nothing outside of them is touched. A forwarder inside each namespace stands for the reverse proxy through which we talk to the replica, also while its
 * cable is pulled.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { childEnv } from './paths';
import type { ProcessGroup } from './processes';
import { expectSuccess, runCommand } from './run-command';
import { waitFor } from './wait-for';

export type Namespaces = {
  readonly networkOf: (index: number) => { readonly enter: readonly string[]; readonly publicSocket: string };
  /** Pulls the cable: nothing gets in or out, and no one is told. */
  readonly cut: (index: number) => Promise<void>;
  readonly heal: (index: number) => Promise<void>;
  /** Loses what goes between this replica and the other ones, both ways, and nobody is told; the operator's host still reaches it. */
  readonly cutFromOthers: (index: number) => Promise<void>;
  readonly healFromOthers: (index: number) => Promise<void>;
  /** Command prefix that enters the operator's host: no replica runs there, and each can be reached. */
  readonly enterOperator: readonly string[];
  /** Takes all addresses from a replica's host, and gives it these, in this order (address/prefix). */
  readonly readdress: (index: number, addresses: readonly string[]) => Promise<void>;
  readonly close: () => Promise<void>;
};

/** Whether this process may make network namespaces here. */
export const hasNamespaces = async (): Promise<boolean> => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return false;
  const probe = `qp${randomBytes(3).toString('hex')}`;
  const made = await ip(['netns', 'add', probe]);
  if (made.code !== 0) return false;
  const entered = await runCommand(['nsenter', `--net=/run/netns/${probe}`, 'true'], { env: childEnv() }).catch(
    () => null,
  );
  const bridged = await ip(['-n', probe, 'link', 'add', 'br0', 'type', 'bridge']);
  await ip(['netns', 'del', probe]);
  return entered?.code === 0 && bridged.code === 0;
};

/** Last octet of the operator's host. */
const OPERATOR_HOST = 200;
/** A hardware address that no interface has: the bridge delivers what is sent there, and nobody takes it. */
const NOBODY = '02:00:00:00:00:01';

export const createNamespaces = async (
  group: ProcessGroup,
  options: {
    readonly dir: string;
    readonly count: number;
    readonly block: number;
    readonly config?: { readonly isMobile?: boolean };
  },
): Promise<Namespaces> => {
  const prefix = `q${randomBytes(3).toString('hex')}`;
  const hub = `${prefix}h`;
  const must = async (...args: string[]) => {
    expectSuccess(`ip ${args.join(' ')}`, await ip(args));
  };
  const names = Array.from({ length: options.count }, (_, index) => `${prefix}n${index}`);
  const close = async () => {
    for (const name of [hub, ...names]) await ip(['netns', 'del', name]);
  };
  const socketOf = (index: number) => path.join(options.dir, `public-${index}.sock`);
  const addressOf = (index: number) => `10.99.${options.block}.${index + 1}`;
  const enterOf = (index: number) => ['nsenter', `--net=/run/netns/${names[index]}`];
  const eachWay = async (index: number, change: (from: string, to: string) => Promise<void>) => {
    for (const [other, name] of names.entries()) {
      if (other === index) continue;
      await change(names[index] ?? '', addressOf(other));
      await change(name, addressOf(index));
    }
  };
  try {
    await must('netns', 'add', hub);
    await must('-n', hub, 'link', 'set', 'lo', 'up');
    await must('-n', hub, 'link', 'add', 'br0', 'type', 'bridge');
    await must('-n', hub, 'addr', 'add', `10.99.${options.block}.${OPERATOR_HOST}/24`, 'dev', 'br0');
    await must('-n', hub, 'link', 'set', 'br0', 'up');
    for (const [index, name] of names.entries()) {
      await must('netns', 'add', name);
      await must('link', 'add', `v${index}`, 'netns', hub, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name);
      await must('-n', hub, 'link', 'set', `v${index}`, 'master', 'br0', 'up');
      await must('-n', name, 'addr', 'add', `${addressOf(index)}/24`, 'dev', 'eth0');
      await must('-n', name, 'link', 'set', 'eth0', 'up');
      await must('-n', name, 'link', 'set', 'lo', 'up');
      const forwarder = [
        ...enterOf(index),
        process.execPath,
        '--eval',
        FORWARDER,
        socketOf(index),
        options.config?.isMobile ? '127.0.0.1' : addressOf(index),
        '8080',
      ];
      group.start({
        command: forwarder,
        env: childEnv(),
        logFile: path.join(options.dir, `forwarder-${index}.log`),
        deathSignal: 'SIGKILL',
      });
    }
    await waitFor(() => names.every((_, index) => existsSync(socketOf(index))), {
      timeoutMs: 5_000,
      what: 'the forwarders into the network namespaces',
    });
  } catch (error) {
    await close();
    throw error;
  }
  return {
    networkOf: (index) => ({ enter: enterOf(index), publicSocket: socketOf(index) }),
    cut: (index) => must('-n', hub, 'link', 'set', `v${index}`, 'down'),
    heal: (index) => must('-n', hub, 'link', 'set', `v${index}`, 'up'),
    cutFromOthers: (index) =>
      eachWay(index, (from, to) =>
        must('-n', from, 'neigh', 'replace', to, 'lladdr', NOBODY, 'dev', 'eth0', 'nud', 'permanent'),
      ),
    healFromOthers: (index) => eachWay(index, (from, to) => must('-n', from, 'neigh', 'del', to, 'dev', 'eth0')),
    readdress: async (index, addresses) => {
      const name = names[index] ?? '';
      await must('-n', name, 'addr', 'flush', 'dev', 'eth0', 'scope', 'global');
      for (const address of addresses)
        await must('-n', name, 'addr', 'add', address, 'dev', 'eth0', ...(address.includes(':') ? ['nodad'] : []));
      // Every network is on the same cable: it takes no router to get from one to another.
      for (const family of new Set(addresses.map((address) => (address.includes(':') ? '-6' : '-4'))))
        await must(family, '-n', name, 'route', 'replace', 'default', 'dev', 'eth0');
    },
    enterOperator: ['nsenter', `--net=/run/netns/${hub}`],
    close,
  };
};

const ip = (args: readonly string[]) => runCommand(['ip', ...args], { env: childEnv(), timeoutMs: 10_000 });

/** Runs inside a namespace: a unix socket, reachable from everywhere, to an address that is not. */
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
