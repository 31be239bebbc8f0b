/** Uploads certificates from `openssl` to real replicas, in the browser and with the CLI. */

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { connect } from 'node:tls';
import { expect } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import { etcdctlFlags } from '../harness/etcdctl';
import { childEnv } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/drill-fixtures';

const NAME = 'quorate.example.test';
const PASSWORD = 'Schlüssel-密码';

const createFiles = (cwd: string): void => {
  const create = 'req -x509 -nodes -newkey';
  const ec = 'ec -pkeyopt ec_paramgen_curve:P-256';
  const leaf = `-CA ca.crt -CAkey ca.key -addext subjectAltName=DNS:${NAME} -addext basicConstraints=CA:false`;
  const pack = `pkcs12 -export -certfile ca.crt -passout pass:${PASSWORD}`;
  for (const command of [
    `${create} ${ec} -subj /CN=Root -keyout root.key -out root.crt`,
    `${create} ${ec} -subj /CN=Example-CA -keyout ca.key -out ca.crt -CA root.crt -CAkey root.key`,
    `${create} rsa:2048 -subj /CN=rsa -keyout rsa.key -out rsa.crt ${leaf}`,
    `${create} ${ec} -subj /CN=ec -keyout ec.key -out ec.crt -days 10 ${leaf}`,
    `${pack} -in rsa.crt -inkey rsa.key -out rsa.pfx -legacy`,
    `${pack} -in ec.crt -inkey ec.key -out ec.pfx`,
    'crl2pkcs7 -nocrl -certfile ca.crt -outform der -out chain.p7b',
  ])
    execFileSync('openssl', command.split(' '), { cwd, stdio: 'pipe' });
};

/** Resolves to the common name of the certificate that a replica presents for `NAME`, or null if it is not trusted. */
const handshake = async ({ address }: Replica, caFile: string) => {
  const options = { servername: NAME, ca: readFileSync(caFile), rejectUnauthorized: false };
  const socket = connect({ host: address.host, port: address.publicPort, ...options });
  await once(socket, 'secureConnect');
  const name = socket.authorized ? socket.getPeerCertificate().subject.CN : null;
  socket.destroy();
  return name;
};

const until = (description: string, check: () => unknown) => waitFor(check, { description, timeoutMs: 30_000 });

test.use({ clusterOptions: { name: 'certificate-upload', count: 2, block: 215, config: { hasTls: true } } });

test('all replicas serve an uploaded certificate until it is deleted', async ({ browser, cluster }) => {
  const file = (name: string): string => path.join(cluster.dir, name);
  const expectServed = async (name: string | null, replicas = cluster.replicas): Promise<void> => {
    for (const replica of replicas)
      await until(
        `${replica.name} to serve ${name}`,
        async () => (await handshake(replica, file('root.crt'))) === name,
      );
  };
  createFiles(cluster.dir);
  const first = await cluster.bootstrap();
  const page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
  await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
  await page.getByRole('button', { name: 'Account:' }).waitFor();
  const panel = page.getByRole('region', { name: 'Uploaded certificate' });

  await test.step('upload in the browser, and add a replica', async () => {
    await page.goto(`${first.publicUrl}/certificates`);
    await panel.getByRole('button', { name: 'Upload certificate' }).click();
    const dialog = page.getByRole('dialog');
    const submit = async (password: string): Promise<void> => {
      await dialog.getByLabel('Password').fill(password);
      await dialog.getByRole('button', { name: 'Upload' }).click();
    };
    await submit('');
    await expect(dialog).toContainText('Choose 1 to 16 files');
    await dialog.getByLabel('Certificate', { exact: true }).setInputFiles(file('rsa.pfx'));
    await submit('wrong');
    await expect(dialog).toContainText('password of rsa.pfx is wrong');
    await saveScreenshot(page, 'certificate-upload-dialog');
    await submit(PASSWORD);
    await expect(panel).toContainText(NAME);
    await expect(panel).toContainText('rsa, Example-CA');
    await expectAccessible(page);
    await cluster.addReplica(cluster.replica(1));
    await expectServed('rsa');
  });

  await test.step('replace it with the CLI, and store no secret in plain text', async () => {
    const cli = (...args: string[]) =>
      cluster.replica(1).quorate(['cluster', 'certificate', ...args], { stdin: `${PASSWORD}\n` });
    const before = expectSuccess('show', await cli('show')).stdout;
    expect((await cli('upload', file('ec.crt'), file('rsa.key'))).stderr).toContain('does not match');
    expect((await cli('show')).stdout).toBe(before);
    const server = [file('ec.crt'), file('ec.key')];
    expect((await cli('upload', ...server)).stderr).toContain('the issuer "Example-CA" is missing');
    expect((await cli('show')).stdout).toContain('the issuer "Example-CA" is missing');
    expect((await cli('upload', file('chain.p7b'), ...server)).stdout).toContain('ec, Example-CA');
    expectSuccess('upload', await cli('upload', file('ec.pfx'), '--password-stdin'));
    await expectServed('ec');
    const dump = await runCommand(['etcdctl', ...etcdctlFlags(first), 'get', '--prefix', '/'], { env: childEnv() });
    expect(dump.stdout).toContain('uploadedCertificate.set');
    for (const secret of [PASSWORD, 'PRIVATE KEY', readFileSync(file('ec.pfx'), 'base64').slice(0, 80)])
      expect((dump.stdout + cluster.logs(10_000)).includes(secret), secret).toBe(false);
  });

  await test.step('rotate the cluster key, and restart without quorum', async () => {
    const readCopy = () => readFileSync(path.join(first.dataDir, 'pki/acme.json'), 'utf8');
    const before = readCopy();
    await first.mutate('tasks.start', { kind: 'cluster-key.rotate' });
    await until('the re-encrypted key', () => readCopy() !== before);
    await expect(createSignInPage(page).heading).toBeVisible({ timeout: 30_000 });
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    first.start();
    await expectServed('ec', [first]);
    cluster.replica(1).start();
    for (const replica of cluster.replicas) await replica.waitReady();
  });

  await test.step('see the expiry warning, and delete the certificate', async () => {
    const user = { name: ADMINISTRATOR, password: readPassword(first) };
    await createSignInPage(page).signIn(first.publicUrl, user);
    await page.getByRole('button', { name: 'Account:' }).waitFor();
    await page.goto(`${first.publicUrl}/certificates`);
    await expect(page.getByText('The uploaded certificate expires soon.').first()).toBeVisible();
    await expect(panel).toContainText('9 days');
    await saveScreenshot(page, 'certificate-uploaded');
    await panel.getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('alertdialog').getByRole('textbox').fill('dashboard');
    await page.getByRole('button', { name: 'Delete certificate' }).click();
    await expect(panel).toContainText('No certificate is uploaded.');
    await expectServed(null);
  });
  await page.context().close();
});
