/**
 * Measures a node's CPU time for one more VM in a small and in a large network, and the CPU time of an idle network
 * service. This process takes the agent's place with the agent's own code for receiving, storing and passing on a
 * state.
 */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { type Member, StateUpdateSchema } from '@quorate/core/networks/network-state';
import { parseSecurityRule } from '@quorate/core/networks/security-rules';
import { findSkipReason } from '@quorate/network/testing/namespaces';
import { setTestGroups, startTestNetwork, type TestNetwork } from '@quorate/network/testing/test-network';
import { repoRoot } from '../harness/paths';
import { type Benchmark, notMeasured, rowWithLimit } from './benchmark';
import { bundle, PRINT_TICKS, TICKS_PER_SECOND } from './network-cpu';

const SIZES = { small: 50, large: 10_000 };
const ADDED_VMS = { warmUp: 20, measured: 100 };
const IDLE = { networks: 10, settleMs: 5_000, seconds: 60 };
const project = 'default';

export const networkStateBenchmark: Benchmark = {
  name: 'network-state',
  run: async ({ dir }) => {
    // Without root, the kernel limits the size of an nftables transaction.
    const reason = process.getuid?.() === 0 ? findSkipReason() : 'requires root';
    if (reason !== null) return [notMeasured("A node's CPU time for network state", reason)];
    const serviceFile = path.join(dir, 'service.cjs');
    await bundle(path.join(repoRoot(), 'packages/network/src/testing/service-main.ts'), serviceFile);
    const withHost = async (measure: (network: TestNetwork) => Promise<number>): Promise<number> => {
      const network = await startTestNetwork({ hostCount: 1, serviceFile });
      return measure(network).finally(network.stop);
    };
    const rows = [];
    for (const hasGroup of [false, true]) {
      const small = await withHost((network) => measureAddedVm(network, SIZES.small, hasGroup));
      const large = await withHost((network) => measureAddedVm(network, SIZES.large, hasGroup));
      const label = `CPU time for one more VM${hasGroup ? ' that a rule selects' : ''}, 10,000 VMs relative to 50`;
      const note = `${large.toFixed(1)} ms and ${small.toFixed(1)} ms`;
      rows.push(rowWithLimit(label, large / small, { limit: 3, note, format: (ratio) => `${ratio.toFixed(1)} ×` }));
    }
    const format = (share: number) => `${(100 * share).toFixed(1)} % of a core`;
    const label = `Network service with ${IDLE.networks} idle networks`;
    return [...rows, rowWithLimit(label, await withHost(measureIdle), { limit: 0.03, format })];
  },
};

/** Returns the CPU time of the service and all its programs in milliseconds. */
const readCpuMs = async ({ lan }: TestNetwork): Promise<number> =>
  (1_000 * Number(await lan.sh(PRINT_TICKS))) / TICKS_PER_SECOND;

const toMember = (number: number): Member => ({
  vm: `vm-${number}`,
  shortId: number.toString(16).padStart(8, '0'),
  mac: `52:54:00:01:${number.toString(16).padStart(4, '0').replace(/../, '$&:')}`,
  address: `10.92.${1 + Math.floor(number / 250)}.${1 + (number % 250)}`,
  selectors: [],
});

/** Returns the CPU milliseconds for each VM that another node gets. With a group, a local VM admits all those VMs. */
const measureAddedVm = async (network: TestNetwork, size: number, hasGroup: boolean): Promise<number> => {
  const { overlay } = network;
  const { copies, feed, call } = network.host(1);
  await network.addGuest('local', 1);
  overlay.members.push(...Array.from({ length: size - 1 }, (_, number) => toMember(number)));
  const spec = { selector: '', inbound: [parseSecurityRule('tcp:80 from app=web', 'inbound')], outbound: null };
  const nics = overlay.members.map((member) => ({ ...member, network: DEFAULT_NETWORK, forwards: [] }));
  setTestGroups(overlay, hasGroup ? [{ name: 'web', project, spec }] : [], [{ project, labels: { app: 'web' }, nics }]);
  await network.apply();
  const copy = copies.open(overlay.name);
  await copy.save();
  const addVm = async (number: number): Promise<void> => {
    const current = copy.getVersion();
    const version = { ...current, revision: `${size + number}`, digest: `added-${number}` };
    const put = [{ type: 'member', ...toMember(size + number), selectors: overlay.members[0]?.selectors }];
    const update = {
      network: overlay.name,
      sender: 'bench',
      base: current?.digest,
      version,
      put,
      remove: [],
      isLast: true,
    };
    copy.receive(StateUpdateSchema.parse(update));
    const [{ isEnforced }] = await Promise.all([feed(overlay.name), copy.save()]);
    if (!isEnforced) throw new Error(`a VM was not added: ${JSON.stringify(await call('status', null))}`);
    // dnsmasq would otherwise combine the work for several VMs.
    await sleep(20);
  };
  for (let number = 0; number < ADDED_VMS.warmUp; number += 1) await addVm(number);
  const serviceMs = await readCpuMs(network);
  const agent = process.cpuUsage();
  for (let number = 0; number < ADDED_VMS.measured; number += 1) await addVm(ADDED_VMS.warmUp + number);
  const { user, system } = process.cpuUsage(agent);
  return ((await readCpuMs(network)) - serviceMs + (user + system) / 1_000) / ADDED_VMS.measured;
};

/** Returns the share of a core that the service and its programs use, with one guest in each network. */
const measureIdle = async (network: TestNetwork): Promise<number> => {
  await network.addGuest('guest0', 1);
  for (let number = 1; number < IDLE.networks; number += 1)
    await network.addGuest(`guest${number}`, 1, network.addOverlay(`network${number}`));
  await network.apply();
  await sleep(IDLE.settleMs);
  const beforeMs = await readCpuMs(network);
  await sleep(IDLE.seconds * 1_000);
  return ((await readCpuMs(network)) - beforeMs) / (IDLE.seconds * 1_000);
};
