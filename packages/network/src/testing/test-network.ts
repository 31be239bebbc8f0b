/**
 * Simulates hosts on a LAN, each with a real network service. A guest is a namespace whose veth device takes the place
 * of a TAP device. Host N has the address 192.0.2.N, and the LAN's router has 192.0.2.254.
 */
import { randomUUID } from 'node:crypto';
import { chmod, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { NO_RULES } from '@quorate/core/networks/network-rules';
import {
  type LocalPort,
  type Member,
  OVERLAY_MTU,
  type Overlay,
  PEERS_ID,
  type Peer,
  type ResolvedBalancer,
  type ResolvedGroup,
  type StateEntry,
  toBalancerEntries,
} from '@quorate/core/networks/network-state';
import {
  compileSelectors,
  type GroupDefinition,
  type LabeledVm,
  listSelectors,
  matchSelectors,
  resolveGroups,
} from '@quorate/core/networks/security-groups';
import { getEui64Address } from '@quorate/core/text/ip-ranges';
import { silentLogger } from '@quorate/kit/logger';
import { DEVICES, type Namespace } from '../layout';
import { type CallInput, type CallName, type NodeSettings, SOCKET_NAME } from '../protocol';
import { createNetworkClient } from '../socket';
import { openStateCopies } from '../state/copies';
import { createFeed } from '../state/feed';
import { createSnapshot } from '../state/snapshot';
import { createRootNamespace, type TestNamespace } from './namespaces';

type Options = {
  readonly hostCount: number;
  readonly isUnencrypted?: boolean;
  /** A bundle of service-main.ts. By default, it is built. */
  readonly serviceFile?: string;
};
/** The members and groups of a network. */
export type TestMembers = { members: Member[]; groups: ResolvedGroup[] };
type TestOverlay = Overlay & TestMembers & { balancers: ResolvedBalancer[] };
/** What replicas would send. `bridges` has the bridge networks by their ID. */
type TestCluster = { peers: Peer[]; overlays: TestOverlay[]; bridges: Map<string, TestMembers> };
export type TestNetwork = Awaited<ReturnType<typeof startTestNetwork>>;
export type TestGuest = Awaited<ReturnType<TestNetwork['addGuest']>>;

export const ROUTER_ADDRESS = '192.0.2.254';
export const LISTEN_PORT = 61_820;

/** Starts the hosts. A test changes `overlay`, `peers` or a host's `state` in place, and then calls `apply`. */
export const startTestNetwork = async ({ hostCount, isUnencrypted = false, serviceFile }: Options) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-network-'));
  await chmod(dir, 0o755);
  const program = serviceFile ?? (await bundleService(dir));
  const lan = await createRootNamespace();
  await lan.sh(`ip link add lan up address 02:00:00:00:00:fe type bridge; ip address add ${ROUTER_ADDRESS}/24 dev lan
    for file in /proc/sys/net/bridge/bridge-nf-call-*; do [ ! -e $file ] || echo 0 >$file; done`);
  const indexes = Array.from({ length: hostCount }, (_, offset) => offset + 1);
  const cluster: TestCluster = { peers: [], overlays: [], bridges: new Map() };
  const { peers, overlays, bridges } = cluster;
  const hosts = await Promise.all(
    indexes.map((index) => startHost(lan, { index, dir: join(dir, `host${index}`), program, isUnencrypted, cluster })),
  );
  peers.push(...hosts.map(({ peer }) => peer));
  /** Adds a network on all hosts. All networks have the same subnet. */
  const addOverlay = (name: string): TestOverlay => {
    const added: TestOverlay = {
      vni: overlays.length + 1,
      name,
      project: 'default',
      cidr: '10.92.0.0/16',
      ipv6Cidr: 'fd92:1:2:3::/64',
      mtu: OVERLAY_MTU,
      domain: `${name}.internal`,
      upstreamDns: [],
      searchDomains: [],
      nodeIndexes: [...indexes],
      rules: NO_RULES,
      members: [],
      groups: [],
      balancers: [],
    };
    overlays.push(added);
    return added;
  };
  const overlay = addOverlay('default');
  const host = (index: number) => {
    const found = hosts[index - 1];
    if (found === undefined) throw new Error(`there is no host ${index}`);
    return found;
  };
  /** Applies the state of every host. Rejects if a service reports a failure. */
  const apply = async (): Promise<void> => {
    const results = await Promise.all(hosts.map((entry) => entry.apply()));
    const failures = results.flatMap((result) => result.failures);
    if (failures.length > 0) throw new Error(failures.map(({ message }) => message).join('\n'));
  };
  /** Creates a guest with static addresses, starting at 10.92.0.11. The next `apply` connects it. */
  const addGuest = async (name: string, hostIndex: number, network = overlay) => {
    const number = 11 + network.members.length;
    const mac = `52:54:00:00:${String(network.vni).padStart(2, '0')}:${number}`;
    const address = `10.92.0.${number}`;
    const ipv6 = getEui64Address(network.ipv6Cidr, mac);
    const port: LocalPort = {
      vmId: randomUUID(),
      tap: `tap-${name}`,
      mac,
      address,
      network: network.name,
      forwards: [],
    };
    network.members.push({ vm: name, mac, address, selectors: [] });
    let current = host(hostIndex);
    current.state.ports.push(port);
    const guest = await lan.createChild();
    await guest.sh(`echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
      ip link add eth0 up address ${mac} mtu ${network.mtu} type veth peer name ${port.tap} netns ${current.pid}
      ip address add ${address}/16 dev eth0; ip address add ${ipv6}/64 dev eth0; ip route add default via 10.92.0.1`);
    await isolateFiles(guest, join(dir, port.tap), `nameserver 10.92.0.2\nsearch ${network.domain}\n`);
    /** Moves the guest to another host, where it announces itself. Its tracked connections are not copied. */
    const migrate = async (targetIndex: number): Promise<void> => {
      await current.shIn(`network-${network.vni}`, `ip link set ${port.tap} netns ${host(targetIndex).pid}`);
      current.state.ports = current.state.ports.filter((other) => other !== port);
      current = host(targetIndex);
      current.state.ports.push(port);
      await apply();
      await guest.sh('ping -b -c 2 -i 0.05 -W 0.05 10.92.255.255 || true');
    };
    return { ...guest, name, mac, address, ipv6, port, migrate };
  };
  const stop = async (): Promise<void> => {
    await lan.stop();
    await rm(dir, { recursive: true, force: true });
  };
  return { lan, host, peers, overlay, overlays, bridges, addOverlay, addGuest, apply, stop };
};

/** Gives a network these security groups. Its members get the labels of the VMs that have their MAC addresses. */
export const setTestGroups = (
  network: TestMembers & Parameters<typeof resolveGroups>[0],
  groups: readonly GroupDefinition[],
  vms: readonly LabeledVm[],
): void => {
  const selectors = compileSelectors(listSelectors(groups));
  const labels = new Map(vms.flatMap((vm) => vm.nics.map(({ mac }) => [mac, vm.labels] as const)));
  network.groups = resolveGroups(network, groups);
  for (const member of network.members) member.selectors = matchSelectors(selectors, labels.get(member.mac) ?? {});
};

const listStates = ({ peers, overlays, bridges }: TestCluster): Map<string, StateEntry[]> => {
  const toEntries = ({ members, groups }: TestMembers): StateEntry[] => [
    ...members.map((member) => ({ type: 'member' as const, ...member })),
    ...groups.map((group) => ({ type: 'group' as const, ...group })),
  ];
  const states = new Map([...bridges].map(([id, network]) => [id, toEntries(network)]));
  for (const { members, groups, balancers, ...overlay } of overlays) {
    const entries = [...toEntries({ members, groups }), ...balancers.flatMap(toBalancerEntries)];
    states.set(overlay.name, [{ type: 'overlay', ...overlay }, ...entries]);
  }
  return states.set(
    PEERS_ID,
    peers.map((peer) => ({ type: 'peer', ...peer })),
  );
};

const bundleService = async (dir: string): Promise<string> => {
  const { build } = await import('esbuild');
  const outfile = join(dir, 'service.cjs');
  const entryPoints = [fileURLToPath(new URL('./service-main.ts', import.meta.url))];
  await build({ entryPoints, outfile, bundle: true, platform: 'node', logLevel: 'error' });
  return outfile;
};

/** Gives a namespace its own /run, /etc/hosts and /etc/resolv.conf. The last can be a link into /run. */
const isolateFiles = async (namespace: TestNamespace, dir: string, resolvConf: string): Promise<void> => {
  await mkdir(dir);
  await writeFile(join(dir, 'resolv.conf'), resolvConf);
  await writeFile(join(dir, 'hosts'), '127.0.0.1 localhost\n');
  await namespace.sh(`mount -n --bind ${dir}/hosts /etc/hosts
    mount -n -t tmpfs run /run; file=$(readlink -f /etc/resolv.conf || readlink -m /etc/resolv.conf)
    [ -e $file ] || { mkdir -p $(dirname $file); : >$file; }; mount -n --bind ${dir}/resolv.conf $file`);
};

const startHost = async (
  lan: TestNamespace,
  options: { index: number; dir: string; program: string; isUnencrypted: boolean; cluster: TestCluster },
) => {
  const { index, dir, program, isUnencrypted, cluster } = options;
  const address = `192.0.2.${index}`;
  const namespace = await lan.createChild();
  const connect = (port: string, device: string) =>
    lan.sh(`ip link add ${port} up master lan type veth peer name ${device} netns ${namespace.pid}`);
  await connect(`host${index}`, 'eth0');
  if (isUnencrypted) await connect(`tunnel${index}`, DEVICES.tunnel);
  await namespace.sh(`echo 0 >/proc/sys/net/ipv4/ip_forward
    ip address add ${address}/24 dev eth0; ip link set eth0 up; ip route add default via ${ROUTER_ADDRESS}`);
  await isolateFiles(namespace, dir, 'nameserver 127.0.0.53\n');
  // A test can replace a program by putting a script into the directory `bin`.
  const command = `echo $$ >${dir}/pid; PATH=${dir}/bin:$PATH; exec '${process.execPath}' ${program} ${dir} ${isUnencrypted ? 'unencrypted' : ''}`;
  const startService = () => namespace.start(command, 'the network service is running');
  await startService();
  const client = createNetworkClient(join(dir, 'run', SOCKET_NAME));
  const call = <Name extends CallName>(name: Name, input: CallInput<Name>) =>
    client.call(name, input, AbortSignal.timeout(600_000));
  const { publicKey } = await call('status', null);
  const state: NodeSettings = {
    nodeIndex: index,
    ports: [],
    protectedEndpoints: [],
    forwardAddress: '0.0.0.0',
    listenPort: LISTEN_PORT,
  };
  const copies = await openStateCopies(join(dir, 'agent'), silentLogger);
  const feed = createFeed(copies, call);
  let revision = 0;
  /** Takes the agent's place. `changes` apply only to this host and only this time. */
  const apply = async (changes: Partial<NodeSettings & TestCluster> = {}) => {
    const states = structuredClone(listStates({ ...cluster, ...changes }));
    const networks = [...new Set([...copies.all.keys(), ...states.keys()])].filter((id) => id !== PEERS_ID);
    revision += 1;
    for (const network of [...networks, PEERS_ID]) {
      const put = states.get(network) ?? [];
      const { digest } = createSnapshot(put);
      const version = { clusterId: 'test', generation: 1, revision: `${revision}`, digest, nodeIndex: index };
      copies.open(network).receive({ network, sender: 'test', base: null, version, put, remove: [], isLast: true });
    }
    if (changes.nodeIndex === null) await copies.clear();
    await call('configure', { ...state, ...changes });
    await Promise.all([PEERS_ID, ...networks].map(feed));
    // A published port in one network also changes the filters of the other networks.
    const statuses = await Promise.all(networks.map((network) => call('apply', { network })));
    statuses.push(await call('apply', { network: PEERS_ID }));
    return { failures: statuses.flatMap(({ failures }) => failures) };
  };
  /** Returns the PID of one of the service's programs, or of the holder of a namespace. */
  const getPid = async (name: string): Promise<number> =>
    JSON.parse(await readFile(join(dir, 'run/processes', `${name}.json`), 'utf8')).pid;
  return {
    ...namespace,
    address,
    dir,
    state,
    call,
    apply,
    copies,
    feed,
    getPid,
    startService,
    peer: { name: `node${index}`, index, publicKey, endpoint: { host: address, port: LISTEN_PORT } },
    killService: () => namespace.sh(`kill -KILL $(cat ${dir}/pid)`),
    /** Runs a shell script in one of the service's namespaces. */
    shIn: async (name: Namespace, script: string) =>
      namespace.sh(`nsenter --target ${await getPid(name)} --net sh -e <<'SCRIPT'\n${script}\nSCRIPT`),
  };
};
