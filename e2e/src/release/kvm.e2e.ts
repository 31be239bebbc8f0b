/** Tests the packaged agent with a real KVM whose module is loaded late, with vhost-net, and with an import. */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import { buildVma } from '@quorate/core/vm-import/testing/build-vma';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { describe, expect, it } from 'vitest';
import { addLinuxImage, LINUX_GUEST } from '../harness/linux-guests';
import { createVmHelpers } from '../harness/node-host';
import { STEP_TIMEOUT_MS } from '../harness/real-hosts/host-shell';
import type { RealNode } from '../harness/real-hosts/roles';
import { useRealHosts } from '../harness/real-hosts/use-real-hosts';
import { expectSuccess } from '../harness/run-command';

describe('KVM on a real host', { timeout: 2 * STEP_TIMEOUT_MS }, () => {
  const getHosts = useRealHosts('kvm', { block: 178, story: true });
  let host: RealNode;

  const replica = () => getHosts().cluster.replica(0);
  const tryCli = (args: string) => replica().quorate(args.split(' '), { timeoutMs: STEP_TIMEOUT_MS });
  const cli = async (args: string) => expectSuccess(args, await tryCli(args));
  const getVm = (name = 'web') => createVmHelpers(replica()).vm(name);
  const statusIncludes = async (text: string) =>
    JSON.stringify(await replica().query('cluster.status', undefined)).includes(text);

  it('starts a VM with two vCPUs, and uses vhost-net with two queues for a bridged and a hot-plugged NIC', async () => {
    await getHosts().cluster.bootstrap();
    host = await getHosts().addNode('h1');
    await host.run('ip link add guests type bridge; ip link set guests up');
    await cli('network create lan --bridge guests');
    await cli('vm create web --image tiny --memory 16M --cpus 2 --network lan');
    const { pid } = (await getVm()).status;
    const countVhostThreads = () => host.run(`cat /proc/${pid}/task/*/comm | grep -c ^vhost`);
    expect(await countVhostThreads()).toBe('2');
    await cli('vm nic add web lan');
    expect(await countVhostThreads()).toBe('4');
    expect((await cli('vm nic list web')).stdout).toContain('NIC 1 has 2 queues with vhost-net.');
  });

  it("uses direct I/O, io_uring and an I/O thread within the agent's sandbox", async () => {
    const commandLine = await host.run(`xargs -0 </proc/${(await getVm()).status.pid}/cmdline`);
    for (const option of [/aio\W+io_uring/, /direct\W+(true|on)/, /iothread/]) expect(commandLine).toMatch(option);
    await cli('vm stop --force web');
  });

  it("imports and boot-tests a Proxmox VE backup within the agent's sandbox", async () => {
    const config = 'name: shop\nmemory: 32\nscsihw: virtio-scsi-single\nscsi0: local:vm-1-disk-0,size=2M\n';
    const devices = [{ name: 'drive-scsi0', content: Buffer.concat([tinyGuestImage()], 2 * 2 ** 20) }];
    const backup = buildVma({ config, devices }, (parts) => createHash('md5').update(Buffer.concat(parts)).digest());
    const file = path.join(getHosts().cluster.dir, 'shop.vma.gz');
    writeFileSync(file, gzipSync(backup));
    await cli(`vm import ${file} --source-is-off --start`);
    const log = `${host.getVmDir((await getVm('shop')).metadata.id)}/console.log`;
    await host.run(`until grep -aq '${TINY_GREETING}' ${log}; do sleep 1; done`);
    await cli('vm stop --force shop');
  });

  it('migrates a Linux guest live to a node without vhost-net and back, and its NIC keeps working', async () => {
    const other = await getHosts().addNode('h2');
    await other.run('rm -f /dev/vhost-net; ip link add guests type bridge; ip link set guests up');
    await addLinuxImage(replica());
    await cli(`vm create linux --image ${LINUX_GUEST.image} --memory 128M --cpus 2 --network lan --node ${host.name}`);
    const { id } = (await getVm('linux')).metadata;
    // The two bridges are not connected, so the guest reaches the address of the host that it runs on.
    for (const node of [host, other]) await node.run('ip address add 192.0.2.1/24 dev guests');
    const ping = 'ip neigh flush all; until ping -c 1 192.0.2.1; do sleep 1; done';
    await host.runInGuest(id, `ip address add 192.0.2.2/24 dev eth0; ${ping}`);
    for (const node of [other, host]) {
      await cli(`vm migrate linux --to ${node.name} --live-only`);
      expect(await node.runInGuest(id, ping)).toContain('1 packets received');
      expect((await cli('vm nic list linux')).stdout).toContain(`${node === host ? 'with' : 'without'} vhost-net`);
    }
    await cli('vm stop --force linux');
  });

  it('reports a missing /dev/kvm, and does not emulate the VM', async () => {
    await host.run(`systemctl stop quorate-agent; modprobe -r kvm_amd
      echo 'node: { accel: auto }' >/etc/quorate/quorate.yaml; systemctl start quorate-agent`);
    await getHosts().waitFor(() => statusIncludes('h1: /dev/kvm does not exist'), 'the health check to fail');
    expect(await host.run('journalctl -u quorate-agent')).toContain('kvm is not available');
    expect((await tryCli('vm start web')).stderr).toContain('Could not access KVM kernel module');
  });

  it('uses a /dev/kvm that appears while the agent runs', async () => {
    await host.run('modprobe kvm_amd');
    await getHosts().waitFor(async () => (await getVm()).status.state === 'running', 'the VM to start');
    expect(await host.qmp((await getVm()).metadata.id, 'query-kvm')).toMatchObject({ enabled: true });
    // An emulated host can be too slow for the test guest, which the agent starts only after it has opened the device.
    const hasOpenedDevice = async () =>
      !(await statusIncludes('NODE_KVM_UNAVAILABLE')) || (await statusIncludes('a test guest did not boot'));
    await getHosts().waitFor(hasOpenedDevice, 'the agent to open /dev/kvm');
  });
});
