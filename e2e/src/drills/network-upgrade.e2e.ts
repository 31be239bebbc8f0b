/**
 * Upgrades a cluster whose Linux guests are in a NAT network of the earlier release. The guests must stay connected to
 * that release's switch, and must then join the overlay network with their addresses and their memory.
 */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { withCurrentResponseNames } from '@quorate/core/versions/legacy-names';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildEarlierRelease, EARLIER_RELEASE, hasEarlierRelease } from '../harness/earlier-release';
import { addLinuxImage, hasLinuxImage, LINUX_GUEST, openGuestShell } from '../harness/linux-guests';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { childEnv, executable, testDir } from '../harness/paths';
import { sendSignal } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';

const POLL = { timeout: 90_000, interval: 200 };
const PAGE = 'Hello from';
const buildDir = testDir('network-upgrade-earlier');
/** Null once this checkout's version is installed. */
let earlierDist: string | null = '';
const binaries = {
  executable: (name: 'quorated' | 'quorate') =>
    earlierDist === null ? executable(name) : path.join(earlierDist, `${name}.mjs`),
  childEnv: (...args: Parameters<typeof childEnv>) =>
    Object.fromEntries(
      Object.entries(childEnv(...args)).filter(([name]) => earlierDist === null || !name.includes('__NETWORK__')),
    ),
  translateResponse: withCurrentResponseNames,
};
const canRun = hasQemu() && hasEarlierRelease() && hasLinuxImage() && canRunOverlay();

describe.runIf(canRun)(`the NAT networks of ${EARLIER_RELEASE.version}`, { timeout: 240_000 }, () => {
  const config = { node: { enabled: true, accel: 'tcg' } };
  const options = { count: 1, founders: 1, block: 174, story: true, overlay: true, binaries, config };
  const getCluster = useCluster('network-upgrade', options);
  const hosts = createNodeHosts();
  const replica = () => getCluster().replica(0);
  const vms = () => createVmHelpers(replica());
  const guest = (name: string) => openGuestShell(getCluster().dir, name);
  const findSwitches = () => findNodeProcesses(getCluster().dir).filter(({ dir }) => dir.endsWith('/node/networks'));
  const expectPage = (host: string) =>
    expect.poll(() => guest('client').run(`timeout 3 wget -qO- ${host}`), POLL).toContain(PAGE);
  const expectForward = () => {
    const url = `http://${replica().address.clientHost}:18174/`;
    const request = () => fetch(url, { headers: { connection: 'close' }, signal: AbortSignal.timeout(3_000) });
    return expect.poll(async () => (await request()).text(), POLL).toContain(PAGE);
  };
  let address = '';

  beforeAll(async () => {
    earlierDist = await buildEarlierRelease(buildDir);
  }, 240_000);
  afterAll(async () => {
    await hosts.close();
    rmSync(buildDir, { recursive: true, force: true });
  });

  it('connect two guests on the earlier release', async () => {
    await getCluster().bootstrap();
    await vms().waitForNodeState('quorate-0', 'ready');
    await addLinuxImage(replica());
    for (const name of ['web', 'client']) await vms().task('create', { ...LINUX_GUEST, name });
    for (const name of ['web', 'client']) await guest(name).signIn();
    await guest('web').run('start-web');
    address = (await vms().vm('web')).nics[0]?.address ?? '';
    await expectPage(address);
    await vms().task('snapshot', { name: 'web', snapshot: 'serving' });
  });

  it('keep their switch after the upgrade, next to a VM in the overlay network', async () => {
    const before = findSwitches();
    expect(before).toHaveLength(1);
    await replica().stop();
    earlierDist = null;
    replica().start();
    await replica().waitReady({ timeoutMs: POLL.timeout });
    await hosts.add(getCluster(), 'host-a');
    await vms().waitForNodeState('host-a', 'ready');
    const created = { name: 'new', image: 'tiny', memoryBytes: 2 ** 24, node: 'quorate-0' };
    await vms().task('create', created);
    await expectPage(address);
    expect(findSwitches()).toEqual(before);
    expectSuccess('the new forward', await replica().quorate('vm nic set web 0 --forward 18174:80'.split(' ')));
    await expectForward();
  });

  it('get a new switch if the switch is killed', async () => {
    for (const { pid } of findSwitches()) sendSignal(pid, 'SIGKILL');
    await expectPage(address);
  });

  it('become an overlay network when guests are live-migrated or reverted to their saved memory', async () => {
    await vms().task('migrate', { name: 'client', node: 'host-a', liveOnly: true });
    await vms().task('revert', { name: 'web', snapshot: 'serving' });
    await expectPage(address);
    await expectPage('web.default.internal');
    await expectForward();
    // Both guests still have an MTU of 1500.
    await guest('web').run('head -c 500000 /dev/zero >~/www/large');
    expect(await guest('client').run(`timeout 30 wget -qO- ${address}/large | wc -c`)).toBe('500000');
    await expect.poll(findSwitches, POLL).toEqual([]);
  });

  it('give a restarted guest its address and the MTU of the overlay network', async () => {
    for (const procedure of ['stop', 'start']) await vms().task(procedure, { name: 'web' });
    await guest('web').signIn();
    expect(await guest('web').run('start-web >/dev/null; cat /sys/class/net/eth0/mtu')).toBe('1370');
    await expectPage(address);
    await expectForward();
  });
});
