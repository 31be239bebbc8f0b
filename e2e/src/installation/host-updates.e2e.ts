/**
 * Updates and reboots three hosts from the dashboard, while one client writes to the API and another calls a VM. apt,
 * systemd and the reboots are real, and the updates come from a repository that the test builds.
 */

import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { expect as expectInPage } from '@playwright/test';
import { nodeKind } from '@quorate/core/api/nodes';
import { TaskSchema } from '@quorate/core/api/tasks';
import { expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { repoRoot, testDir } from '../harness/paths';
import { INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { ADMINISTRATOR, openDashboard } from './dashboard';
import { type Hosts, waitForVoters } from './install-steps';
import { bootAfterShutdown, INSTALLATION, PUBLISH, startHosts, step, usePackages } from './test-hosts';

const WAIT = { timeoutMs: 300_000 };
const UPDATE_TIMEOUT_MS = 1_200_000;
const ADDRESSES = '10.0.0.10 10.0.0.11 10.0.0.12';
/** Both clients try the hosts in turn. A line in a file is one acknowledged write, or the outcome of one request. */
const WRITER = `for i in $(seq 100000); do
  for host in ${ADDRESSES}; do
    curl -fsk -m 5 -o /dev/null -X PUT -H "Authorization: Bearer $(cat /root/token)" -H 'content-type: application/json' \\
      -d '{"value":"x"}' https://$host:8080/v1/kv/keys/drill/$i && echo drill/$i >> /root/acknowledged && break
  done
  sleep 0.5
done`;
const CALLER = `while sleep 0.5; do
  result=failed
  for host in ${ADDRESSES}; do curl -fs -m 3 -o /dev/null $host:8800 && result=ok && break; done
  echo $result >> /root/calls
done`;

const getPackages = usePackages();
const retry = (host: SystemdHost, command: string): Promise<string> =>
  waitFor(async () => (await host.runOrThrow(command)).trim() || 'done', {
    ...WAIT,
    everyMs: 2_000,
    description: command,
  });
const readLines = async (host: SystemdHost, command: string) => (await host.runOrThrow(command)).trim().split('\n');
const onAll = (hosts: readonly SystemdHost[], command: string) =>
  Promise.all(hosts.map(async (host) => (await host.runOrThrow(command, WAIT)).trim()));
const readGuestBootId = (host: SystemdHost) =>
  retry(host, 'quorate ssh web -- -o StrictHostKeyChecking=accept-new cat /proc/sys/kernel/random/boot_id');

const createCluster = async (hosts: Hosts): Promise<string> => {
  const [first, ...others] = hosts;
  await onAll(hosts, `${INSTALL} && echo 'node: { accel: tcg }' >> /etc/quorate/quorate.yaml`);
  // The test hosts are containers, on which a new host would not enable VMs.
  await onAll(hosts, 'ln -s /bin/false /usr/local/bin/systemd-detect-virt');
  await first.runOrThrow(
    `echo '${ADMINISTRATOR.password}' | quorated init --user admin --password-stdin --api-token /root/token`,
    WAIT,
  );
  for (const host of others) {
    const { invitation } = JSON.parse(await first.runOrThrow('quorate host add --json'));
    await host.runOrThrow(`quorated join --name ${host.name} --invite ${invitation}`, WAIT);
  }
  await waitForVoters(first, 3);
  const runsVms = async () => {
    const { items } = nodeKind.listSchema.parse(JSON.parse(await first.runOrThrow('quorate node list --json')));
    return items.filter(({ status }) => status.state === 'ready' && status.qemuVersion !== null).length === 3;
  };
  await waitFor(runsVms, { ...WAIT, everyMs: 1_000, description: 'all hosts to run VMs without another command' });
  await first.write('/repo/publish', PUBLISH);
  await first.runOrThrow('sh /repo/publish demo 1 true');
  await onAll(hosts, "dpkg -i /repo/demo.deb && echo 'deb [trusted=yes] file:/repo ./' > /etc/apt/sources.list");
  return first.runOrThrow('quorate node list');
};

const createVm = async (host: SystemdHost): Promise<string> => {
  const options = '--image tiny-linux --memory 128M --user demo --ssh-key /root/.ssh/id_ed25519.pub --label app=web';
  for (const command of [
    'quorate image create tiny-linux --file /tiny-linux.qcow2',
    "ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519",
    `quorate vm create web --node host-1 ${options}`,
    'quorate network load-balancer create shop --selector app=web --port 80 --publish 8800',
  ])
    await host.runOrThrow(command, WAIT);
  await retry(host, 'quorate ssh web -- -o StrictHostKeyChecking=accept-new start-web');
  return retry(host, 'curl -fsS -m 5 10.0.0.12:8800');
};

const updateInDashboard = async (outside: SystemdHost): Promise<string> => {
  const page = await openDashboard(outside, 'https://10.0.0.10:8080/hosts');
  const slowly = { timeout: 120_000 };
  const updates = page.getByRole('table', { name: 'Hosts', exact: true });
  await page.getByRole('button', { name: 'Check for updates' }).click();
  await expectInPage(updates.getByText('1 pending')).toHaveCount(3, slowly);
  await page.getByRole('button', { name: 'Update all hosts…' }).click();
  const dialog = page.getByRole('alertdialog');
  await expectInPage(dialog.getByText('Safety check passed')).toHaveCount(3, slowly);
  await saveScreenshot(page, 'host-updates-plan');
  await dialog.getByRole('button', { name: 'Update', exact: true }).click();
  const status = page.getByRole('region', { name: 'Update of 3 hosts' });
  await expectInPage(status).toHaveText(/Succeeded|Stopped/, { timeout: UPDATE_TIMEOUT_MS });
  await saveScreenshot(page, 'host-updates-done');
  await expectInPage(status).toContainText('Succeeded');
  await expectInPage(updates.getByText('Up to date')).toHaveCount(3, slowly);
  return (await status.textContent()) ?? '';
};

const checkFailedUpdate = async (hosts: Hosts, boots: readonly string[]): Promise<string> => {
  const [first] = hosts;
  const bootCount = boots.length;
  await first.runOrThrow("sh /repo/publish demo 3 'echo this package is broken; exit 1'");
  const { code, stdout } = await first.run('quorate host update host-2 --yes', {
    timeoutMs: UPDATE_TIMEOUT_MS,
  });
  expect({ code, stdout }).toEqual({ code: 69, stdout: expect.stringContaining('this package is broken') });
  await retry(first, 'quorate status -o json | grep HOST_OPERATION_FAILED');
  expect((await first.run('quorate host reboot host-1 --yes')).stderr).toContain('OPERATION_IN_PROGRESS');
  expect(boots).toHaveLength(bootCount);
  await first.runOrThrow('sh /repo/publish demo 4 true && quorate host update --check host-2', WAIT);
  const resumed = await first.runOrThrow('quorate task resume host.update --json', { timeoutMs: UPDATE_TIMEOUT_MS });
  expect(TaskSchema.parse(JSON.parse(resumed)).state).toBe('succeeded');
  expect(boots.slice(bootCount)).toEqual(['host-2']);
  expect(await onAll(hosts, 'dpkg-query -W demo | cut -f 2')).toEqual(['2', '2', '4']);
  return stdout;
};

it('updates and reboots three hosts without losing a write or restarting a guest', INSTALLATION, async () => {
  const repository = testDir('host-updates', 'repository');
  rmSync(repository, { recursive: true, force: true });
  mkdirSync(repository, { recursive: true });
  const image = path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2');
  const volumes = [`${repository}:/repo`, `${image}:/tiny-linux.qcow2:ro`];
  const all = await startHosts(4, { suite: 'bookworm', areNodes: true, packages: getPackages(), volumes });
  const hosts = all.slice(0, 3) as unknown as Hosts;
  const [first] = hosts;
  const outside = all[3] as SystemdHost;
  await step('create a cluster of three replicas that are nodes', () => createCluster(hosts));
  await step('create a web server behind a load balancer', () => createVm(first));
  const guestBootId = await readGuestBootId(first);
  const boots = bootAfterShutdown(hosts);

  await first.runOrThrow('sh /repo/publish demo 2 true && sh /repo/publish quorate 99 true');
  await outside.write('/root/token', await first.runOrThrow('cat /root/token'));
  for (const [name, script] of Object.entries({ writer: WRITER, caller: CALLER })) {
    await outside.write(`/root/${name}`, script);
    await outside.runOrThrow(`systemd-run --unit ${name} sh /root/${name}`);
  }
  await step('update all hosts in the dashboard', () => updateInDashboard(outside));
  await outside.runOrThrow('systemctl stop writer caller');

  await step('every host was updated and rebooted once, and Quorate itself was left alone', async () => {
    expect(boots.toSorted()).toEqual(['host-0', 'host-1', 'host-2']);
    expect(await onAll(hosts, 'dpkg-query -W demo | cut -f 2')).toEqual(['2', '2', '2']);
    expect(await onAll(hosts, 'dpkg-query -W quorate | cut -f 2')).not.toContain('99');
    return first.runOrThrow('quorate host list');
  });
  await step('no acknowledged write was lost', async () => {
    const acknowledged = await readLines(outside, 'cat /root/acknowledged');
    const stored = new Set(await readLines(first, "quorate kv list drill/ --all --json | grep -o 'drill/[0-9]\\+'"));
    expect(acknowledged.length).toBeGreaterThan(10);
    expect(acknowledged.filter((key) => !stored.has(key))).toEqual([]);
    return `${acknowledged.length} of ${acknowledged.at(-1)?.split('/')[1]} writes were acknowledged`;
  });
  await step('the guest kept running, and is back on its node', async () => {
    const calls = await readLines(outside, 'cat /root/calls');
    expect(await readGuestBootId(first)).toBe(guestBootId);
    expect(calls.at(-1)).toBe('ok');
    expect(JSON.parse(await first.runOrThrow('quorate vm show web --json')).status.node).toBe('host-1');
    return `${calls.filter((result) => result === 'ok').length} of ${calls.length} calls succeeded`;
  });
  await step('a failing package stops the update with its log, until it is fixed', () =>
    checkFailedUpdate(hosts, boots),
  );
});
