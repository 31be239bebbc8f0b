/**
 * Joins new hosts that are already nodes of their own empty clusters, as the installer leaves them: with an invitation
 * file, and on the setup page. Each test builds on the previous one.
 */
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { connect } from 'node:tls';
import { expect } from '@playwright/test';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { dieAt } from '../drills/failpoints';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { parseJsonBody } from '../harness/http';
import { createVmHelpers } from '../harness/node-host';
import { testDir } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { hasQemu } from '../harness/vm-processes';
import { clickThrough } from '../pages/all-pages';
import { createSetupPage } from '../pages/setup-page';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/drill-fixtures';

const WAIT = { timeout: 90_000 };

test.use({
  clusterOptions: {
    name: 'setup-join',
    count: 6,
    block: 236,
    config: { hasTls: true, node: { enabled: true, accel: 'tcg' } },
    getDaemonEnv: (index) => ({ RUNTIME_DIRECTORY: testDir('setup-join', `quorate-${index}`) }),
  },
});

const invitationFile = (host: Replica): string => path.join(host.dir, 'invitation');
const readConsole = (host: Replica): string => {
  const file = path.join(host.dir, 'console');
  return existsSync(file) ? readFileSync(file, 'utf8') : '';
};
const expectConsole = (host: Replica, text: RegExp) => expect.poll(() => readConsole(host), WAIT).toMatch(text);
const readSecret = async (host: Replica): Promise<string> => {
  await expectConsole(host, /^Setup secret:\n {2}qrt_setup_/m);
  return /qrt_setup_\w+/.exec(readConsole(host))?.[0] ?? '';
};
const invite = async (cluster: Cluster, kind: 'cluster' | 'node', role: { witness?: true; vms?: false } = {}) =>
  CreateJoinTokenOutputSchema.parse(await cluster.replica(0).mutate('joinTokens.create', { kind, ...role }));

const expectServedFingerprint = async (host: Replica): Promise<void> => {
  const socket = connect({ host: host.address.host, port: host.address.publicPort, rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  const fingerprint = socket.getPeerCertificate().fingerprint256.replaceAll(':', '').toLowerCase();
  socket.destroy();
  expect(readConsole(host)).toContain(`Dashboard: ${host.publicUrl}\n`);
  expect(readConsole(host)).toContain(`certificate:\n  ${fingerprint}\n`);
};

const expectWorkingNode = async (cluster: Cluster, name: string): Promise<void> => {
  const first = cluster.replica(0);
  await createVmHelpers(first).waitForNodeState(name, 'ready');
  const command = `vm create on-${name} --image tiny --memory 16M --disk 8M --network none --node ${name}`;
  expectSuccess(command, await first.quorate(command.split(' '), { timeoutMs: WAIT.timeout }));
};

test.describe('joining a new host', () => {
  test.describe.configure({ mode: 'serial', timeout: 300_000 });
  // biome-ignore lint/suspicious/noSkippedTests: the skip depends on the host
  test.skip(!hasQemu(), 'QEMU is missing.');

  test('joins from the invitation file, although the cluster is down and the power fails', async ({ cluster }) => {
    const first = await cluster.bootstrap();
    const host = cluster.replica(1);
    host.ensureConfig();
    writeFileSync(invitationFile(host), `${(await invite(cluster, 'cluster')).invitation}\n`, { mode: 0o600 });
    await first.stop();
    host.start(dieAt('joiner:cleared'));
    await expectConsole(host, /^Status: Failed to join the cluster, retrying: cannot reach the cluster/m);
    first.start();
    await expect.poll(host.isRunning, WAIT).toBe(false);
    host.start();
    await expectConsole(host, /^This host: quorate-1 \(voter and node\)$/m);
    await expectServedFingerprint(host);
    await expect.poll(() => existsSync(invitationFile(host)), WAIT).toBe(false);
    await expectWorkingNode(cluster, host.name);
  });

  test('reports a revoked invitation, and joins with a new one on the setup page', async ({ cluster, openPage }) => {
    const host = cluster.replica(2);
    const revoked = await invite(cluster, 'cluster');
    await cluster.replica(0).mutate('joinTokens.revoke', { id: revoked.token.id });
    host.ensureConfig();
    writeFileSync(invitationFile(host), revoked.invitation, { mode: 0o600 });
    host.start();
    await expectConsole(host, /^Status: Failed to join the cluster: the join token is not valid\. Enter a new/m);
    const secret = await readSecret(host);
    await expectServedFingerprint(host);
    await createVmHelpers(host).waitForNodeState(host.name, 'ready');

    const { page } = await openPage({ ignoreHTTPSErrors: true });
    await createSetupPage(page).open(host.publicUrl, secret, 'Join a cluster');
    const submit = async (invitation: string): Promise<void> => {
      await page.getByLabel('Invitation').fill(invitation);
      await page.getByRole('button', { name: 'Join cluster' }).click();
    };
    await submit(revoked.invitation);
    await expect(page.getByText('The join token is not valid.')).toBeVisible(WAIT);
    const { invitation } = await invite(cluster, 'cluster');
    await submit(invitation);
    await expect(page.getByText('This host has joined the cluster')).toBeVisible(WAIT);
    await page.getByRole('link', { name: "Open the cluster's dashboard" }).click();
    await expect(page.getByRole('heading', { name: 'Sign in to Quorate' })).toBeVisible();

    await expectConsole(host, /^This host: quorate-2 \(voter and node\)$/m);
    await expectWorkingNode(cluster, host.name);
    const again = await host.call({ method: 'POST', path: '/v1/setup/join', body: { secret, invitation } });
    expect(parseJsonBody(again)).toMatchObject({ code: 'SETUP_DONE' });
    for (const text of [secret, invitation]) expect(host.output()).not.toContain(text);
  });

  test('rejects guesses and a host with data, and then joins that host as a node', async ({ cluster }) => {
    const host = cluster.replica(3);
    host.ensureConfig();
    host.start();
    const secret = await readSecret(host);
    const { invitation } = await invite(cluster, 'node');
    const join = async (body: object) =>
      parseJsonBody(await host.call({ method: 'POST', path: '/v1/setup/join', body: { invitation, ...body } }));
    expect(await join({ secret: 'guess' })).toMatchObject({ code: 'SETUP_SECRET_INVALID' });
    await host.mutate('kv.put', { key: 'a', value: 'b' });
    expect(await join({ secret })).toMatchObject({ code: 'JOIN_LOCAL_DATA', data: { found: ['keys'] } });
    await host.mutate('kv.delete', { key: 'a' });
    const audit = JSON.stringify(await host.query('audit.list', {}));
    expect(audit).toContain('setup.join');
    for (const text of [secret, invitation]) expect(audit).not.toContain(text.slice(0, 30));

    expect(await join({ secret, name: 'worker' })).toMatchObject({ role: 'node', name: 'worker' });
    // The power fails before the replica has restarted as a node.
    await host.killAll();
    host.start();
    await expectConsole(host, /^This host: worker \(node\)$/m);
    await expectWorkingNode(cluster, 'worker');
    expect([host.etcdPid(), existsSync(path.join(host.dataDir, 'identity.json'))]).toEqual([null, false]);
  });

  test('joins hosts without VMs and as a witness on the setup page', async ({ cluster, openPage }) => {
    const first = cluster.replica(0);
    const { page } = await openPage({ ignoreHTTPSErrors: true });
    const joinOnSetupPage = async (host: Replica, role: Parameters<typeof invite>[2]): Promise<void> => {
      host.ensureConfig();
      host.start();
      await createSetupPage(page).open(host.publicUrl, await readSecret(host), 'Join a cluster');
      await page.getByLabel('Invitation').fill((await invite(cluster, 'cluster', role)).invitation);
      await page.getByRole('button', { name: 'Join cluster' }).click();
      await expect(page.getByText('This host has joined the cluster')).toBeVisible(WAIT);
      await expectConsole(host, new RegExp(`^This host: ${host.name} \\(voter\\)$`, 'm'));
    };
    await joinOnSetupPage(cluster.replica(4), { vms: false });
    await joinOnSetupPage(cluster.replica(5), { witness: true });

    await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await clickThrough(page, 'Hosts');
    const expectRole = (name: string, role: string) =>
      expect(page.getByRole('row', { name }).getByText(role, { exact: true })).toBeVisible(WAIT);
    await expectRole('quorate-5', 'Witness');
    await expectRole('quorate-4', 'Control plane');
  });
});
