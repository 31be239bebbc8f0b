/** Tests security groups from the CLI to a real guest, and on a node that cannot enforce them. */
import { afterAll, describe, expect, it } from 'vitest';
import { addLinuxImage, hasLinuxImage, LINUX_GUEST, openGuestShell } from '../harness/linux-guests';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';
import { acceptRestore } from './restore-helpers';

const POLL = { timeout: 30_000, interval: 200 };
const NODE = 'quorate-0';
const config = { node: { enabled: true, accel: 'tcg' }, workers: { backup: { enabled: false, copies: false } } };

describe.runIf(hasQemu() && hasLinuxImage() && canRunOverlay())('security groups', () => {
  const getCluster = useCluster('security-groups', {
    count: 1,
    founders: 1,
    block: 93,
    story: true,
    overlay: true,
    config,
  });
  const hosts = createNodeHosts();
  afterAll(() => hosts.close());

  const replica = () => getCluster().replica(0);
  const vms = () => createVmHelpers(replica());
  const guest = () => openGuestShell(getCluster().dir, 'web');
  const runCli = async (line: string, ...more: string[]) =>
    expectSuccess(line, await replica().quorate([...line.split(' '), ...more], { timeoutMs: 90_000 })).stdout;
  const expectPing = (target: string, received: number) =>
    expect.poll(() => guest().run(`ping -c 1 -W 1 ${target}`), POLL).toContain(`${received} packets received`);

  it('follow the labels of a running VM', async () => {
    await getCluster().bootstrap();
    await vms().waitForNodeState(NODE, 'ready');
    await addLinuxImage(replica());
    await getCluster()
      .networks?.host(NODE)
      .run('ip link add office up type bridge; ip address add 10.7.0.1/24 dev office');
    const range = { first: '10.7.0.2', last: '10.7.0.9' };
    await replica().mutate('networks.create', {
      metadata: { name: 'office' },
      spec: { type: 'bridge', bridge: 'office', cidr: '10.7.0.0/24', range },
    });
    await runCli('network security-group create closed --selector closed=yes --inbound none --outbound none');
    const nics = [{ network: 'default' }, { network: 'office', antiSpoofing: true }];
    await vms().createVm('web', { ...LINUX_GUEST, nics }, { closed: 'yes' });
    await guest().signIn();
    await expect.poll(() => guest().run('ip address show eth0'), POLL).toContain('10.92.0.3');
    const outside = getCluster().networks?.router.address ?? '';
    await expectPing(outside, 0);
    expect(await runCli(`network explain web ${outside} --protocol icmp`)).toMatch(/is denied.*\(closed\)/s);
    await runCli('vm label web closed- --yes');
    await expectPing(outside, 1);
    await runCli('vm label web closed=yes');
    await expectPing(outside, 0);
  });

  it('are not shown as enforced while the network service is down', async () => {
    const host = getCluster().networks?.host(NODE);
    const explain = () => runCli(`network explain web ${getCluster().networks?.router.address} --protocol icmp`);
    await host?.killService();
    await runCli('vm label web closed- --yes');
    const warning = `Host ${NODE} cannot pass the change to its network service`;
    await expect.poll(() => runCli('network security-group show closed'), POLL).toContain(warning);
    expect(await explain()).toContain(warning);
    await runCli('vm label web closed=yes');
    await host?.startService();
    await expect.poll(explain, POLL).not.toContain('Warning');
    expect(await runCli('network security-group show closed')).not.toMatch(/Host \S+ |not\s+enforced/);
  });

  it('that are newer than a restored backup keep blocking until they are rolled back', async () => {
    const outside = getCluster().networks?.router.address ?? '';
    const explain = () => runCli(`network explain web ${outside} --protocol icmp`);
    await runCli('vm label web closed- --yes');
    await runCli(`cluster backup create --replica ${NODE} --wait`);
    await runCli('network security-group create late --selector late=yes --outbound', 'icmp to network');
    await runCli('vm label web late=yes');
    await expectPing(outside, 0);
    await runCli(
      `cluster restore apply ${JSON.parse(await runCli('cluster backup list --json')).snapshots[0].name} --yes`,
    );
    await expect.poll(explain, POLL).toMatch(/is denied.*\(late\)/s);
    expect(await runCli('cluster restore status --changes')).toContain(
      'Security group late: is deleted if rolled back',
    );
    await expectPing('10.92.0.1', 1);
    expect(await guest().run(`ping -c 1 -W 1 ${outside}`)).toContain('0 packets received');
    await acceptRestore(replica(), '--roll-back', 'compute/security-groups/late');
    await expectPing(outside, 1);
    await runCli('vm label web closed=yes');
  });

  it('apply to a NIC on a bridge only while its options are on', async () => {
    await guest().run('ip link set eth1 up; for n in 2 99; do ip address add 10.7.0.$n/24 dev eth1; done');
    await expectPing('10.7.0.1', 1);
    await expectPing('-I 10.7.0.99 10.7.0.1', 0);
    expect(await runCli('vm nic set web 1 --security-groups on')).not.toContain('pending changes');
    await expectPing('10.7.0.1', 0);
    await runCli('network security-group set --add closed --outbound', 'icmp to network');
    await expectPing('10.7.0.1', 1);
    await runCli('vm nic set web 1 --security-groups off --anti-spoofing off --yes');
    await expectPing('-I 10.7.0.99 10.7.0.1', 1);
    await vms().task('stop', { name: 'web', force: true });
  });

  it('do not let an isolated clone open connections, until its isolation ends', async () => {
    const outside = getCluster().networks?.router.address ?? '';
    await runCli('vm label web closed-');
    await runCli('vm nic delete web 1');
    await runCli('vm start web');
    expect(await replica().quorate(['vm', 'clone', 'web', 'copy', '--start'], { timeoutMs: 90_000 })).toMatchObject({
      stderr: expect.stringContaining('quorate vm set copy --no-isolated'),
    });
    const copy = openGuestShell(getCluster().dir, 'copy');
    await copy.signIn();
    await expect.poll(() => copy.run('ip address show eth0'), POLL).toContain('10.92.0.4');
    const expectReplies = async (received: number) => {
      for (const target of [outside, '10.92.0.3'])
        await expect.poll(() => copy.run(`ping -c 1 -W 1 ${target}`), POLL).toContain(`${received} packets received`);
    };
    await expectReplies(0);
    expect(await runCli('network explain copy web:80')).toContain('VM copy is isolated');
    expect(await runCli('vm show copy')).toContain('No connections to other VMs');
    await copy.run('echo tunnel >/tmp/index.html; httpd -h /tmp');
    const stdin = 'GET / HTTP/1.0\r\n\r\n';
    expect((await replica().quorate(['vm', 'port-forward', 'copy', '80', '--stdio'], { stdin })).stdout).toContain(
      'tunnel',
    );
    await runCli('vm set copy --no-isolated');
    await expectReplies(1);

    const host = getCluster().networks?.host(NODE).address;
    expect(await copy.run(`ping -c 1 -W 1 ${host}`)).toContain('0 packets received');
    expect(await runCli(`network explain copy ${host}:22`)).toContain(`belongs to host ${NODE}`);
    await runCli(`network set default --allow ${host}`);
    await expect.poll(() => copy.run(`ping -c 1 -W 1 ${host}`), POLL).toContain('1 packets received');

    await runCli('vm set copy --isolated');
    await expectReplies(0);
    await runCli('vm delete copy web --yes');
  });

  it('keep VMs off a node without a network service, and report a VM that already runs there', async () => {
    await hosts.add({ ...getCluster(), networks: null }, 'plain');
    await vms().waitForNodeState('plain', 'ready');
    await vms().createVm('small', { ...TINY_GUEST, node: 'plain' });
    await runCli('vm label small closed=yes');
    const getStatus = async () => JSON.stringify(await replica().query('cluster.status'));
    await expect.poll(getStatus, POLL).toContain('VM_FIREWALL_NOT_ENFORCED');
    expect(await runCli('network security-group show closed')).toContain('VM small: Host plain cannot enforce');
    await vms().task('stop', { name: 'small', force: true });
    const reason = 'plain cannot enforce security groups';
    await expect(replica().mutate('vms.start', { name: 'small' })).rejects.toThrow(reason);
    await vms().task('migrate', { name: 'small', node: NODE });
    await vms().task('start', { name: 'small' });
    await expect(replica().mutate('vms.migrate', { name: 'small', node: 'plain' })).rejects.toThrow(reason);
    await expect.poll(getStatus, POLL).not.toContain('VM_FIREWALL_NOT_ENFORCED');
  });
});
