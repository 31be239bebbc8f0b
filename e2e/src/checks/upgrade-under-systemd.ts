/** Follows docs/guides/upgrade.md on a 0.3.2 cluster with running Linux guests, under a real systemd. */
import { equal, match, ok } from 'node:assert/strict';
import { QUORATE_VERSION } from '@quorate/core/version';
import { INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { expectVersion, firstLine, upgradeRuntime, waitForVoters } from './install-steps';

type Step = (description: string, action: () => Promise<string>) => Promise<void>;
/** Three replicas, of which the first is also a node, and a node that is not a replica. */
export type UpgradeHosts = readonly [first: SystemdHost, second: SystemdHost, third: SystemdHost, agent: SystemdHost];

const WAIT = { timeoutMs: 300_000 };
const SSH_OPTIONS = '-o BatchMode=yes -o ConnectTimeout=20 -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null';
const GUEST = '--image tiny-linux --memory 128M --user demo --ssh-key /root/.ssh/id_ed25519.pub';

const retry = (host: SystemdHost, command: string): Promise<string> =>
  waitFor(async () => (await host.runOrThrow(command)).trim() || 'done', {
    ...WAIT,
    everyMs: 2_000,
    description: command,
  });

const waitForNodes = (host: SystemdHost) => retry(host, `[ "$(quorate node list | grep -c ' ready')" = 2 ]`);

/** The commands in this function are those of the 0.3.2 CLI. */
const createEarlierCluster = async (hosts: UpgradeHosts): Promise<void> => {
  const [first, second, third, agent] = hosts;
  for (const host of [first, agent])
    await host.runOrThrow(
      "dpkg -i /packages/former/quorate*.deb && echo 'node: { accel: tcg }' >> /etc/quorate/quorate.yaml",
      WAIT,
    );
  await first.runOrThrow("sed -i 's/accel:/enabled: true, accel:/' /etc/quorate/quorate.yaml");
  await first.runOrThrow('systemctl start quorated', WAIT);
  for (const [index, host] of [second, third].entries()) {
    await host.runOrThrow('dpkg -i /packages/former/quorate*.deb', WAIT);
    const { joinCommand } = JSON.parse(await first.runOrThrow('quorate cluster join-token create --json'));
    await host.runOrThrow(`${joinCommand.replace(/^sudo /, '')} && systemctl start quorated`, WAIT);
    await waitForVoters(first, index + 2);
  }
  const { invitation } = JSON.parse(await first.runOrThrow('quorate node token create --json'));
  await agent.runOrThrow(`quorated agent --invite ${invitation}`, WAIT);
  await waitForNodes(first);
  for (const command of [
    "ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519",
    'quorate image add tiny-linux --file /tiny-linux.qcow2',
    `quorate vm create web1 ${GUEST} --node quorate-0 --forward 22221:22`,
    `quorate vm create web2 ${GUEST} --node ${agent.name} --forward 22222:22`,
  ])
    await first.runOrThrow(command, WAIT);
};

/** Runs all checks. The hosts must have the packages of 0.3.2 in /packages/former, and /tiny-linux.qcow2. */
export const checkUpgradeUnderSystemd = async (hosts: UpgradeHosts, step: Step): Promise<void> => {
  const [first, second, third, agent] = hosts;
  const nodes = [first, agent];
  const runInGuests = (script: string) =>
    Promise.all(
      nodes.map(({ address }, index) =>
        retry(first, `ssh ${SSH_OPTIONS} -p ${22221 + index} demo@${address} '${script}'`),
      ),
    );
  const identifyGuests = async (): Promise<string> => {
    const pids = await Promise.all(nodes.map((host) => retry(host, 'pgrep qemu-system')));
    const bootIds = await runInGuests('cat /proc/sys/kernel/random/boot_id');
    return `QEMU processes ${pids.join(', ')}, boot IDs ${bootIds.join(', ')}`;
  };
  let guests = '';

  await step('create a 0.3.2 cluster of three replicas, with a Linux guest on each of two nodes', async () => {
    await createEarlierCluster(hosts);
    for (const host of hosts) await expectVersion(host, '0.3.2');
    guests = await identifyGuests();
    return guests;
  });
  await step('install the packages, and upgrade the replicas and etcd during writes', async () => {
    for (const host of [first, second, third]) await host.runOrThrow(INSTALL, WAIT);
    const result = await upgradeRuntime([first, second, third]);
    equal(await identifyGuests(), guests);
    return result;
  });
  await step('upgrade the other node; both nodes install the network service', async () => {
    await agent.runOrThrow(INSTALL, WAIT);
    for (const host of hosts) await expectVersion(host, QUORATE_VERSION);
    for (const host of nodes) await retry(host, 'systemctl is-active quorate-network && command -v haproxy');
    await waitForNodes(first);
    equal(await identifyGuests(), guests);
    return `the same ${guests}`;
  });
  await step('the VMs are in the default project, and their manifests apply without a change', async () => {
    const manifest = await first.runOrThrow('quorate --project default vm get web1 -o yaml | tee /root/web1.yaml');
    match(manifest, /^apiVersion: quorate\/v1$/m);
    const result = await first.runOrThrow('quorate diff -f /root/web1.yaml && quorate apply -f /root/web1.yaml', WAIT);
    equal(await identifyGuests(), guests);
    return firstLine(result);
  });
  await step('back up a VM, reboot both VMs, and connect them across the nodes', async () => {
    for (const command of ['backup create web1', 'reboot web1', 'reboot web2'])
      await first.runOrThrow(`quorate vm ${command}`, WAIT);
    await runInGuests('start-web');
    const pages = await runInGuests('timeout 10 wget -qO- web2');
    ok(pages.every((page) => page.includes('web2')));
    return pages.join(', ');
  });
  await step('run a VM of the same name in a new project, and migrate it', async () => {
    for (const command of [
      'project create shop',
      '--project shop image create tiny-linux --file /tiny-linux.qcow2',
      `--project shop vm create web1 ${GUEST} --node quorate-0`,
      `vm migrate web1.shop --node ${agent.name}`,
    ])
      await first.runOrThrow(`quorate ${command}`, WAIT);
    const script = '! timeout 5 wget -qO- web2 && hostname';
    equal(await retry(first, `quorate ssh web1.shop -- ${SSH_OPTIONS} '${script}'`), 'web1');
    return 'the guest cannot reach the VM web2 of the default project';
  });
};
