/** Sets up replicated storage with Ceph 20 from Debian 14 (forky), on a separate storage network, and fails one host. */
import { CEPH_MONITOR_PORT } from '@quorate/core/storage/ceph';
import { expect, it, onTestFinished } from 'vitest';
import { createStorageCluster, POLL, type StorageCluster, WAIT } from './storage-cluster';
import { failOver, setUpStorage } from './storage-steps';
import { INSTALLATION, step, usePackages } from './test-hosts';

/** The second subnet shares the link of the first one, so a partition cuts both. */
const NETWORK = '10.1.0.0/24';
const getStorageAddress = (index: number): string => `10.1.0.${index + 10}`;

const getPackages = usePackages();

const checkNetwork = async ({ members }: StorageCluster): Promise<string> => {
  for (const [index, { host }] of members.entries()) {
    const address = getStorageAddress(index);
    const sockets = await host.runOrThrow("ss --no-header --listening --tcp --numeric --processes | grep '\"ceph-'");
    expect(sockets).toContain(`${address}:${CEPH_MONITOR_PORT} `);
    expect(new Set(sockets.match(/\S+(?=:\d+ )/g))).toEqual(new Set([address]));
    // Once a host has reported its address in the storage network, only that address is admitted.
    const next = (index + 1) % members.length;
    const canConnectFrom = async (source: string) =>
      (await host.run(`nc -z -w 3 -s ${source} ${getStorageAddress(next)} ${CEPH_MONITOR_PORT}`)).code === 0;
    expect(await canConnectFrom(address)).toBe(true);
    await expect.poll(() => canConnectFrom(host.address), POLL).toBe(false);
  }
  return `Ceph uses only ${NETWORK}`;
};

it('enables Ceph 20 on a storage network, and survives the partition of a host', INSTALLATION, async () => {
  const cluster = await createStorageCluster(getPackages(), { suite: 'forky', hasBlankHost: false });
  onTestFinished(async ({ task }) => {
    try {
      if (task.result?.state === 'fail') await cluster.printLogs();
    } finally {
      await cluster.close();
    }
  }, WAIT.timeoutMs);

  await step('set up', async () => {
    await cluster.install();
    for (const [index, { host }] of cluster.members.entries())
      await host.runOrThrow(`ip address add ${getStorageAddress(index)}/24 dev eth0`);
    await setUpStorage(cluster, `--network ${NETWORK}`);
    const { network, release, problems } = await cluster.waitUntilHealthy();
    expect(network).toBe(NETWORK);
    expect(release?.version).toMatch(/^20\./);
    return `Ceph ${release?.version} has these problems: ${JSON.stringify(problems.map(({ message }) => message))}`;
  });
  await step('check the network', () => checkNetwork(cluster));
  // The monitor with the lowest address is the leader.
  const [victim] = cluster.members;
  await step(`partition ${victim.name}`, () => failOver(cluster, victim, victim.host.setPartitioned));
  await step('verify', () => cluster.verify());
});
