/**
 * Measures how long a node with 1,000 ports takes to enforce a changed security group, and whether the change drops
 * allowed packets. The time runs from resolving the selectors until a packet passes, and excludes etcd and the agent.
 */
import { randomUUID } from 'node:crypto';
import path from 'node:path';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { parseSecurityRule } from '@quorate/core/networks/security-rules';
import { startTraffic } from '@quorate/network/firewall/testing/traffic';
import { findSkipReason } from '@quorate/network/testing/namespaces';
import { setTestGroups, startTestNetwork, type TestNetwork } from '@quorate/network/testing/test-network';
import { repoRoot } from '../harness/paths';
import { type Benchmark, notMeasured, type ResultRow, rowWithLimit } from './benchmark';
import { bundle } from './network-cpu';
import { formatMs, median } from './stats';

const LABEL = 'Security group change among 1,000 ports';
const PORTS = 1_000;
const GROUPS = 10;
const CHANGES = 20;
const project = 'default';

export const firewallBenchmark: Benchmark = {
  name: 'firewall',
  run: async ({ dir }) => {
    // Without root, the kernel limits the size of an nftables transaction.
    const reason = process.getuid?.() === 0 ? findSkipReason() : 'requires root';
    if (reason !== null) return [notMeasured(LABEL, reason)];
    const serviceFile = path.join(dir, 'service.cjs');
    await bundle(path.join(repoRoot(), 'packages/network/src/testing/service-main.ts'), serviceFile);
    const network = await startTestNetwork({ hostCount: 1, serviceFile });
    return measureChanges(network).finally(network.stop);
  },
};

/** Fills the host with TAP devices that no guest has opened. */
const addIdlePorts = async ({ host, overlay, apply }: TestNetwork): Promise<void> => {
  const { state, shIn } = host(1);
  const commands: string[] = [];
  for (let index = state.ports.length; index < PORTS; index += 1) {
    const mac = `52:54:00:01:${String(index).padStart(4, '0').replace(/../, '$&:')}`;
    const address = `10.92.${1 + (index >> 8)}.${index & 255}`;
    overlay.members.push({ vm: `vm${index}`, mac, address, selectors: [] });
    state.ports.push({ vmId: randomUUID(), tap: `tap${index}`, mac, address, network: overlay.name, forwards: [] });
    commands.push(`tuntap add tap${index} mode tap`, `link set tap${index} up master br0`);
  }
  await apply();
  await shIn('network-1', `echo '${commands.join('\n')}' | ip -batch -`);
};

const measureChanges = async (network: TestNetwork): Promise<ResultRow[]> => {
  const client = await network.addGuest('client', 1);
  const server = await network.addGuest('server', 1);
  await addIdlePorts(network);
  const vms = network.host(1).state.ports.map(({ mac, address }, index) => ({
    project,
    labels: { tier: String(index % GROUPS) },
    nics: [{ network: DEFAULT_NETWORK, mac, address, forwards: [] }],
  }));
  /** Each group admits the 100 VMs of the previous tier. */
  const setRules = (isOpen: boolean): Promise<void> => {
    const groups = Array.from({ length: GROUPS }, (_, tier) => {
      const services = ['tcp:80', isOpen ? 'udp:80,8080' : 'udp:80'];
      const inbound = services.map((service) => parseSecurityRule(`${service} from tier=${tier}`, 'inbound'));
      return {
        name: `tier${tier}`,
        project,
        spec: { selector: `tier=${(tier + 1) % GROUPS}`, inbound, outbound: null },
      };
    });
    setTestGroups(network.overlay, groups, vms);
    return network.apply();
  };
  await setRules(false);
  const { address } = server;
  const [traffic] = await Promise.all([startTraffic(client, []), startTraffic(server, [address])]);
  await traffic.startLoad(address);
  const timesMs: number[] = [];
  for (let change = 0; change < CHANGES; change += 1) {
    const startedMs = performance.now();
    const opening = traffic.waitUntilOpen(address, 8_080).finally(() => timesMs.push(performance.now() - startedMs));
    const [wasOpened] = await Promise.all([opening, setRules(true)]);
    await setRules(false);
    const [isOpen] = await traffic.probe([{ protocol: 'udp', address, port: 8_080, isExpected: false }]);
    if (!wasOpened || isOpen) throw new Error('a change of the rules did not take effect');
  }
  const { opened, lost, leaked } = await traffic.stopLoad();
  const none = { limit: 0, format: String, note: `of ${opened}` };
  const note = `slowest of ${CHANGES}; median ${formatMs(median(timesMs))}`;
  return [
    rowWithLimit(LABEL, Math.max(...timesMs), { limit: 1_000, format: formatMs, note }),
    rowWithLimit('Allowed connections dropped during the changes', lost, none),
    rowWithLimit('Denied packets delivered during the changes', leaked, none),
  ];
};
