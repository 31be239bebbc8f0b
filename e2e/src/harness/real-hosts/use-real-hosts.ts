/**
 * Provides a test cluster whose nodes are emulated Debian hosts with KVM, systemd and the packaged agent. The replica
 * runs natively, because it would be too slow under emulation. See "Real hosts" in e2e/README.md.
 */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { HostSchema } from '@quorate/core/api/hosts';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { afterAll, afterEach } from 'vitest';
import type { Cluster } from '../cluster';
import { lastLines } from '../log-lines';
import { createVmHelpers } from '../node-host';
import { createProcessGroup } from '../processes';
import { type TestClusterOptions, useCluster } from '../test-cluster';
import { waitFor } from '../wait-for';
import { buildSystemDisk, createEmulatedHost, type EmulatedHost, type HostOptions } from './emulated-host';
import { STEP_TIMEOUT_MS } from './host-shell';
import { type NfsServer, type RealNode, toNfsServer, toNode } from './roles';

type NodeOptions = HostOptions & {
  /** The `node` section of the agent's configuration. */
  readonly node?: Readonly<Record<string, unknown>>;
  /** Runs the network service, which VMs in overlay networks require. It is masked by default, to save CPU time. */
  readonly overlay?: boolean;
};

export type RealHosts = {
  readonly cluster: Cluster;
  /** Boots a host that has the packages installed but has not joined the cluster. */
  readonly addHost: (name: string, options?: HostOptions) => Promise<EmulatedHost>;
  /** Boots a host, joins it to the bootstrapped cluster with `quorated agent`, and waits until the node is ready. */
  readonly addNode: (name: string, options?: NodeOptions) => Promise<RealNode>;
  /** Boots a host that runs only Linux's NFS server. */
  readonly addNfsServer: (name?: string) => Promise<NfsServer>;
  /** Polls like `waitFor`, with a timeout for emulated hosts. Fails immediately if an emulator exits unexpectedly. */
  readonly waitFor: <T>(check: () => T | Promise<T>, description: string) => Promise<NonNullable<T>>;
};

/** The last octet of the first host's address. The replicas have lower addresses in the same subnet. */
const FIRST_HOST_OCTET = 101;
const DIAGNOSTICS_TIMEOUT_MS = 30_000;
const DIAGNOSTICS_SCRIPT = `set +e; ps -eLo pid,stat,time,wchan:30,comm; cat /proc/mounts /proc/locks
  tail /sys/kernel/debug/sunrpc/rpc_clnt/*/tasks /proc/fs/nfsd/clients/*/* /var/lib/quorate/node/*/*/*.log
  if [ -d /run/systemd/system ]; then journalctl --no-pager; else dmesg; fi`;

/**
 * Registers Vitest hooks like `useCluster`. A test also fails if an emulator has exited unexpectedly. After the first
 * failure, each host's journal and state are saved as `diagnostics.log` in its directory.
 *
 * @returns A getter for the cluster and its hosts, to be called inside a test.
 */
export const useRealHosts = (
  testName: string,
  options: Omit<TestClusterOptions, 'count' | 'isolated'> & { readonly count?: number },
): (() => RealHosts) => {
  const getCluster = useCluster(testName, { count: 1, ...options, isolated: true });
  const group = createProcessGroup();
  const crashed = new AbortController();
  const hosts: EmulatedHost[] = [];
  let nextOctet = FIRST_HOST_OCTET;
  let systemDir: Promise<string> | undefined;
  let diagnostics: Promise<unknown> | undefined;
  afterEach(async ({ task }) => {
    if (task.result?.state === 'fail') diagnostics ??= Promise.all(hosts.map(saveDiagnostics));
    await diagnostics;
    crashed.signal.throwIfAborted();
  });
  afterAll(() => group.killAll());

  return () => {
    const cluster = getCluster();
    const addHost: RealHosts['addHost'] = async (name, hostOptions) => {
      systemDir ??= buildSystemDisk(path.join(cluster.dir, 'system'));
      const host = await createEmulatedHost(group, {
        ...hostOptions,
        name,
        address: cluster.replica(0).address.host.replace(/\d+$/, String(nextOctet++)),
        dir: path.join(cluster.dir, name),
        systemDir: await systemDir,
        enterLan: requireLan(cluster),
        onCrash: (error) => crashed.abort(error),
      });
      hosts.push(host);
      await host.powerOn();
      return host;
    };
    return {
      cluster,
      addHost,
      addNode: async (name, nodeOptions = {}) => joinCluster(cluster, await addHost(name, nodeOptions), nodeOptions),
      addNfsServer: async (name = 'nfs') =>
        toNfsServer(await addHost(name, { init: '/usr/local/sbin/nfs-server.sh', memoryBytes: 2 ** 30 })),
      waitFor: (check, description) =>
        waitFor(check, { description, timeoutMs: STEP_TIMEOUT_MS, everyMs: 1_000, signal: crashed.signal }),
    };
  };
};

const requireLan = ({ namespaces }: Cluster): readonly string[] => {
  if (namespaces === null) throw new Error('emulated hosts require a cluster with network namespaces');
  return namespaces.enterOperator;
};

const joinCluster = async (cluster: Cluster, host: EmulatedHost, { node, overlay }: NodeOptions): Promise<RealNode> => {
  const replica = cluster.replica(0);
  const { invitation } = CreateJoinTokenOutputSchema.parse(await replica.mutate('joinTokens.create', { kind: 'node' }));
  const units = overlay ? 'quorate-network quorate-agent' : 'quorate-agent';
  const script = `cat >/etc/quorate/quorate.yaml
    echo 'JOIN=--invite ${invitation}' >/run/quorate-join
    ${overlay ? '' : 'ln -s /dev/null /etc/systemd/system/quorate-network.service'}
    systemctl --root / enable ${units}; systemctl start ${units}
    rm /run/quorate-join; sync -f /`;
  // JSON is valid YAML.
  await host.run(script, { stdin: JSON.stringify({ node: { accel: 'kvm', ...node } }) });
  await createVmHelpers(replica).waitForNodeState(host.name, 'ready');
  // The host service can start long after the agent on an emulated CPU.
  const hasReport = async () => HostSchema.parse(await replica.query('hosts.get', { name: host.name })).report !== null;
  await waitFor(hasReport, { description: `a report of ${host.name}`, timeoutMs: STEP_TIMEOUT_MS, everyMs: 2_000 });
  return toNode(host);
};

const saveDiagnostics = async (host: EmulatedHost): Promise<void> => {
  const file = path.join(host.dir, 'diagnostics.log');
  const text = await host
    .run(DIAGNOSTICS_SCRIPT, { timeoutMs: DIAGNOSTICS_TIMEOUT_MS })
    .catch((error: Error) => `${host.readConsole()}\n${error.message}`);
  writeFileSync(file, text);
  process.stderr.write(`\n===== ${host.name} (${file})\n${lastLines(text, 30)}\n`);
};
