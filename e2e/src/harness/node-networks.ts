/**
 * Gives each node of the lab or of a test cluster a simulated host for its network service and its VMs. The hosts are
 * network namespaces on a simulated LAN, so the service runs as in production and the real host's network never
 * changes. The daemons stay outside. Without root, one user namespace owns all network namespaces.
 */
import { getServers } from 'node:dns';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import path from 'node:path';
import { LOCAL_BINARIES } from './binaries';
import { lastLines } from './log-lines';
import { getUserNamespaceOptions, HOST_NAMESPACES, hasNetworkProgram, networkEnv } from './overlay-requirements';
import { relayBoundPorts, startRelay } from './port-relays';
import { type Child, createProcessGroup, type ProcessGroup, sendSignal } from './processes';
import { expectSuccess, runCommand } from './run-command';
import { StopWaitingError, waitFor } from './wait-for';

type Namespace = {
  readonly pid: number;
  /** The command prefix that enters the network namespace. */
  readonly enter: readonly string[];
  /** Runs a shell script in the namespace and returns its output. Throws if a command fails. */
  readonly run: (script: string) => Promise<string>;
};
type Sandbox = { readonly group: ProcessGroup; readonly dir: string; readonly signal: AbortSignal };
/** Ports that the node binds to `forwardAddress`, a loopback address, are relayed to the real host. */
type HostSpec = { readonly name: string; readonly forwardAddress: string };
export type NodeNetworks = Awaited<ReturnType<typeof startNodeNetworks>>;

/** This range is reserved for documentation (RFC 5737), so it hides no real destination. */
const LAN_PREFIX = '198.51.100';
const ROUTER_ADDRESS = `${LAN_PREFIX}.254`;
/** A program that fails exits, so this limit only has to cover a very busy computer. */
const WAIT = { timeoutMs: 300_000, everyMs: 20 };

/** pasta drops capabilities before it opens the namespace, so the process that holds the namespace must have none. */
const ROUTER_SCRIPT = `ip link set lo up
ip link add lan up address 02:00:00:00:00:fe type bridge
ip address add ${ROUTER_ADDRESS}/24 dev lan
echo 1 >/proc/sys/net/ipv4/ip_forward
exec setpriv --bounding-set=-all --inh-caps=-all sh -c 'echo started; exec sleep infinity'`;

/** A private /run keeps the sockets of wireguard-go apart. /etc/resolv.conf is often a link into /run. */
const HOST_SCRIPT = `file=$(realpath -m /etc/resolv.conf)
resolvers=$(cat "$file" || true)
mount -n -t tmpfs -o mode=755 tmpfs /run
mkdir /run/netns
case $file in /run/*) mkdir -p "$(dirname "$file")"; echo "$resolvers" >"$file" ;; esac
ip link set lo up
echo started
sleep infinity & wait`;

/**
 * Creates the LAN. Check `listMissingForOverlay` first. Everything stops at `close`, or when this process dies.
 *
 * @param dir - The directory for the state and the logs of the network services.
 */
export const startNodeNetworks = async (dir: string, { executable } = LOCAL_BINARIES) => {
  const closing = new AbortController();
  const sandbox = { group: createProcessGroup(), dir, signal: closing.signal };
  const unshare = ['unshare', ...getUserNamespaceOptions(), '--net'];
  const router = await createNamespace(sandbox, [...unshare, 'sh', '-ec', ROUTER_SCRIPT]);
  const hosts = new Map<string, Awaited<ReturnType<typeof startHost>>>();
  let hostCount = 0;
  return {
    /** The default gateway of the hosts. For a guest, a server that listens here is an outside server. */
    router: { ...router, address: ROUTER_ADDRESS },
    /** Creates a host and starts its network service. The node's daemon needs the host's `env`. */
    addHost: async (spec: HostSpec) => {
      hostCount += 1;
      const host = await startHost({ ...sandbox, dir: path.join(dir, spec.name) }, router, {
        ...spec,
        number: hostCount,
        quorated: executable('quorated'),
      });
      hosts.set(spec.name, host);
      return host;
    },
    host: (name: string) => {
      const host = hosts.get(name);
      if (host === undefined) throw new Error(`node ${name} has no simulated host`);
      return host;
    },
    /** Connects the LAN to the real host's network. Throws an error with the reason if that is impossible. */
    connectOutside: () => connectOutside(sandbox, router),
    logs: (linesEach: number): string[] =>
      [...hosts].map(([name, host]) => `===== network service of ${name}\n${lastLines(host.output(), linesEach)}`),
    close: async (): Promise<void> => {
      closing.abort();
      await sandbox.group.killAll();
    },
  };
};

const start = ({ group, dir }: Sandbox, logName: string, command: readonly string[]): Child =>
  group.start({ command, env: networkEnv(), logFile: path.join(dir, `${logName}.log`), deathSignal: 'SIGKILL' });

const waitUntilStarted = (child: Child, name: string, isStarted: () => boolean | Promise<boolean>) =>
  waitFor(
    () => {
      if (child.exit() !== null) throw new StopWaitingError(`${name} failed: ${lastLines(child.output(), 5)}`);
      return isStarted();
    },
    { ...WAIT, description: `${name} to start` },
  );

const runScript = async (enter: readonly string[], script: string): Promise<string> =>
  expectSuccess(script, await runCommand([...enter, 'sh', '-ec', script], { env: networkEnv() })).stdout;

const createNamespace = async (sandbox: Sandbox, command: readonly string[]): Promise<Namespace> => {
  const holder = start(sandbox, 'namespace', command);
  await waitUntilStarted(holder, 'a network namespace', () => holder.output().includes('started'));
  const user = process.getuid?.() === 0 ? [] : ['--user', '--preserve-credentials'];
  const enter = ['nsenter', `--target=${holder.pid}`, '--net', ...user];
  return { pid: holder.pid, enter, run: (script) => runScript(enter, script) };
};

const startHost = async (
  sandbox: Sandbox,
  router: Namespace,
  spec: HostSpec & { readonly number: number; readonly quorated: string },
) => {
  const { dir, group, signal } = sandbox;
  const address = `${LAN_PREFIX}.${spec.number}`;
  const runDir = path.join(dir, 'run');
  const socketPath = path.join(runDir, 'service.sock');
  rmSync(runDir, { recursive: true, force: true });
  mkdirSync(runDir, { recursive: true });
  const { pid, enter, run } = await createNamespace(sandbox, [
    ...router.enter,
    'unshare',
    ...HOST_NAMESPACES,
    'sh',
    '-ec',
    HOST_SCRIPT,
  ]);
  await router.run(`ip link add host${spec.number} up master lan type veth peer name eth0 netns ${pid}`);
  await run(`ip address add ${address}/24 dev eth0; ip link set eth0 up; ip route add default via ${ROUTER_ADDRESS}`);

  void relayBoundPorts(
    { pid, address: spec.forwardAddress },
    { group, dir, clientSide: [], serverSide: enter },
    signal,
  );
  // A local name server, such as systemd-resolved, must also be reachable from the simulated host.
  for (const server of getServers().filter((candidate) => candidate.startsWith('127.')))
    for (const protocol of ['tcp', 'udp'] as const)
      startRelay({ protocol, address: server, port: 53 }, { group, dir, clientSide: enter, serverSide: [] });

  const enterAll = [...enter, '--mount', `--pid=/proc/${pid}/ns/pid_for_children`];
  const args = ['network-service', '--state-dir', path.join(dir, 'state'), '--run-dir', runDir];
  const startService = async (): Promise<Child> => {
    rmSync(socketPath, { force: true });
    const child = start(sandbox, 'service', [...enterAll, process.execPath, spec.quorated, ...args]);
    await waitUntilStarted(child, `the network service of ${spec.name}`, () => existsSync(socketPath));
    return child;
  };
  let service = await startService();
  return {
    /** The address of the host's eth0. */
    address,
    runDir,
    enter,
    /** Runs a shell script that sees the same network, mounts and PIDs as the service. */
    run: (script: string) => runScript(enterAll, script),
    env: {
      QUORATE_NODE__FORWARD_ADDRESS: spec.forwardAddress,
      QUORATE_NODE__NETWORK__ADDRESS: address,
      QUORATE_NODE__NETWORK__SERVICE_DIR: runDir,
      QUORATE_NODE__NETWORK__NAMESPACE_PID: String(pid),
      QUORATE_NODE__NETWORK__ALLOW_FALLBACK: 'true',
    },
    output: () => service.output(),
    /** Returns the PID of the process that has started the service. */
    pid: () => service.pid,
    /** Kills only the service. Its namespaces and programs keep running. */
    killService: async (): Promise<void> => {
      sendSignal(-service.pid, 'SIGKILL');
      await service.exited;
    },
    startService: async (): Promise<void> => {
      service = await startService();
    },
  };
};

const connectOutside = async (sandbox: Sandbox, router: Namespace): Promise<void> => {
  if (!hasNetworkProgram('pasta')) throw new Error('pasta is not installed (sudo apt install passt)');
  if ((await runScript([], 'ip -4 route show default')) === '') throw new Error('this host has no default route');
  const hostAddresses = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .flatMap(({ family, address }) => (family === 'IPv4' ? [address] : []));
  // Debian 12's pasta sends TCP segments without flags. NAT skips them, and the router would answer with a reset.
  await router.run(`nft 'table ip outside {
    chain input { type filter hook input priority filter; ct state invalid drop; }
    chain forward { type filter hook forward priority filter; oifname out0 ip daddr { ${hostAddresses.join(', ')} } drop; }
    chain postrouting { type nat hook postrouting priority srcnat; oifname out0 masquerade; }
  }'`);
  // By default, pasta forwards ports in both directions and maps the gateway's address to the host's loopback.
  const isolation = ['--no-map-gw', ...['-t', '-u', '-T', '-U'].flatMap((option) => [option, 'none'])];
  const target =
    process.getuid?.() === 0 ? ['--runas', '0', '--netns', `/proc/${router.pid}/ns/net`] : [String(router.pid)];
  const options = ['--foreground', '--quiet', '--ipv4-only', '--config-net', '--ns-ifname', 'out0'];
  const pasta = start(sandbox, 'pasta', ['pasta', ...options, ...isolation, ...target]);
  await waitUntilStarted(pasta, 'pasta', async () => (await router.run('ip route show default')) !== '');
};
