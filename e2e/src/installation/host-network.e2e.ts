/**
 * Tests network changes on hosts with a real systemd-networkd. Bonds and VLANs need a kernel that a container may not
 * have, so `release/host-network.e2e.ts` tests them.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { HostNetworkReportSchema } from '@quorate/core/hosts/network/report';
import { expect, it } from 'vitest';
import { childEnv, repoRoot, testDir } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { INSTALLATION, startHosts, step, usePackages } from './test-hosts';

type Hosts = readonly [SystemdHost, SystemdHost, SystemdHost];

const WAIT = { timeoutMs: 600_000 };
const VIRTUAL_IP = '10.0.0.100';
const GUEST_ADDRESS = '10.0.0.200';
const CONFIG = `node: { enabled: true, accel: tcg }\nvirtual_ip: { address: ${VIRTUAL_IP}, interface: eth0 }\n`;
/** No file configures an interface yet, so the wait for the network would last until its timeout. */
const SET_UP = `systemctl mask --now systemd-networkd-wait-online && ${INSTALL}`;
/** eth1 has a link, but its cable leads nowhere. */
const ADD_DEAD_NIC = 'ip link add eth1 type veth peer name vethdead && ip link set vethdead up';
const READ_FILES = 'cd /etc/systemd/network && for file in *.*; do [ ! -e $file ] || sha256sum $file; done';
const LIST_GUESTS = 'pgrep qemu-system';

/** The first change outlasts the time after which a node without quorum would power off its HA VMs. */
const WRONG_CHANGES = [
  ['an address in another subnet', 'set n1 br0 --addresses 10.9.0.11/24 --revert-after 45'],
  ['a prefix that excludes the peers', 'set n1 br0 --addresses 10.0.0.11/32'],
  ['no address', 'set n1 br0 --addresses ""'],
  ['DHCP without a server', 'set n1 br0 --addresses "" --dhcp on'],
  ['the wrong NIC', 'set n1 br0 --ports eth1'],
  ['a bridge without a port', 'set n1 br0 --ports ""'],
  ['a gateway that does not exist', 'set n1 br0 --gateways 10.0.0.254'],
  ['a route that diverts one peer', 'set n1 eth1 --routes 10.0.0.12/32'],
  ["the cluster's subnet on a dead NIC", 'create n1 br1 --type bridge --ports eth1 --addresses 10.0.0.50/25'],
  ['jumbo frames that the switch drops', 'set n1 br0 --mtu 9000'],
] as const;

const getPackages = usePackages();

const retry = (host: SystemdHost, command: string): Promise<string> =>
  waitFor(async () => (await host.runOrThrow(command)).trim() || 'done', {
    ...WAIT,
    everyMs: 2_000,
    description: command,
  });

const readNetwork = async (host: SystemdHost, name: string) =>
  HostNetworkReportSchema.parse(JSON.parse(await host.runOrThrow(`quorate host network show ${name} -o json`, WAIT)));

/** Everything that a revert must restore. It is read on the host, so it does not depend on the cluster. */
const readState = (host: SystemdHost): Promise<string> =>
  host.runOrThrow(`${READ_FILES}; ip -4 route; ip -json address | jq -c '.[] | select(.ifname | test("^(eth|br|qt)")) |
    [.ifname, .mtu, .master, [.addr_info[] | select(.scope == "global" and .prefixlen != 32 or .local == "${host.address}") | .local, .prefixlen]]'`);

const startCluster = async (hosts: Hosts): Promise<void> => {
  const [first, ...others] = hosts;
  for (const host of hosts) {
    await host.runOrThrow(`${SET_UP} && ${ADD_DEAD_NIC}`, WAIT);
    await host.write('/etc/quorate/quorate.yaml', CONFIG);
  }
  await first.runOrThrow('systemctl start quorated', WAIT);
  for (const host of others) {
    const { invitation } = JSON.parse(await first.runOrThrow('quorate host add --json', WAIT));
    await host.runOrThrow(
      `quorated join --no-restart --invite ${invitation} --name n${hosts.indexOf(host)} && systemctl start quorated`,
      WAIT,
    );
  }
  await waitUntilHealthy(first);
};

const waitUntilHealthy = async (host: SystemdHost): Promise<void> => {
  await retry(host, `quorate host list -o json | jq -e '[.items[] | select(.isOnline and .isNode)] | length == 3'`);
  await retry(host, `quorate cluster ha -o json | jq -e '.state == "armed" and (.nodes | all(.isAlive))'`);
};

it('ten wrong network changes all revert, and no VM stops', INSTALLATION, async () => {
  const shared = testDir('host-network-pool');
  rmSync(shared, { recursive: true, force: true });
  mkdirSync(shared, { recursive: true });
  const volumes = [`${repoRoot()}/.quorate/tools/tiny-linux.qcow2:/tiny-linux.qcow2:ro`, `${shared}:/srv/shared`];
  const options = { suite: 'bookworm', areNodes: true, hasNetworkd: true, packages: getPackages(), volumes };
  const hosts = (await startHosts(3, options)) as Hosts;
  const [first, second, third] = hosts;
  const quorate = (command: string) => first.runOrThrow(`quorate ${command}`, WAIT);
  const pingGuest = () => retry(third, `ping -c 1 -W 1 ${GUEST_ADDRESS}`);

  await step('create a cluster of three nodes', () => startCluster(hosts).then(() => 'done'));
  await step('connect VMs to the LAN, and keep the virtual IP', async () => {
    const output = await quorate('network connect-lan --yes');
    for (const host of hosts) await host.runOrThrow(`ip -brief address show br0 | grep ${host.address}/24`);
    await retry(first, `curl -ksf -m 2 https://${VIRTUAL_IP}:8080/healthz`);
    expect(await quorate('network list')).toMatch(/^lan\s+bridge/m);
    return output.trim();
  });
  await step('start an HA VM on the LAN', async () => {
    await quorate('storage create shared --path /srv/shared --shared --node quorate-0 --node n1 --node n2');
    await quorate('image create tiny-linux --file /tiny-linux.qcow2');
    await quorate(`network create office --bridge br0 --cidr 10.0.0.0/24 --range ${GUEST_ADDRESS}-10.0.0.210`);
    await quorate('vm create critical --image tiny-linux --memory 128M --node n1 --pool shared --ha --network office');
    await pingGuest();
    return 'it responds to pings';
  });
  const guests = await second.runOrThrow(LIST_GUESTS);
  await step('raise the MTU of one host, and set its servers', async () => {
    const output = await quorate(
      'host network set quorate-0 br0 --mtu 9000 --dns 10.0.0.53 --search-domains example.com --yes',
    );
    expect(await first.runOrThrow('resolvectl dns br0')).toContain('10.0.0.53');
    return output.trim();
  });

  const before = await readState(second);
  for (const [label, command] of WRONG_CHANGES)
    await step(label, async () => {
      const timeout = command.includes('--revert-after') ? '' : '--revert-after 20';
      const { stderr } = await first.run(`quorate host network ${command} ${timeout} --yes`, WAIT);
      expect(stderr).toContain('n1 reverted the network change, because it was not verified in time');
      await expect.poll(() => readState(second), { timeout: 30_000 }).toBe(before);
      await waitUntilHealthy(first);
      expect(await second.runOrThrow(LIST_GUESTS)).toBe(guests);
      await pingGuest();
      return /not verified in time.*/.exec(stderr)?.[0] ?? '';
    });

  await step('a host changes its address in the cluster', async () => {
    const output = await quorate('host network set n1 br0 --addresses 10.0.0.21/24 --revert-after 240 --yes');
    expect(await quorate('cluster member list -o json')).toContain('10.0.0.21:');
    expect(await second.runOrThrow(LIST_GUESTS)).toBe(guests);
    return output.trim();
  });
});

it('a single host keeps only a confirmed change, also after a crash or a power cut', INSTALLATION, async () => {
  const options = { suite: 'bookworm', areNodes: true, hasNetworkd: true, packages: getPackages() };
  const [host] = (await startHosts(1, options)) as [SystemdHost];
  await host.runOrThrow(`${SET_UP} && ip route add default via 10.0.0.1 && systemctl start quorated`, WAIT);
  let taskId = '';
  const change = async (command: string) => {
    taskId = JSON.parse(await host.runOrThrow(`quorate host network ${command} --yes --no-wait --json`, WAIT)).id;
    await retry(host, 'test -e /etc/systemd/network/quorate-trial/pending.json');
  };
  const expectRevert = async (revertCause: string, state: string) => {
    await retry(
      host,
      `quorate host network show quorate-0 -o json | jq -e '.trial | .id == "${taskId}" and .phase == "reverted"'`,
    );
    expect((await readNetwork(host, 'quorate-0')).trial).toMatchObject({ revertCause });
    await expect.poll(() => readState(host), { timeout: 30_000 }).toBe(state);
    await retry(host, `quorate task show ${taskId} -o json | jq -e '.endedAt != null'`);
    return 'reverted';
  };
  const original = await readState(host);
  await step('an unconfirmed bridge returns the address and the route that no file describes', async () => {
    await change('create quorate-0 br0 --type bridge --ports eth0 --revert-after 20');
    await retry(host, 'ip -brief address show br0 | grep 10.0.0.10');
    return expectRevert('timeout', original);
  });
  await step('a confirmed bridge stays', async () => {
    await change('create quorate-0 br0 --type bridge --ports eth0');
    return retry(host, 'quorate host network apply --confirm quorate-0');
  });
  const bridged = await readState(host);
  const addAddress = async (seconds: number) => {
    await change(`set quorate-0 br0 --addresses 10.0.0.10/24,10.7.0.1/24 --revert-after ${seconds}`);
    await retry(host, 'ip address show br0 | grep 10.7.0.1');
  };
  await step('the job is canceled', async () => {
    await addAddress(400);
    await host.runOrThrow(`quorate task cancel --no-wait ${taskId}`, WAIT);
    return expectRevert('requested', bridged);
  });
  await step('the host service is stopped', async () => {
    await addAddress(20);
    await host.runOrThrow('systemctl stop quorate-host', WAIT);
    return expectRevert('restart', bridged);
  });
  await step('the power fails', async () => {
    await addAddress(400);
    await host.powerCut();
    // Unlike the kernel of a real host, the namespace of a container keeps its devices.
    const deleteBridge = ['nsenter', `--net=${host.networkNamespace}`, 'ip', 'link', 'delete', 'br0'];
    expectSuccess('deleting the bridge', await runCommand(deleteBridge, { env: childEnv() }));
    await host.boot();
    return expectRevert('boot', bridged);
  });
  await step('another network manager makes the network read-only', async () => {
    await host.write('/run/network/ifstate', 'lo=lo\neth0=eth0\n');
    const { stderr } = await host.run('quorate host network set quorate-0 br0 --mtu 1400 --yes', WAIT);
    expect(stderr).toContain('ifupdown manages the network');
    return 'rejected';
  });
});
