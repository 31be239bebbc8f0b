/** Runs real keepalived and real Docker in Debian guests on two nodes. The tests run in order. */
import { createHash, randomBytes } from 'node:crypto';
import { existsSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { STEP_MS } from '../guests/guest-cluster';
import { readApiToken } from '../harness/administrator';
import { runInGuest } from '../harness/guest-shell';
import { createVmHelpers } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { childEnv, executable, repoRoot } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';

const IMAGE = path.join(repoRoot(), '.quorate/tools/debian-guest-workloads.qcow2');
const CLIENT_IMAGE = path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2');
const VIP = '10.92.200.1';
const POLL = { timeout: 60_000, interval: 1_000 };
const SSH_DEFAULTS = ['BatchMode yes', 'IdentitiesOnly yes', 'StrictHostKeyChecking accept-new', 'LogLevel ERROR'];

/** The guest serves its name over HTTP, and competes for the floating address with keepalived's default multicast. */
const toSetupScript = (priority: number): string => `mkdir /srv/www; hostname >/srv/www/index.html
systemd-run --quiet busybox httpd -f -h /srv/www
cat >/etc/keepalived/keepalived.conf <<END
vrrp_instance web {
  interface $(ip route show default | cut -d " " -f 5)
  virtual_router_id 51
  priority ${priority}
  virtual_ipaddress {
    ${VIP}
  }
}
END
systemctl start keepalived`;

const canRun = hasQemu() && existsSync(IMAGE) && existsSync(CLIENT_IMAGE) && canRunOverlay();

describe.runIf(canRun)('workloads in Debian guests', { timeout: STEP_MS }, () => {
  const config = { node: { enabled: true, accel: 'tcg' }, workers: { backup: { enabled: false, copies: false } } };
  const getCluster = useCluster('guest-workloads', { count: 2, founders: 2, block: 189, overlay: true, config });
  const background = createProcessGroup();
  afterAll(() => background.killAll());
  let clientDir = '';

  const replica = (index = 0) => getCluster().replica(index);
  const file = (name: string) => path.join(getCluster().dir, name);
  const env = () => childEnv({ QUORATE_ENDPOINTS: replica().publicUrl, QUORATE_TOKEN: readApiToken(replica()) });
  const run = async (script: string) => {
    const command = ['sh', '-ec', `cd "$0"; export HOME=$PWD PATH=$PWD:$PATH; ${script}`, file('')];
    return expectSuccess(script, await runCommand(command, { env: env(), timeoutMs: STEP_MS })).stdout.trim();
  };
  const runAsRoot = (vm: string, script: string) =>
    run(`quorate ssh ${vm} -- -F ssh-defaults 'sudo sh -e' <<'SCRIPT'\n${script}\nSCRIPT`);
  /** Returns the name of the VM that a third VM reaches at the floating address. */
  const findServer = async () =>
    /served-by-(\w+)/.exec(
      await runInGuest(clientDir, `echo served-by-$(timeout 3 wget -qO- http://${VIP}/ || echo none)`),
    )?.[1];
  const getRouter = () => {
    const { networks } = getCluster();
    if (networks === null) throw new Error('the cluster has no simulated LAN');
    return networks.router;
  };

  it('agree on one holder of a floating address with keepalived, behind a security group', async () => {
    await getCluster().bootstrap();
    const vms = createVmHelpers(replica());
    for (const index of [0, 1]) await vms.waitForNodeState(replica(index).name, 'ready');
    symlinkSync(executable('quorate'), file('quorate'));
    const files = [`IdentityFile ${file('key')}`, `UserKnownHostsFile ${file('known-hosts')}`];
    writeFileSync(file('ssh-defaults'), `${[...SSH_DEFAULTS, ...files].join('\n')}\n`);
    const options = '--image debian --memory 640M --user ada --ssh-key key.pub --label app=web';
    await run(`ssh-keygen -q -t ed25519 -N '' -f key
      quorate image create debian --file ${IMAGE}
      quorate image create tiny-linux --file ${CLIENT_IMAGE}
      quorate network security-group create web --selector app=web \\
        --inbound 'tcp:22 from proxy' --inbound 'tcp:80 from network' --inbound 'vrrp from app=web'
      quorate vm create primary ${options} --node ${replica(0).name} --network default,allow-address=${VIP}
      quorate vm create standby ${options} --node ${replica(1).name}
      quorate vm create client --image tiny-linux --memory 128M --node ${replica(0).name}
      quorate vm nic set standby 0 --allow-address ${VIP}`);
    clientDir = path.join(replica().dataDir, 'node/vms', (await vms.vm('client')).metadata.id);
    for (const [name, priority] of Object.entries({ primary: 200, standby: 100 })) {
      const readLog = async () => JSON.stringify(await replica().query('vms.consoleLog', { name }));
      await expect.poll(readLog, { ...POLL, timeout: STEP_MS }).toContain('login:');
      await expect.poll(() => runAsRoot(name, 'hostname'), POLL).toBe(name);
      await runAsRoot(name, toSetupScript(priority));
      await expect.poll(findServer, POLL).toBe('primary');
    }
    // Without the advertisements of the other node, keepalived would take the address within 4 seconds.
    await expect.poll(() => runAsRoot('standby', 'sleep 5; ip address'), POLL).not.toContain(VIP);
    expect((await vms.vmStatus('standby')).isRestartNeeded).toBe(false);
  });

  it('move the address to the other node when its holder is killed', async () => {
    const { pid } = await createVmHelpers(replica()).vmStatus('primary');
    process.kill(pid ?? Number.NaN, 'SIGKILL');
    await expect.poll(findServer, POLL).toBe('standby');
    await run('quorate vm stop primary --force');
  });

  it('lose the address while they are isolated, or when it is no longer allowed', async () => {
    for (const [deny, allow] of [
      ['set standby --isolated', 'set standby --no-isolated'],
      ['nic set standby 0 --allow-address none', `nic set standby 0 --allow-address ${VIP}`],
    ]) {
      await run(`quorate vm ${deny}`);
      expect(await findServer()).toBe('none');
      await run(`quorate vm ${allow}`);
      await expect.poll(findServer, POLL).toBe('standby');
    }
  });

  it('download a large file in a Docker container from a server that ignores "fragmentation needed"', async () => {
    const router = getRouter();
    const content = randomBytes(5_000_000);
    writeFileSync(file('response'), Buffer.concat([Buffer.from('HTTP/1.0 200 OK\r\n\r\n'), content]));
    await router.run(`nft 'table ip black_hole {
      chain input { type filter hook input priority 0; icmp type destination-unreachable drop; }
    }'`);
    const server = [
      'socat',
      '-t',
      '60',
      'TCP-LISTEN:8000,fork,reuseaddr',
      `OPEN:${file('response')},rdonly!!/dev/null`,
    ];
    const command = [...router.enter, ...server];
    background.start({ command, env: env(), logFile: file('server.log'), deathSignal: 'SIGKILL' });
    const output = await runAsRoot(
      'standby',
      `tar -C / -c bin/busybox | docker import - busybox >/dev/null
        docker run --rm --security-opt apparmor=unconfined busybox busybox sh -c 'busybox cat /sys/class/net/eth0/mtu
          busybox timeout 120 busybox wget -qO- http://${router.address}:8000/ | busybox sha256sum'`,
    );
    expect(output).toBe(`1500\n${createHash('sha256').update(content).digest('hex')}  -`);
  });

  it('keep the address through a live migration', async () => {
    await run(`quorate vm migrate standby ${replica(0).name} --live-only`);
    await expect.poll(findServer, POLL).toBe('standby');
    expect(await runAsRoot('standby', `ping -c 1 -w 30 -I ${VIP} ${getRouter().address}`)).toContain('bytes from');
  });
});
