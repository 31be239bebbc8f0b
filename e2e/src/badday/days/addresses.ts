/** Addresses that come late, change, are swapped or lost. All replicas have `peer_url: auto`, and no data are ever in question. */
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { clusterTopic } from '../cluster-topic';
import type { Stage } from '../stage';

const WAIT = { timeoutMs: 90_000 };
const ALL = [0, 1, 2] as const;

const give = async ({ cluster }: Stage, index: number, ...addresses: string[]): Promise<void> => {
  if (cluster.namespaces === null) throw new Error('this takes network namespaces');
  await cluster.namespaces.readdress(index, addresses);
};

/** Where the member list has each replica, as a replica says. */
const listedAt = async ({ cluster }: Stage, via: number): Promise<string[]> => {
  const { members } = await cluster.members(cluster.replica(via));
  return cluster.replicas.map(
    ({ name }) =>
      members
        .find((member) => member.name === name)
        ?.peerUrls.map((url) => new URL(url).hostname)
        .join() ?? '',
  );
};

/** Until every replica has the others at these hosts. */
const untilListed = async (stage: Stage, hosts: readonly string[], via: readonly number[] = ALL): Promise<void> => {
  const isRight = async () => {
    const lists = await Promise.all(via.map((index) => listedAt(stage, index)));
    if (!lists.every((list) => list.join(' ') === hosts.join(' ')))
      throw new Error(`listed are ${lists.map((list) => list.join(' ')).join(' | ')}`);
    return true;
  };
  await waitFor(isRight, { ...WAIT, everyMs: 500, what: `the replicas to be listed at ${hosts.join(', ')}` });
};

/** The same hosts with one or more at another place. */
const changed = (hosts: readonly string[], change: Readonly<Record<number, string>>): string[] =>
  hosts.map((host, index) => change[index] ?? host);
const inNetwork = (hosts: readonly string[], network: string): string[] =>
  hosts.map((host) => `${network}.${host.split('.').at(-1)}`);
/** An address in the network of the first that nobody has. */
const unused = (hosts: readonly string[]): string => {
  const last = Math.max(...hosts.map((host) => Number(host.split('.').at(-1))));
  return `${hosts[0]?.split('.').slice(0, 3).join('.')}.${last + 1}`;
};

const powerCut = ({ cluster }: Stage) => Promise.all(cluster.replicas.map((one) => one.killAll()));
const startAll = ({ cluster }: Stage) => {
  for (const one of cluster.replicas) one.start();
};
const secondsSince = (startedAt: number): string => `${Math.round((performance.now() - startedAt) / 1_000)} s`;

export const addresses = clusterTopic({
  name: 'addresses',
  about: 'IP address changes',
  cluster: { block: 24, config: { isMobile: true } },
  days: [
    {
      name: 'late-addresses',
      injected: 'After a power failure, all hosts boot before the network assigns their IP addresses.',
      promised: 'Each replica reports that it is waiting for an address. No replica advertises a loopback address.',
      by: 'nobody',
      play: async (stage) => {
        const hosts = await listedAt(stage, 0);
        await powerCut(stage);
        for (const index of ALL) await give(stage, index);
        startAll(stage);
        for (const one of stage.cluster.replicas)
          await waitFor(() => one.output().includes('waiting for an IP address') && one.etcdPid() !== null, {
            ...WAIT,
            what: `${one.name} to wait for an address`,
          });
        const startedAt = performance.now();
        for (const index of ALL) await give(stage, index, `${hosts[index]}/24`);
        await untilListed(stage, hosts);
        return `All three replicas waited with etcd running. The cluster resumed ${secondsSince(startedAt)} after the addresses were assigned.`;
      },
    },
    {
      name: 'address-lost-and-back',
      injected: 'A running replica loses its IP address and later gets the same address back.',
      promised: 'The replica waits for the address. The cluster membership does not change.',
      by: 'nobody',
      play: async (stage) => {
        const { cluster } = stage;
        const hosts = await listedAt(stage, 0);
        const one = cluster.replica(1);
        await give(stage, 1);
        const isMissing = async () =>
          (await cluster.status(one)).healthChecks.some(({ code }) => code === 'ADDRESS_MISSING');
        await waitFor(isMissing, { ...WAIT, everyMs: 500, what: `${one.name} to say that it waits for an address` });
        await waitFor(async () => (await cluster.status(cluster.replica(0))).quorum.reachable === 2, {
          ...WAIT,
          everyMs: 500,
          what: 'the others to miss it',
        });
        const startedAt = performance.now();
        await give(stage, 1, `${hosts[1]}/24`);
        await stage.settle();
        await untilListed(stage, hosts);
        return `The replica reported the missing address, and resumed ${secondsSince(startedAt)} after the address returned.`;
      },
    },
    {
      name: 'new-lease',
      injected: 'DHCP assigns a different IP address to a running replica.',
      promised: 'The cluster switches to the new address without a restart.',
      by: 'nobody',
      play: async (stage) => {
        const hosts = await listedAt(stage, 0);
        const next = unused(hosts);
        const startedAt = performance.now();
        await give(stage, 1, `${next}/24`);
        await untilListed(stage, changed(hosts, { 1: next }));
        return `The member list showed ${next} after ${secondsSince(startedAt)}.`;
      },
    },
    {
      name: 'addresses-swapped',
      injected: 'Two of three hosts boot with their IP addresses swapped.',
      promised: 'Both replicas resume as voters, and the member list shows their new addresses.',
      by: 'nobody',
      play: async (stage) => {
        const hosts = await listedAt(stage, 0);
        const [, second = '', third = ''] = hosts;
        const pair = [stage.cluster.replica(1), stage.cluster.replica(2)];
        await Promise.all(pair.map((one) => one.stop()));
        await give(stage, 1, `${third}/24`);
        await give(stage, 2, `${second}/24`);
        const startedAt = performance.now();
        for (const one of pair) one.start();
        await untilListed(stage, changed(hosts, { 1: third, 2: second }));
        return `The member list was correct after ${secondsSince(startedAt)}.`;
      },
    },
    {
      name: 'address-of-a-dead-one',
      injected:
        'A host gets the IP address of another host that is down. The second host later boots with a different address.',
      promised: 'The two running replicas keep the quorum. The third replica reconnects automatically.',
      by: 'nobody',
      play: async (stage) => {
        const { cluster } = stage;
        const hosts = await listedAt(stage, 0);
        const dead = cluster.replica(1);
        const heir = cluster.replica(2);
        await dead.killAll();
        await heir.stop();
        await give(stage, 1);
        await give(stage, 2, `${hosts[1]}/24`);
        heir.start();
        await waitFor(async () => (await listedAt(stage, 0))[2] === hosts[1], {
          ...WAIT,
          everyMs: 500,
          what: `${heir.name} to be listed at its new address`,
        });
        const written = await stage.writes.write(cluster.replica(0));
        if (written.kind !== 'acknowledged')
          throw new Error(`with two of three a write was ${JSON.stringify(written)}`);
        const next = unused(hosts);
        await give(stage, 1, `${next}/24`);
        dead.start();
        await untilListed(stage, changed(hosts, { 1: next, 2: hosts[1] ?? '' }));
        return 'Two replicas kept accepting writes. The third replica was listed at its new address after it returned.';
      },
    },
    {
      name: 'virtual-address-first',
      injected:
        'A host boots with virtual IPs listed before its own address on the network interface. The virtual IPs later move to another host.',
      promised: 'The replica keeps advertising its own address.',
      by: 'nobody',
      play: async (stage) => {
        const hosts = await listedAt(stage, 0);
        const virtual = [`${unused(hosts)}/32`, `${unused([...hosts, unused(hosts)])}/24`];
        const one = stage.cluster.replica(1);
        await one.stop();
        await give(stage, 1, ...virtual, `${hosts[1]}/24`);
        one.start();
        await one.waitReady(WAIT);
        await untilListed(stage, hosts);
        await give(stage, 1, `${hosts[1]}/24`);
        await give(stage, 2, ...virtual, `${hosts[2]}/24`);
        await stage.settle();
        await untilListed(stage, hosts);
        // The next day gives out the same addresses.
        await give(stage, 2, `${hosts[2]}/24`);
        return 'The member list did not change at boot or when the virtual IPs moved.';
      },
    },
    {
      name: 'away-while-all-moved',
      injected: 'While one host is powered off, the other hosts get new IP addresses.',
      promised: 'The replica finds the other replicas when its host boots again.',
      by: 'nobody',
      play: async (stage) => {
        const hosts = await listedAt(stage, 0);
        const one = stage.cluster.replica(2);
        await one.stop();
        let now = hosts;
        for (const index of [0, 1]) {
          now = changed(now, { [index]: unused(now) });
          await give(stage, index, `${now[index]}/24`);
          await untilListed(stage, now, [0, 1]);
        }
        one.start();
        await untilListed(stage, now);
        return 'The replica started with the old member list and received the new list.';
      },
    },
    {
      name: 'new-subnet-one-by-one',
      injected: 'The hosts move to another subnet one at a time, without a restart.',
      promised: 'The cluster accepts writes throughout the move.',
      by: 'nobody',
      play: async (stage) => {
        let hosts = await listedAt(stage, 0);
        const target = inNetwork(hosts, '10.98.24');
        // Each gets its way to other networks with its addresses.
        for (const index of ALL) await give(stage, index, `${hosts[index]}/24`);
        for (const index of ALL) {
          await give(stage, index, `${target[index]}/24`);
          hosts = changed(hosts, { [index]: target[index] ?? '' });
          await untilListed(stage, hosts);
          const written = await stage.writes.write(stage.cluster.replica(index));
          if (written.kind !== 'acknowledged')
            throw new Error(`after the move of ${index} a write was ${JSON.stringify(written)}`);
        }
        return `All replicas are in ${target[0]}/24.`;
      },
    },
    {
      name: 'new-subnet-all-at-once',
      injected:
        'All hosts are powered off and then boot in another subnet. The last part of each IP address stays the same.',
      promised:
        'The replicas find each other in the new subnet, although the member list still contains the old addresses.',
      by: 'nobody',
      play: async (stage) => {
        const target = inNetwork(await listedAt(stage, 0), '10.97.24');
        await powerCut(stage);
        for (const index of ALL) await give(stage, index, `${target[index]}/24`);
        const startedAt = performance.now();
        startAll(stage);
        await untilListed(stage, target);
        return `The cluster had a quorum and a correct member list after ${secondsSince(startedAt)}.`;
      },
    },
    {
      name: 'all-addresses-new',
      injected: 'All hosts boot with new IP addresses that are unrelated to the old addresses.',
      promised:
        'Each replica reports its old and new address, and the command that reconnects the cluster. No data is lost.',
      by: 'Run "quorated address set NAME=ADDRESS …" on one host.',
      play: async (stage) => {
        const { cluster } = stage;
        const target = ['10.96.24.31', '10.96.24.52', '10.96.24.73'];
        await powerCut(stage);
        for (const index of ALL) await give(stage, index, `${target[index]}/24`);
        startAll(stage);
        const at = cluster.replica(1);
        const told = async () =>
          (await cluster.status(at)).healthChecks
            .find(({ code }) => code === 'ADDRESS_CHANGED')
            ?.remedy.includes('quorated address set') ?? false;
        await waitFor(told, { ...WAIT, what: `${at.name} to say that all have moved`, everyMs: 500 });
        const startedAt = performance.now();
        const places = [
          `${cluster.replica(0).name}=${target[0]}`,
          `${cluster.replica(2).name}=https://${target[2]}:2380`,
        ];
        expectSuccess(
          'quorated address set',
          await at.quorated(['address', 'set', ...places, '--config', at.configFile], WAIT),
        );
        await untilListed(stage, target);
        return `All replicas had the new member list ${secondsSince(startedAt)} after the command ran on one host.`;
      },
    },
    {
      name: 'ipv6-only',
      injected: 'All hosts boot in an IPv6-only network.',
      promised:
        'Each replica switches to its IPv6 address. The cluster resumes after you give one replica the addresses of the other replicas.',
      by: 'Run "quorated address set NAME=ADDRESS …" on one host.',
      play: async (stage) => {
        const { cluster } = stage;
        const target = ALL.map((index) => `fd77::${index + 21}`);
        await powerCut(stage);
        for (const index of ALL) await give(stage, index, `${target[index]}/64`);
        startAll(stage);
        const at = cluster.replica(0);
        await waitFor(() => /changed from \S+ to https:\/\/\[fd77::21\]:2380/.test(at.output()), {
          ...WAIT,
          what: `${at.name} to take its IPv6 address`,
        });
        const places = [1, 2].map((index) => `${cluster.replica(index).name}=${target[index]}`);
        const tell = () => at.quorated(['address', 'set', ...places, '--config', at.configFile], WAIT);
        await waitFor(async () => (await tell()).code === 0, {
          ...WAIT,
          everyMs: 1_000,
          what: 'the others to be found',
        });
        await untilListed(
          stage,
          target.map((host) => `[${host}]`),
        );
        return `The member list shows ${target.join(', ')}.`;
      },
    },
  ],
});
