/**
 * A cluster for drills with the Debian guest: two nodes with network services, two bridges that span both nodes, a DHCP
 * server, and a mirror that serves the guest as the catalog image `debian/12`.
 */
import { createHash } from 'node:crypto';
import { createReadStream, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pipeline } from 'node:stream/promises';
import { vmKind } from '@quorate/core/api/vms';
import { afterAll, afterEach, beforeAll } from 'vitest';
import { type Cluster, createCluster } from '../harness/cluster';
import { networkEnv } from '../harness/overlay-requirements';
import { childEnv, executable, repoRoot, testDir } from '../harness/paths';
import { createProcessGroup, type ProcessGroup } from '../harness/processes';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';

/** The disk that `scripts/debian-guest/build.sh` builds. */
export const DEBIAN_IMAGE = path.join(repoRoot(), '.quorate/tools/debian-guest.qcow2');
/** The time limit for one boot or one command. Emulation on a busy host is slow. */
export const STEP_MS = 600_000;
/** The subnet of the network `lan`, which uses DHCP. */
export const LAN_PREFIX = '192.168.7';
/** The subnet of the network `office`, which has static addresses. Address 1 is its name server. */
export const OFFICE_PREFIX = '192.168.8';

const BLOCK = 187;
const LOG_LINES = 40;
const MIRROR_URL = `http://10.99.${BLOCK}.200/`;
const MIRROR_SCRIPT = `
const { createReadStream, existsSync, statSync } = require('node:fs');
require('node:http').createServer((request, response) => {
  const file = process.argv[1] + new URL(request.url, 'http://mirror').pathname;
  if (!existsSync(file)) return response.writeHead(404).end();
  createReadStream(file).pipe(response.writeHead(200, { 'content-length': statSync(file).size }));
}).listen(80);
`;

const config = {
  node: { enabled: true, accel: 'tcg', network: { allow_fallback: true } },
  workers: { backup: { enabled: false, copies: false } },
};

const enterNode = (cluster: Cluster, index: number) => cluster.namespaces?.getNetwork(index).enter ?? [];
const runOnNode = (cluster: Cluster, index: number, command: readonly string[]) =>
  runCommand([...enterNode(cluster, index), ...command], { env: childEnv(), timeoutMs: STEP_MS });

const getServiceDir = (clusterDir: string, index: number): string => path.join(clusterDir, `network-${index}`);

/** Starts each node's network service in the node's own network namespace, with a private /run and private PIDs. */
const startNetworkServices = (cluster: Cluster, group: ProcessGroup): void => {
  const script = 'mount -n -t tmpfs -o mode=755 tmpfs /run; mkdir /run/netns; "$@" & wait';
  const isolate = ['unshare', '--pid', '--mount-proc', '--kill-child', 'sh', '-ec', script, 'sh'];
  for (const index of cluster.replicas.keys()) {
    const dir = getServiceDir(cluster.dir, index);
    mkdirSync(dir);
    const service = [executable('quorated'), 'network-service', '--state-dir', `${dir}-state`, '--run-dir', dir];
    const command = [...enterNode(cluster, index), ...isolate, process.execPath, ...service];
    group.start({ command, env: networkEnv(), logFile: `${dir}.log`, deathSignal: 'SIGKILL' });
  }
};

/** Creates br0 and br1 on both nodes, and links them. The first node has address 1 in each subnet. */
const createBridges = async (cluster: Cluster): Promise<void> => {
  const ip = async (node: number, args: string) =>
    expectSuccess(`ip ${args}`, await runOnNode(cluster, node, ['ip', ...args.split(' ')]));
  const otherNamespace = enterNode(cluster, 1).at(-1)?.replace('--net=', '');
  for (const [index, prefix] of [LAN_PREFIX, OFFICE_PREFIX].entries()) {
    await ip(0, `link add uplink${index} type veth peer name uplink${index} netns ${otherNamespace}`);
    for (const node of [0, 1]) {
      await ip(node, `link add br${index} up type bridge`);
      await ip(node, `link set uplink${index} master br${index} up`);
    }
    await ip(0, `address add ${prefix}.1/24 dev br${index}`);
  }
};

/** Writes a directory with the layout of Debian's image server. */
const writeMirror = async (root: string): Promise<void> => {
  const dir = path.join(root, 'bookworm/latest');
  const imageName = 'debian-12-generic-amd64.qcow2';
  mkdirSync(dir, { recursive: true });
  symlinkSync(DEBIAN_IMAGE, path.join(dir, imageName));
  const hash = createHash('sha512');
  await pipeline(createReadStream(DEBIAN_IMAGE), hash);
  writeFileSync(path.join(dir, 'SHA512SUMS'), `${hash.digest('hex')}  ${imageName}\n`);
};

export type GuestCluster = ReturnType<typeof useGuestCluster>;

/** Registers Vitest hooks that start the cluster before the tests and stop it afterwards. A failure keeps its files. */
export const useGuestCluster = (name: string) => {
  let cluster: Cluster;
  let hasFailed = false;
  const helpers = createProcessGroup();
  const file = (fileName: string) => path.join(cluster.dir, fileName);
  const run = (command: readonly string[]) => runOnNode(cluster, 0, command);
  const query = (procedure: string, input: object) => cluster.replica(0).query(procedure, input);
  const getVm = async (vm: string) => vmKind.resourceSchema.parse(await query('vms.get', { name: vm }));
  const getVmStatus = async (vm: string) => (await getVm(vm)).status;
  const quorate = async (args: string, stdin = ''): Promise<string> => {
    const result = await cluster.replica(0).quorate(args.split(' '), { timeoutMs: STEP_MS, stdin });
    return expectSuccess(`quorate ${args}`, result).stdout;
  };

  const startServers = (): void => {
    const start = (logName: string, command: readonly string[]) =>
      helpers.start({ command, env: childEnv(), logFile: file(logName), deathSignal: 'SIGKILL' });
    const dnsmasq = ['dnsmasq', '--no-daemon', '--conf-file=/dev/null', '--port=0', '--interface=br0'];
    const dhcp = [`--dhcp-range=${LAN_PREFIX}.100,${LAN_PREFIX}.200`, `--dhcp-leasefile=${file('leases')}`];
    start('dnsmasq.log', [...enterNode(cluster, 0), ...dnsmasq, ...dhcp]);
    const enterOperator = cluster.namespaces?.enterOperator ?? [];
    start('mirror.log', [...enterOperator, process.execPath, '--eval', MIRROR_SCRIPT, file('mirror')]);
  };

  beforeAll(async () => {
    if ((statSync('/dev/net/tun').mode & 0o006) !== 0o006)
      throw new Error('NIC hot-plug requires the mode that udev normally sets. Run "sudo chmod 666 /dev/net/tun".');
    const layout = { count: 2, founders: 2, block: BLOCK, isolated: true, wholeLoopback: true };
    const dir = testDir(name);
    const getDaemonEnv = (index: number) => ({ QUORATE_NODE__NETWORK__SERVICE_DIR: getServiceDir(dir, index) });
    cluster = await createCluster({ ...layout, dir, config, getDaemonEnv });
    startNetworkServices(cluster, helpers);
    await Promise.all([cluster.bootstrap(), createBridges(cluster), writeMirror(file('mirror'))]);
    startServers();
    for (const key of ['key', 'new-key'])
      expectSuccess('ssh-keygen', await run(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', file(key)]));
    await waitFor(async () => (await quorate('node list')).match(/ ready/g)?.length === 2, {
      timeoutMs: STEP_MS,
      everyMs: 1_000,
      description: 'both nodes to be ready',
    });
    await quorate(`image catalog set debian --url ${MIRROR_URL}`);
    await quorate('network create lan --bridge br0');
    const addresses = `--cidr ${OFFICE_PREFIX}.0/24 --range ${OFFICE_PREFIX}.50-${OFFICE_PREFIX}.99`;
    const settings = `--dns ${OFFICE_PREFIX}.1 --search-domains office.example --mtu 1400`;
    await quorate(`network create office --bridge br1 ${addresses} ${settings}`);
  }, STEP_MS);
  afterEach(({ task }) => {
    if (task.result?.state !== 'fail') return;
    hasFailed = true;
    process.stderr.write(`\n${cluster.logs(LOG_LINES)}\n`);
  });
  afterAll(async () => {
    await helpers.killAll();
    await cluster?.close({ keepFiles: hasFailed });
  }, STEP_MS);

  return {
    /** Returns the path of a scratch file. `key` and `new-key` are SSH key pairs. */
    file,
    /** Runs the CLI with space-separated arguments and returns its output. Throws if the command fails. */
    quorate,
    query,
    getVm,
    getVmStatus,
    /** Runs a command on the first node, which can reach every guest. */
    run,
    /** Returns the address that the DHCP server has leased to the VM's NIC in the network `lan`. */
    waitForLease: async (vm: string): Promise<string> => {
      const mac = (await getVmStatus(vm)).nics.find(({ network }) => network === 'lan')?.mac;
      const find = () => new RegExp(`${mac} (\\S+)`).exec(readFileSync(file('leases'), 'utf8'))?.[1];
      return waitFor(find, { timeoutMs: STEP_MS, everyMs: 500, description: `a DHCP lease for ${vm}` });
    },
  };
};
