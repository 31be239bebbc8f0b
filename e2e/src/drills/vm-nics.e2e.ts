/**
 * Changes, migrates and restarts the overlay NICs of real Linux guests, while agents and network services are killed.
 * A guest must keep its connections, and must never run without its network.
 */
import { statSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import { addLinuxImage, hasLinuxImage, LINUX_GUEST, openGuestShell } from '../harness/linux-guests';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu, sendQmpCommand } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';

const POLL = { timeout: 40_000, interval: 200 };
const FIRST = 'quorate-0';
const SECOND = 'host-a';
const MIGRATIONS = 20;
const config = { node: { enabled: true, accel: 'tcg' } };

describe.runIf(hasQemu() && hasLinuxImage() && canRunOverlay())('overlay NICs', { timeout: 300_000 }, () => {
  const getCluster = useCluster('vm-nics', { count: 1, founders: 1, block: 172, story: true, overlay: true, config });
  const hosts = createNodeHosts();
  let second: NodeHost;
  afterAll(() => hosts.close());

  const replica = () => getCluster().replica(0);
  const vms = () => createVmHelpers(replica());
  const network = (node: string) => getCluster().networks?.host(node);
  const guest = (name: string) => openGuestShell(getCluster().dir, name);
  const runCli = async (line: string, ...more: string[]) =>
    expectSuccess(line, await replica().quorate([...line.split(' '), ...more], { timeoutMs: 90_000 })).stdout;
  const migrate = (node: string) => vms().task('migrate', { name: 'web', node });
  const fetchPage = async (port: number) => {
    const options = { headers: { connection: 'close' }, signal: AbortSignal.timeout(5_000) };
    return (await fetch(`http://${replica().address.clientHost}:${port}/`, options)).text();
  };
  /** Lists the TAP devices in all namespaces of a node. */
  const listTaps = async (node: string) => {
    const script = 'for file in /proc/[0-9]*/ns/net; do nsenter --net=$file ip -oneline link || true; done';
    return [...new Set((await network(node)?.run(script))?.match(/ qt\w+:.*? state/g))];
  };

  it('give guests their MTU, IPv6 and names, and count their traffic', async () => {
    await getCluster().bootstrap();
    second = await hosts.add(getCluster(), SECOND);
    for (const node of [FIRST, SECOND]) await vms().waitForNodeState(node, 'ready');
    await addLinuxImage(replica());
    const rules = ['tcp:7,80 from network', 'tcp:80 from proxy'].flatMap((rule) => ['--inbound', rule]);
    await runCli('network security-group create web --selector app=web', ...rules);
    for (const name of ['web', 'client']) await vms().createVm(name, { ...LINUX_GUEST, node: FIRST }, { app: name });
    for (const name of ['web', 'client']) await guest(name).signIn();
    await guest('web').run('start-web; (nc -ll -p 7 -e cat &)');
    expect(await guest('client').run('cat /sys/class/net/eth0/mtu; wget -qO- web')).toBe('1370\nHello from web');
    await expect.poll(() => guest('web').run('ping -6 -c 1 -W 2 client'), POLL).toContain('1 packets received');
    expect(await guest('client').run('ping -4 -c 1 -W 1 web')).toContain('0 packets received');
    const scrape = async () => (await replica().call({ path: '/metrics', token: getCluster().adminToken() })).text;
    await expect.poll(scrape, POLL).toMatch(/^quorate_vm_network_sent_bytes_total\{vm="web".* [1-9]/m);
  });

  it("belong to a guest that reports its own memory use, which is less than the VM's size", async () => {
    const readUsedMiB = async () => {
      const web = (await vms().listVms()).find(({ metadata }) => metadata.name === 'web');
      return (web?.status.usage?.guestMemoryBytes ?? 0) / 2 ** 20;
    };
    await expect.poll(readUsedMiB, POLL).toBeGreaterThan(1);
    expect(await readUsedMiB()).toBeLessThan(128);
  });

  it('get new port forwards while the VM runs', async () => {
    await runCli('vm nic set web 0 --forward 18172:80');
    await expect.poll(() => fetchPage(18_172), POLL).toBe('Hello from web\n');
    await runCli('vm nic set web 0 --forward 18173:80');
    await expect.poll(() => fetchPage(18_173), POLL).toBe('Hello from web\n');
    await expect(fetchPage(18_172)).rejects.toThrow();
  });

  it('keep an idle connection behind a security group in a migration', async () => {
    await guest('client').run(
      'mkfifo /tmp/later; (nc -l -p 10 -e cat /tmp/later &); until netstat -tln | grep -q :10; do :; done',
    );
    await guest('web').run(
      '(sleep 999 | nc client 10 >/tmp/pushed &); until grep -q ":000A 01" /proc/net/tcp*; do :; done',
    );
    await migrate(SECOND);
    await guest('client').run('echo pushed >/tmp/later');
    await expect.poll(() => guest('web').run('cat /tmp/pushed'), POLL).toBe('pushed');
  });

  it('work without the agent and the service, and make the node reject VMs while the service is down', async () => {
    second.agent().signal('SIGKILL');
    await network(SECOND)?.killService();
    expect(await guest('client').run('wget -qO- web')).toBe('Hello from web');
    await network(SECOND)?.startService();
    second.start();
    await expect.poll(() => replica().query('vms.consoleLog', { name: 'web' }), POLL).toHaveProperty('text');
    await migrate(FIRST);

    await vms().createVm('small', { ...TINY_GUEST, node: SECOND });
    await network(SECOND)?.killService();
    await vms().task('stop', { name: 'small' });
    await replica().mutate('vms.start', { name: 'small' });
    await expect
      .poll(async () => JSON.stringify(await vms().vmStatus('small')), POLL)
      .toContain('network service is not running');
    expect(findNodeProcesses(second.dir).filter(({ isVm }) => isVm)).toEqual([]);
    await network(SECOND)?.startService();
    await expect.poll(() => vms().vmStatus('small'), POLL).toMatchObject({ state: 'running' });
  });

  it('are connected by the next agent if the agent dies during a start', async () => {
    await vms().task('stop', { name: 'small' });
    const findVm = () => findNodeProcesses(second.dir).find(({ isVm }) => isVm);
    const started = replica().mutate('vms.start', { name: 'small' });
    await expect.poll(findVm, { ...POLL, interval: 1 }).toBeDefined();
    second.agent().signal('SIGKILL');
    await Promise.all([started, second.agent().exited]);
    second.start();
    await expect.poll(() => sendQmpCommand(findVm()?.dir ?? ''), POLL).toBe('running');
    expect(await listTaps(SECOND)).toEqual([expect.stringContaining('master')]);
    await expect.poll(() => replica().query('vms.consoleLog', { name: 'small' }), POLL).toHaveProperty('text');
    await vms().task('delete', { name: 'small', confirm: 'small' });
    expect(await listTaps(SECOND)).toEqual([]);
  });

  it('are added to and removed from a running VM', async ({ skip }) => {
    skip((statSync('/dev/net/tun').mode & 0o006) !== 0o006, 'an unprivileged QEMU cannot open /dev/net/tun');
    await runCli('network create backstage --cidr 10.93.0.0/24 --mtu 1300');
    expect(await runCli('vm nic add web backstage')).not.toContain('pending changes');
    await guest('web').run('until ip link set eth1 up; do sleep 1; done');
    await migrate(SECOND);
    const lease = await guest('web').run('cat /sys/class/net/eth1/mtu; udhcpc -nqi eth1 -s /bin/true');
    expect(lease).toMatch(/^1300.*lease of 10\.93\.0\.3/s);
    await runCli('vm nic delete web 1');
    await expect.poll(() => vms().vmStatus('web'), POLL).toMatchObject({ state: 'running', isRestartNeeded: false });
    expect(await listTaps(SECOND)).toHaveLength(1);
    await migrate(FIRST);
  });

  it('leave their network even if the guest does not release them', async () => {
    await vms().createVm('small', { ...TINY_GUEST, node: SECOND });
    await runCli('vm nic delete small 0');
    expect(await vms().vmStatus('small')).toMatchObject({ state: 'running', isRestartNeeded: true });
    await expect.poll(() => listTaps(SECOND), POLL).toEqual([expect.not.stringMatching(/master|[<,]UP/)]);
    await vms().task('delete', { name: 'small', confirm: 'small' });
    await expect.poll(() => listTaps(SECOND), POLL).toEqual([]);
  });

  it(`lose no connection in ${MIGRATIONS} live migrations under traffic`, async () => {
    const count = 'i=0; until [ -e /tmp/stop ]; do echo $((i += 1)); usleep 100000; done; echo last; sleep 999';
    await guest('client').run(`( (${count}) | tee /tmp/sent | nc web 7 >/tmp/echoed &)`);
    for (let round = 0; round < MIGRATIONS; round += 1) await migrate(round % 2 === 0 ? SECOND : FIRST);
    const compare = 'touch /tmp/stop; cmp /tmp/sent /tmp/echoed && tail -n 1 /tmp/echoed';
    await expect.poll(() => guest('client').run(compare), POLL).toBe('last');
    await expect.poll(() => listTaps(SECOND), POLL).toEqual([]);
  });

  it("leave the default route to a NIC on the LAN, which has the bridge's MTU, until a user moves it", async () => {
    const onHost = (script: string) => network(FIRST)?.run(script);
    // The host is the LAN's router and DHCP server. Its second address is a client in another subnet.
    await onHost(`ip link add br0 up type bridge; ip link set br0 mtu 1400
      ip address add 192.168.7.1/24 dev br0; ip address add 203.0.113.9/32 dev lo
      dnsmasq --conf-file=/dev/null --port=0 --pid-file= --leasefile-ro --user=root --group= --no-ping \\
        --interface=br0 --bind-interfaces --dhcp-range=192.168.7.50,192.168.7.50 >/dev/null 2>&1`);
    await runCli('network create lan --bridge br0');
    const nics = [{ network: 'default' }, { network: 'lan' }];
    await vms().createVm('both', { ...LINUX_GUEST, cpus: 2, node: FIRST, nics });
    await guest('both').signIn();
    const readRoutes = () => guest('both').run('ip route | grep ^default | xargs');
    await expect.poll(readRoutes, POLL).toBe('default via 192.168.7.1 dev eth1');
    expect(await onHost('ping -c 1 -w 30 -I 203.0.113.9 -s 1450 192.168.7.50')).toContain('1 received');
    expect(await guest('both').run('cat /sys/class/net/eth1/mtu; ls /sys/class/net/eth0/queues')).toMatch(
      /^1400.*rx-1/s,
    );
    expect(await runCli('vm nic list both')).toMatch(
      /^1 +lan .* yes .*2 queues without vhost-net \(the VM runs without KVM/ms,
    );

    await runCli('network set lan --mtu 1300');
    await runCli('network set default --search-domains corp.example');
    expect(await runCli('vm nic set both 0 --default-route on')).toContain('pending changes');
    await runCli('vm reboot both');
    await guest('both').signIn();
    await expect.poll(readRoutes, POLL).toContain('default via 10.92.0.1 dev eth0');
    expect(await guest('both').run('cat /sys/class/net/eth1/mtu')).toBe('1300');
    expect(await guest('both').run(`udhcpc -nqi eth0 -O search -s /dhcp-script; cat /etc/resolv.conf`)).toContain(
      'corp.example',
    );

    await runCli('vm nic delete both 1');
    await expect.poll(() => vms().vmStatus('both'), POLL).toMatchObject({ isRestartNeeded: false });
    await vms().task('migrate', { name: 'both', node: SECOND });
    const fetchFromCpu = (mask: number) => guest('both').run(`taskset ${mask} wget -qO- web`);
    for (const mask of [1, 2]) expect(await fetchFromCpu(mask)).toBe('Hello from web');
    await vms().task('delete', { name: 'both', confirm: 'both' });
  });

  it('leave no network on a node that was deleted', async () => {
    const listTables = () => network(SECOND)?.run('nft list tables');
    expect(await listTables()).toContain('quorate');
    await runCli(`host remove ${SECOND} --yes`);
    await expect.poll(listTables, POLL).not.toContain('quorate');
  });

  it('work after a revert to a snapshot with memory', async () => {
    await vms().task('snapshot', { name: 'web', snapshot: 'serving', memory: true });
    await vms().task('revert', { name: 'web', snapshot: 'serving' });
    await expect.poll(() => fetchPage(18_173), POLL).toBe('Hello from web\n');
  });
});
