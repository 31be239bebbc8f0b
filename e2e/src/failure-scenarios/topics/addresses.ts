/**
 * Failure scenarios in which IP addresses are assigned late, changed, swapped or lost. All replicas use
 * `peer_url: auto`, and their data stays intact.
 */
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const WAIT = { timeoutMs: 90_000 };
const ALL = [0, 1, 2] as const;

/** Replaces all IP addresses of a replica's host. Without addresses, the host is left with none. */
const setAddresses = async ({ cluster }: ScenarioContext, index: number, ...addresses: string[]): Promise<void> => {
  if (cluster.namespaces === null) throw new Error('this scenario requires network namespaces');
  await cluster.namespaces.readdress(index, addresses);
};

/** Returns the peer host of each replica, according to the member list of the replica with index `via`. */
const listMemberHosts = async ({ cluster }: ScenarioContext, via: number): Promise<string[]> => {
  const { members } = await cluster.members(cluster.replica(via));
  return cluster.replicas.map(
    ({ name }) =>
      members
        .find((member) => member.name === name)
        ?.peerUrls.map((url) => new URL(url).hostname)
        .join() ?? '',
  );
};

/** Waits until the member list of each replica in `via` shows these hosts. */
const waitForMemberHosts = async (
  context: ScenarioContext,
  hosts: readonly string[],
  via: readonly number[] = ALL,
): Promise<void> => {
  const listsMatch = async () => {
    const lists = await Promise.all(via.map((index) => listMemberHosts(context, index)));
    if (!lists.every((list) => list.join(' ') === hosts.join(' ')))
      throw new Error(`the member lists are ${lists.map((list) => list.join(' ')).join(' | ')}`);
    return true;
  };
  await waitFor(listsMatch, { ...WAIT, everyMs: 500, description: `the replicas to be listed at ${hosts.join(', ')}` });
};

/** Returns a copy of `hosts` in which the entries at the indexes in `change` are replaced. */
const replaceHosts = (hosts: readonly string[], change: Readonly<Record<number, string>>): string[] =>
  hosts.map((host, index) => change[index] ?? host);
const moveToNetwork = (hosts: readonly string[], network: string): string[] =>
  hosts.map((host) => `${network}.${host.split('.').at(-1)}`);
/** Returns an unused address in the network of the first host. */
const findUnusedAddress = (hosts: readonly string[]): string => {
  const last = Math.max(...hosts.map((host) => Number(host.split('.').at(-1))));
  return `${hosts[0]?.split('.').slice(0, 3).join('.')}.${last + 1}`;
};

const powerCut = ({ cluster }: ScenarioContext) => Promise.all(cluster.replicas.map((replica) => replica.killAll()));
const startAll = ({ cluster }: ScenarioContext) => {
  for (const replica of cluster.replicas) replica.start();
};
const secondsSince = (startedAt: number): string => `${Math.round((performance.now() - startedAt) / 1_000)} s`;

export const addresses = defineClusterTopic({
  name: 'addresses',
  title: 'IP address changes',
  cluster: { block: 24, config: { hasDynamicAddress: true } },
  scenarios: [
    {
      name: 'late-addresses',
      fault: 'After a power failure, all hosts boot before the network assigns their IP addresses.',
      expected: 'Each replica reports that it is waiting for an address. No replica advertises a loopback address.',
      manualAction: null,
      execute: async (context) => {
        const hosts = await listMemberHosts(context, 0);
        await powerCut(context);
        for (const index of ALL) await setAddresses(context, index);
        startAll(context);
        for (const replica of context.cluster.replicas)
          await waitFor(() => replica.output().includes('waiting for an IP address') && replica.etcdPid() !== null, {
            ...WAIT,
            description: `${replica.name} to wait for an address`,
          });
        const startedAt = performance.now();
        for (const index of ALL) await setAddresses(context, index, `${hosts[index]}/24`);
        await waitForMemberHosts(context, hosts);
        return `All three replicas waited with etcd running. The cluster resumed ${secondsSince(startedAt)} after the addresses were assigned.`;
      },
    },
    {
      name: 'address-lost-and-back',
      fault: 'A running replica loses its IP address and later gets the same address back.',
      expected: 'The replica waits for the address. The cluster membership does not change.',
      manualAction: null,
      execute: async (context) => {
        const { cluster } = context;
        const hosts = await listMemberHosts(context, 0);
        const replica = cluster.replica(1);
        await setAddresses(context, 1);
        const isMissing = async () =>
          (await cluster.status(replica)).healthChecks.some(({ title }) => title.includes('waiting for an IP address'));
        await waitFor(isMissing, {
          ...WAIT,
          everyMs: 500,
          description: `${replica.name} to report the missing address`,
        });
        await waitFor(async () => (await cluster.status(cluster.replica(0))).quorum.reachable === 2, {
          ...WAIT,
          everyMs: 500,
          description: 'the other replicas to lose contact with the replica',
        });
        const startedAt = performance.now();
        await setAddresses(context, 1, `${hosts[1]}/24`);
        await context.settle();
        await waitForMemberHosts(context, hosts);
        return `The replica reported the missing address, and resumed ${secondsSince(startedAt)} after the address returned.`;
      },
    },
    {
      name: 'new-lease',
      fault: 'DHCP assigns a different IP address to a running replica.',
      expected: 'The cluster switches to the new address without a restart.',
      manualAction: null,
      execute: async (context) => {
        const hosts = await listMemberHosts(context, 0);
        const next = findUnusedAddress(hosts);
        const startedAt = performance.now();
        await setAddresses(context, 1, `${next}/24`);
        await waitForMemberHosts(context, replaceHosts(hosts, { 1: next }));
        return `The member list showed ${next} after ${secondsSince(startedAt)}.`;
      },
    },
    {
      name: 'addresses-swapped',
      fault: 'Two of three hosts boot with their IP addresses swapped.',
      expected: 'Both replicas resume as voters, and the member list shows their new addresses.',
      manualAction: null,
      execute: async (context) => {
        const hosts = await listMemberHosts(context, 0);
        const [, second = '', third = ''] = hosts;
        const pair = [context.cluster.replica(1), context.cluster.replica(2)];
        await Promise.all(pair.map((replica) => replica.stop()));
        await setAddresses(context, 1, `${third}/24`);
        await setAddresses(context, 2, `${second}/24`);
        const startedAt = performance.now();
        for (const replica of pair) replica.start();
        await waitForMemberHosts(context, replaceHosts(hosts, { 1: third, 2: second }));
        return `The member list was correct after ${secondsSince(startedAt)}.`;
      },
    },
    {
      name: 'address-of-a-dead-one',
      fault:
        'A host gets the IP address of another host that is down. The second host later boots with a different address.',
      expected: 'The two running replicas keep the quorum. The third replica reconnects automatically.',
      manualAction: null,
      execute: async (context) => {
        const { cluster } = context;
        const hosts = await listMemberHosts(context, 0);
        const dead = cluster.replica(1);
        const successor = cluster.replica(2);
        await dead.killAll();
        await successor.stop();
        await setAddresses(context, 1);
        await setAddresses(context, 2, `${hosts[1]}/24`);
        successor.start();
        await waitFor(async () => (await listMemberHosts(context, 0))[2] === hosts[1], {
          ...WAIT,
          everyMs: 500,
          description: `${successor.name} to be listed at its new address`,
        });
        // The two replicas have only just regained their quorum.
        await waitFor(async () => (await context.writes.write(cluster.replica(0))).kind === 'acknowledged', {
          ...WAIT,
          description: 'a write with two of three replicas',
        });
        const next = findUnusedAddress(hosts);
        await setAddresses(context, 1, `${next}/24`);
        dead.start();
        await waitForMemberHosts(context, replaceHosts(hosts, { 1: next, 2: hosts[1] ?? '' }));
        return 'Two replicas kept accepting writes. The third replica was listed at its new address after it returned.';
      },
    },
    {
      name: 'virtual-address-first',
      fault:
        'A host boots with virtual IPs listed before its own address on the network interface. The virtual IPs later move to another host.',
      expected: 'The replica keeps advertising its own address.',
      manualAction: null,
      execute: async (context) => {
        const hosts = await listMemberHosts(context, 0);
        const virtual = [
          `${findUnusedAddress(hosts)}/32`,
          `${findUnusedAddress([...hosts, findUnusedAddress(hosts)])}/24`,
        ];
        const replica = context.cluster.replica(1);
        await replica.stop();
        await setAddresses(context, 1, ...virtual, `${hosts[1]}/24`);
        replica.start();
        await replica.waitReady(WAIT);
        await waitForMemberHosts(context, hosts);
        await setAddresses(context, 1, `${hosts[1]}/24`);
        await setAddresses(context, 2, ...virtual, `${hosts[2]}/24`);
        await context.settle();
        await waitForMemberHosts(context, hosts);
        // Remove the virtual IPs, because the next scenario assigns the same addresses.
        await setAddresses(context, 2, `${hosts[2]}/24`);
        return 'The member list did not change at boot or when the virtual IPs moved.';
      },
    },
    {
      name: 'away-while-all-moved',
      fault: 'While one host is powered off, the other hosts get new IP addresses.',
      expected: 'The replica finds the other replicas when its host boots again.',
      manualAction: null,
      execute: async (context) => {
        const hosts = await listMemberHosts(context, 0);
        const replica = context.cluster.replica(2);
        await replica.stop();
        let currentHosts = hosts;
        for (const index of [0, 1]) {
          currentHosts = replaceHosts(currentHosts, { [index]: findUnusedAddress(currentHosts) });
          await setAddresses(context, index, `${currentHosts[index]}/24`);
          await waitForMemberHosts(context, currentHosts, [0, 1]);
        }
        replica.start();
        await waitForMemberHosts(context, currentHosts);
        return 'The replica started with the old member list and received the new list.';
      },
    },
    {
      name: 'new-subnet-one-by-one',
      fault: 'The hosts move to another subnet one at a time, without a restart.',
      expected: 'The cluster accepts writes throughout the move.',
      manualAction: null,
      execute: async (context) => {
        let hosts = await listMemberHosts(context, 0);
        const target = moveToNetwork(hosts, '10.98.24');
        // Assigning an address also gives each host a route to other networks.
        for (const index of ALL) await setAddresses(context, index, `${hosts[index]}/24`);
        for (const index of ALL) {
          await setAddresses(context, index, `${target[index]}/24`);
          hosts = replaceHosts(hosts, { [index]: target[index] ?? '' });
          await waitForMemberHosts(context, hosts);
          const written = await context.writes.write(context.cluster.replica(index));
          if (written.kind !== 'acknowledged')
            throw new Error(`a write failed after replica ${index} moved: ${JSON.stringify(written)}`);
        }
        return `All replicas are in ${target[0]}/24.`;
      },
    },
    {
      name: 'new-subnet-all-at-once',
      fault:
        'All hosts are powered off and then boot in another subnet. The last part of each IP address stays the same.',
      expected:
        'The replicas find each other in the new subnet, although the member list still contains the old addresses.',
      manualAction: null,
      execute: async (context) => {
        const target = moveToNetwork(await listMemberHosts(context, 0), '10.97.24');
        await powerCut(context);
        for (const index of ALL) await setAddresses(context, index, `${target[index]}/24`);
        const startedAt = performance.now();
        startAll(context);
        await waitForMemberHosts(context, target);
        return `The cluster had a quorum and a correct member list after ${secondsSince(startedAt)}.`;
      },
    },
    {
      name: 'all-addresses-new',
      fault: 'All hosts boot with new IP addresses that are unrelated to the old addresses.',
      expected:
        'Each replica reports its old and new address, and the command that reconnects the cluster. No data is lost.',
      manualAction: 'Run "quorated address set NAME=ADDRESS …" on one host.',
      execute: async (context) => {
        const { cluster } = context;
        const target = ['10.96.24.31', '10.96.24.52', '10.96.24.73'];
        await powerCut(context);
        for (const index of ALL) await setAddresses(context, index, `${target[index]}/24`);
        startAll(context);
        const replica = cluster.replica(1);
        const reportsAddressChange = async () =>
          (await cluster.status(replica)).healthChecks
            .find(({ code, title }) => code === 'ADDRESS_UNUSABLE' && title.includes('has changed'))
            ?.remedy.includes('quorated address set') ?? false;
        await waitFor(reportsAddressChange, {
          ...WAIT,
          description: `${replica.name} to report ADDRESS_UNUSABLE`,
          everyMs: 500,
        });
        const startedAt = performance.now();
        const assignments = [
          `${cluster.replica(0).name}=${target[0]}`,
          `${cluster.replica(2).name}=https://${target[2]}:2380`,
        ];
        expectSuccess(
          'quorated address set',
          await replica.quorated(['address', 'set', ...assignments, '--config', replica.configFile], WAIT),
        );
        await waitForMemberHosts(context, target);
        return `All replicas had the new member list ${secondsSince(startedAt)} after the command ran on one host.`;
      },
    },
    {
      name: 'ipv6-only',
      fault: 'All hosts boot in an IPv6-only network.',
      expected:
        'Each replica switches to its IPv6 address. The cluster resumes after you give one replica the addresses of the other replicas.',
      manualAction: 'Run "quorated address set NAME=ADDRESS …" on one host.',
      execute: async (context) => {
        const { cluster } = context;
        const target = ALL.map((index) => `fd77::${index + 21}`);
        await powerCut(context);
        for (const index of ALL) await setAddresses(context, index, `${target[index]}/64`);
        startAll(context);
        const replica = cluster.replica(0);
        await waitFor(() => /changed from \S+ to https:\/\/\[fd77::21\]:2380/.test(replica.output()), {
          ...WAIT,
          description: `${replica.name} to switch to its IPv6 address`,
        });
        const assignments = [1, 2].map((index) => `${cluster.replica(index).name}=${target[index]}`);
        const runAddressSet = () =>
          replica.quorated(['address', 'set', ...assignments, '--config', replica.configFile], WAIT);
        await waitFor(async () => (await runAddressSet()).code === 0, {
          ...WAIT,
          everyMs: 1_000,
          description: '"quorated address set" to reach the other replicas',
        });
        await waitForMemberHosts(
          context,
          target.map((host) => `[${host}]`),
        );
        return `The member list shows ${target.join(', ')}.`;
      },
    },
  ],
});
