/** The cluster, the faults and the steps that the drills `partial-failures` and `outages` share. */
import { ListIncidentsOutputSchema } from '@quorate/core/api/incidents';
import { afterAll, beforeEach, expect } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import type { HostsOptions } from '../harness/systemd-hosts';
import { runOrThrow } from '../harness/systemd-images';
import { ADMINISTRATOR, openDashboard } from './dashboard';
import { findCephLeader, placeGuests, setUpCluster, waitForNodes } from './ha-cluster';
import { createApi, createStorageCluster, type Member, POLL, type StorageCluster, WAIT } from './storage-cluster';
import { TINY_OPTIONS } from './storage-steps';
import { INSTALLATION, usePackages } from './test-hosts';

export type Repair = () => Promise<unknown>;
/** `victim` leads etcd and Ceph's monitors. The status is read on `witness`. */
export type Roles = { readonly victim: Member; readonly peer: Member; readonly witness: Member };

export const SUBNETS = { management: '10.0.0.0/24', storage: '10.1.0.0/24', both: '10.0.0.0/15' };

/** Creates the cluster before the first test of a file, and removes it after the last. Returns a getter for it. */
export const useFaultCluster = (
  layout: Pick<HostsOptions, 'hasStorageNetwork' | 'hasFirmware'>,
): (() => StorageCluster) => {
  const getPackages = usePackages();
  let cluster: StorageCluster;
  let setUp: Promise<void> | undefined;
  const createCluster = async (): Promise<void> => {
    const options = { ...layout, hasBlankHost: false, hasSystemDisks: true, name: process.env['TEST_HOSTS'] };
    cluster = await createStorageCluster(getPackages(), options);
    await setUpCluster(cluster, getPackages());
    // Reused hosts have their administrator already.
    await cluster.members[0].host.run(`echo '${ADMINISTRATOR.password}' | quorated init --user admin --password-stdin`);
  };
  // Unlike `beforeAll`, this hook does not run if `usePackages` skips the tests.
  beforeEach(() => {
    setUp ??= createCluster();
    return setUp;
  }, INSTALLATION.timeout);
  afterAll(() => (process.env['TEST_KEEP_HOSTS'] === '1' ? cluster?.writes.close() : cluster?.close()), WAIT.timeoutMs);
  return () => cluster;
};

/** Waits until the cluster has recovered from the previous test, and gives one host both leaders. */
export const prepareFault = async (cluster: StorageCluster): Promise<Roles> => {
  await waitForNodes(cluster);
  // The bypass of the previous test ends after five minutes.
  await expect.poll(async () => (await cluster.api.readCluster()).incidents, POLL).toEqual([]);
  await cluster.waitUntilHealthy();
  const victim = await findCephLeader(cluster);
  const [peer, witness] = cluster.members.filter((member) => member !== victim) as [Member, Member];
  await placeGuests(cluster, witness);
  await cluster.api.quorate(`cluster leader --transfer ${victim.name} --yes`);
  return { victim, peer, witness };
};

/** Returns the member's addresses in both networks as an nftables set. */
export const listAddresses = ({ host }: Member): string =>
  `{ ${host.address}, ${host.address.replace('10.0.', '10.1.')} }`;

/** Makes the switch drop the packets of a network that match one of the nftables expressions. */
export const dropPackets = async (
  { bridgeNamespace }: StorageCluster,
  network: keyof typeof SUBNETS,
  matches: readonly string[],
): Promise<Repair> => {
  const nft = (stdin: string) => runOrThrow(['nsenter', `--net=${bridgeNamespace}`, 'nft', '-f', '-'], { stdin });
  const rules = matches.map((match) => `ip saddr ${SUBNETS[network]} ${match} drop`).join('\n');
  await nft(`table bridge faults {\nchain forward {\ntype filter hook forward priority 0\n${rules}\n}\n}\n`);
  return () => nft('flush ruleset');
};

/** Creates, snapshots, backs up and deletes a VM without the victim. */
export const useOtherHosts = async ({ peer, witness }: Roles): Promise<void> => {
  const { quorate } = createApi(witness.host);
  const name = `during-${Date.now() % 100_000}`;
  await quorate(`vm create ${name} ${TINY_OPTIONS} --node ${peer.name}`);
  await quorate(`vm snapshot create ${name} first`);
  await quorate(`backup create ${name}`);
  await quorate(`vm stop ${name} --force`);
  await quorate(`vm delete ${name} --yes`);
};

/** Returns the open and the ended incidents that a member knows. */
export const listIncidents = async ({ host }: Member) =>
  ListIncidentsOutputSchema.parse(await createApi(host).query('incidents.list')).incidents;

/**
 * With `QUORATE_PICTURES=1`, signs in to a member's dashboard, which requires a quorum. Returns the function that saves
 * a screenshot and closes the page.
 */
export const prepareScreenshot = async ({ host }: Member): Promise<(title: string) => Promise<void>> => {
  if (process.env['QUORATE_PICTURES'] !== '1') return async () => undefined;
  const page = await openDashboard(host, `https://${host.address}:8080/`);
  await page.getByRole('table', { name: 'Hosts' }).waitFor();
  return (title) => saveScreenshot(page, title.replaceAll(' ', '-')).then(() => page.close());
};
