/** Tests the cluster shutdown on three hosts with systemd, triggered by NUT as its guide describes. */

import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { ClusterShutdownSchema } from '@quorate/core/hosts/shutdown';
import { expect, it } from 'vitest';
import { repoRoot, testDir } from '../harness/paths';
import { INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { type Hosts, waitForVoters } from './install-steps';
import { INSTALLATION, startHosts, step, usePackages } from './test-hosts';

const WAIT = { timeoutMs: 300_000 };
const POLL = { timeout: WAIT.timeoutMs, interval: 1_000 };
/** In start order. */
const VMS = [
  { name: 'db', node: 'host-2', options: '--ha --start-order 10 --start-delay 3' },
  { name: 'app', node: 'host-1', options: '--start-order 20' },
  { name: 'web', node: 'quorate-0', options: '--ha --start-order 30' },
];
const GUIDE = readFileSync(`${repoRoot()}/docs/guides/cluster-shutdown.md`, 'utf8');

const getPackages = usePackages();

/** Calls a tRPC query with curl, which is faster than starting the CLI for each poll. */
const query = async (host: SystemdHost, procedure: string, input = ''): Promise<unknown> => {
  const url = `http://localhost/trpc/${procedure}${input && `?input=${encodeURIComponent(input)}`}`;
  return JSON.parse(await host.runOrThrow(`curl -fsS --unix-socket /run/quorate/admin.sock '${url}'`)).result.data;
};
const getShutdown = async (host: SystemdHost) =>
  ClusterShutdownSchema.parse(JSON.parse(await host.runOrThrow('quorate task show cluster.shutdown --json')).result);
const waitUntilOff = (hosts: readonly SystemdHost[]) =>
  Promise.all(hosts.map((host) => expect.poll(() => host.isOn(), POLL).toBe(false)));
const simulateLowBattery = (host: SystemdHost) => host.runOrThrow('upsrw -s "ups.status=OB LB" -u ups -p secret dummy');

const installCluster = async ([first, ...others]: Hosts): Promise<void> => {
  const configure = `${INSTALL} && echo 'node: { accel: tcg }' >> /etc/quorate/quorate.yaml`;
  await Promise.all([first, ...others].map((host) => host.runOrThrow(configure, WAIT)));
  await first.runOrThrow('systemctl enable --now quorated && quorated node enable', WAIT);
  for (const [index, host] of others.entries()) {
    const { invitation } = JSON.parse(await first.runOrThrow('quorate host add --json', WAIT));
    await host.runOrThrow(`quorated join --invite ${invitation} --name ${host.name} --no-restart`, WAIT);
    await host.runOrThrow('systemctl enable --now quorated', WAIT);
    await waitForVoters(first, index + 2);
    await host.runOrThrow('quorated node enable', WAIT);
  }
  const nodes = VMS.map(({ node }) => `--node ${node}`).join(' ');
  await first.runOrThrow(`quorate storage create shared --shared --path /srv/shared ${nodes}`, WAIT);
  for (const { name, node, options } of VMS)
    await first.runOrThrow(`quorate vm create ${name} --image tiny --memory 16M --node ${node} ${options}`, WAIT);
};

/** The first host has the UPS. The shutdown command and the driver's section are taken from the guide. */
const configureNut = async (hosts: Hosts): Promise<void> => {
  const [server] = hosts;
  await server.write('/etc/nut/dummy.dev', 'ups.status: OL\n');
  await server.write('/etc/nut/ups.conf', /^\[dummy\][^`]+/m.exec(GUIDE)?.[0] ?? '');
  await server.write('/etc/nut/upsd.conf', 'LISTEN 0.0.0.0\n');
  await server.write('/etc/nut/upsd.users', '[ups]\npassword = secret\nactions = SET\nupsmon primary\n');
  for (const host of hosts) {
    const monitor = `MONITOR dummy@${server.address} 1 ups secret ${host === server ? 'primary' : 'secondary'}`;
    await host.write('/etc/nut/nut.conf', `MODE=${host === server ? 'netserver' : 'netclient'}\n`);
    await host.write('/etc/nut/upsmon.conf', `${monitor}\n${/^SHUTDOWNCMD .*quorate.*/m.exec(GUIDE)?.[0]}\n`);
  }
  await server.runOrThrow('systemctl restart nut-driver-enumerator nut-server', WAIT);
  await expect.poll(() => server.runOrThrow('upsc dummy ups.status'), POLL).toBe('OL\n');
  for (const host of hosts) await host.runOrThrow('systemctl restart nut-monitor', WAIT);
  await expect.poll(() => server.runOrThrow('upsc -c dummy | wc -l'), POLL).toBe('3\n');
};

it('a UPS shuts the cluster down, and the VMs start in order after the power-on', INSTALLATION, async () => {
  const pool = testDir('cluster-shutdown-pool');
  rmSync(pool, { recursive: true, force: true });
  mkdirSync(pool, { recursive: true });
  const options = { packages: getPackages(), areNodes: true, hasNut: true, volumes: [`${pool}:/srv/shared`] };
  const hosts = (await startHosts(3, options)) as Hosts;
  const [first, second, third] = hosts;
  const listVms = async () =>
    ListVmsOutputSchema.parse(await query(first, 'vms.list', '{}'))
      .items.map(({ metadata, status }) => ({ name: metadata.name, ...status }))
      .sort((a, b) => Date.parse(a.since ?? '') - Date.parse(b.since ?? ''));

  await step('install three replicas with a VM each, and NUT', async () => {
    await configureNut(hosts);
    await installCluster(hosts);
    return first.runOrThrow('quorate cluster shutdown --dry-run', WAIT);
  });
  await step('the battery is low', async () => {
    await simulateLowBattery(first);
    await waitUntilOff(hosts);
    return 'all hosts are off';
  });
  await step('the hosts boot, and the host of the first VM is late', async () => {
    await second.boot();
    await first.boot();
    await expect
      .poll(() => getShutdown(first), POLL)
      .toMatchObject({ outcome: 'powered-on', awaitedNodes: ['host-2'] });
    await third.boot();
    const clean = { isEmergency: true, forcedVms: [], failedVms: [], failedHosts: [] };
    await expect.poll(() => getShutdown(first), POLL).toMatchObject({ phase: 'finished', ...clean });
    await expect.poll(listVms, POLL).toMatchObject(VMS.map(({ name, node }) => ({ name, node, state: 'running' })));
    const { events } = ListEventsOutputSchema.parse(await query(first, 'events.list', '{"limit":200}'));
    expect(events.filter(({ type }) => /^vm\.(restarted|failed)/.test(type))).toEqual([]);
    expect(events.filter(({ type }) => type === 'cluster.shutdown-started')).toHaveLength(1);
    return 'the VMs have started in order on their own hosts';
  });
  await step('the battery is low while the cluster has no quorum', async () => {
    await Promise.all([second.powerCut(), third.powerCut()]);
    await simulateLowBattery(first);
    await waitUntilOff([first]);
    return 'the remaining host is off';
  });
});
