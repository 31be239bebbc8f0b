/** Tests bonds, VLANs and a power cut during a network change, with Debian's kernel and systemd-networkd. */
import { describe, expect, it } from 'vitest';
import { STEP_TIMEOUT_MS } from '../harness/real-hosts/host-shell';
import type { RealNode } from '../harness/real-hosts/roles';
import { useRealHosts } from '../harness/real-hosts/use-real-hosts';

const READ_FILES = 'sha256sum /etc/systemd/network/05-quorate*';

describe('the network of a real host', { timeout: 4 * STEP_TIMEOUT_MS }, () => {
  const getRig = useRealHosts('host-network', { block: 174 });
  let a: RealNode;
  let b: RealNode;
  const quorate = (command: string) =>
    getRig()
      .cluster.replica(0)
      .quorate(command.split(' '), { timeoutMs: 3 * STEP_TIMEOUT_MS });
  const change = async (command: string): Promise<void> => {
    const { code, stderr } = await quorate(`host network ${command} --revert-after 300 --yes`);
    expect(code, stderr).toBe(0);
  };
  const waitForScript = (host: RealNode, script: string) =>
    getRig().waitFor(() => host.run(script).then(() => true), script);

  it('moves the management address to a bond, which survives the loss of a port', async () => {
    const { cluster, addNode } = getRig();
    await cluster.bootstrap();
    [a, b] = await Promise.all([addNode('a', { extraNics: 1 }), addNode('b')]);
    for (const host of [a, b])
      await host.run('systemctl enable --now systemd-networkd; systemctl mask systemd-networkd-wait-online');
    await change('create a bond0 --type bond --ports eth0,eth1 --primary eth0 --up-delay-ms 200');
    expect(await a.run('cd /sys/class/net/bond0/bonding; cat primary updelay')).toBe('eth0\n200');
    expect(await a.run('cat /etc/systemd/network/05-quorate-eth1.network')).toContain('PermanentMACAddress=');
    expect(await a.run('ip -brief address show bond0')).toContain(a.address);
    await a.run('ip link set eth0 down');
    await waitForScript(b, `ping -c 1 -W 2 ${a.address}`);
    await a.run('ip link set eth0 up');
  });

  it('verifies a VLAN against a peer, and reverts a wrong VLAN ID', async () => {
    await change('create a storage --type vlan --parent bond0 --vlan-id 20 --addresses 10.20.0.11/24');
    await change('create b storage --type vlan --parent eth0 --vlan-id 20 --addresses 10.20.0.12/24');
    const { stderr } = await quorate('host network set a storage --vlan-id 30 --revert-after 90 --yes');
    expect(stderr).toMatch(/reverted the network change.*no reply from 10\.20\.0\.12/);
    await waitForScript(b, 'ping -c 1 -W 2 10.20.0.11');
  });

  it('sets the MAC address of a NIC, and restores its permanent address', async () => {
    const readAddress = () => b.run('cat /sys/class/net/eth0/address');
    const permanent = await readAddress();
    await change('set b eth0 --mac-address 02:00:00:00:00:99');
    expect(await readAddress()).toBe('02:00:00:00:00:99');
    await change('set b eth0 --mac-address=');
    expect(await readAddress()).toBe(permanent);
  });

  it('keeps a TAP device on its VLAN-aware bridge while the bond below it is created again', async () => {
    await change('create a br0 --type bridge --ports bond0 --vlans 100-199');
    await a.run('ip tuntap add tap0 mode tap; ip link set tap0 master br0 up');
    expect(await a.run('bridge -compressvlans vlan show dev bond0')).toContain('100-199');
    await change('set a bond0 --hash-policy layer3+4');
    expect(await a.run('cat /sys/class/net/bond0/bonding/xmit_hash_policy')).toContain('layer3+4');
    expect(await a.run('ls /sys/class/net/br0/brif')).toBe('bond0\ntap0');
    expect(await a.run('bridge -compressvlans vlan show dev bond0')).toContain('100-199');
    await change('set a br0 --vlans 300');
    expect(await a.run('bridge -compressvlans vlan show dev bond0')).not.toContain('100-199');
  });

  it('boots with the previous configuration after a power cut during a trial', async () => {
    const files = await a.run(READ_FILES);
    const outcome = quorate('host network set a br0 --addresses 10.9.0.11/24 --revert-after 480 --yes');
    await waitForScript(a, 'ip address show br0 | grep 10.9.0.11');
    await a.cutPower();
    await a.powerOn();
    expect(await a.run(READ_FILES)).toBe(files);
    expect((await outcome).stderr).toContain('because the host restarted before it was verified');
    await waitForScript(b, `ping -c 1 -W 2 ${a.address} && ping -c 1 -W 2 10.20.0.11`);
    expect(await a.run('ls /sys/class/net/bond0/master/brif')).toBe('bond0');
  });

  it('keeps a NIC in its bond after the NIC got another name', async () => {
    const rule = '[Match]\\nOriginalName=eth1\\n[Link]\\nName=lan1\\n';
    await a.run(`printf '${rule}' >/etc/systemd/network/00-rename.link; sync`);
    await a.cutPower();
    await a.powerOn();
    await waitForScript(a, 'grep lan1 /sys/class/net/bond0/bonding/slaves');
    await waitForScript(a, 'cd /etc/systemd/network; test -e 05-quorate-lan1.network -a ! -e 05-quorate-eth1.network');
    await a.run('ip link set eth0 down');
    await waitForScript(b, `ping -c 1 -W 2 ${a.address}`);
    await getRig().waitFor(async () => (await quorate('host network show a')).stdout.includes('lan1'), 'a new report');
  });
});
