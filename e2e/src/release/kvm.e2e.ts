/** Tests the packaged agent with a real KVM whose module is loaded late, and with vhost-net. */
import { describe, expect, it } from 'vitest';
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
  const getVm = () => createVmHelpers(replica()).vm('web');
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
    await cli('vm poweroff web');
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
