/** Loses a replica and a node, and recovers the site on the setup page of a new host that has the replica's name. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { startObjectStore } from '../harness/object-store';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { cutPower, hasQemu } from '../harness/vm-processes';
import { createSetupPage } from '../pages/setup-page';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/drill-fixtures';

const WAIT = { timeout: 90_000 };
const PASSPHRASE = 'a passphrase that is long enough for a kit';

test.use({
  clusterOptions: {
    name: 'setup-recover',
    count: 2,
    block: 237,
    config: { hasTls: true, node: { enabled: true, accel: 'tcg' } },
  },
});

const run = async (replica: Replica, command: string): Promise<string> =>
  expectSuccess(command, await replica.quorate(command.split(' '), { timeoutMs: 200_000 })).stdout;
const editConfig = (replica: Replica, from: string, to: string): void => {
  replica.ensureConfig();
  writeFileSync(replica.configFile, readFileSync(replica.configFile, 'utf8').replace(from, to));
};

test('recovers a site on the setup page, after errors that change nothing', async ({ cluster, openPage }) => {
  // biome-ignore lint/suspicious/noSkippedTests: the skip depends on the host
  test.skip(!hasQemu(), 'QEMU is missing.');
  test.setTimeout(600_000);
  const objects = await startObjectStore('drill');
  const nodes = createNodeHosts();
  try {
    // The lost host has the bucket only in its configuration file.
    editConfig(cluster.replica(0), '  backup:\n', `  backup:\n    s3: ${JSON.stringify(objects.config)}\n`);
    const lost = await cluster.bootstrap();
    const kitFile = path.join(cluster.dir, 'kit.age');
    writeFileSync(`${kitFile}.passphrase`, PASSPHRASE);
    await run(lost, `cluster recovery-kit create --to ${kitFile} --passphrase-file ${kitFile}.passphrase`);
    await createVmHelpers(lost).waitForNodeState(lost.name, 'ready');
    await run(lost, 'vm create web --image tiny --memory 16M --disk 8M --network none');
    await run(lost, 'backup create web --no-verify');
    const host = cluster.replica(1);
    await nodes.add(cluster, { name: host.name, dirName: 'node' });
    await createVmHelpers(lost).waitForNodeState(host.name, 'ready');
    await run(lost, 'cluster backup create');
    await expect.poll(lost.output, WAIT).toContain('uploaded a backup to the object store');
    await Promise.all([lost.killAll(), nodes.close()]);
    await cutPower(lost.dir);

    const readFile = (name: string): string => readFileSync(path.join(host.dataDir, name), 'utf8').trim();
    const { page } = await openPage({ ignoreHTTPSErrors: true });
    const setupPage = createSetupPage(page);
    const install = async (name: string): Promise<void> => {
      editConfig(host, `name: "${host.name}"`, `name: "${name}"`);
      host.start();
      await host.waitReady();
      await createVmHelpers(host).waitForNodeState(name, 'ready');
      await setupPage.open(host.publicUrl, readFile('setup-secret'), 'Recover a site');
      await setupPage.oldHostsAreOff.check();
    };
    const recovery = {
      endpoint: String(objects.config['endpoint']),
      bucket: 'drill',
      accessKeyId: 'S3RVER',
      secretAccessKey: 'S3RVER',
      kit: readFileSync(kitFile, 'utf8'),
      passphrase: PASSPHRASE,
    };
    const submit = async (changes: Partial<typeof recovery>, expected: string | RegExp): Promise<void> => {
      await setupPage.fillRecovery({ ...recovery, ...changes });
      await page.getByRole('button', { name: 'Recover site' }).click();
      await expect(page.getByText(expected)).toBeVisible(WAIT);
    };
    await install(host.name);
    await submit({}, 'JOIN_NAME_TAKEN');
    await host.killAll();
    host.wipe();
    await install(lost.name);
    const identity = readFile('identity.json');
    await submit({ passphrase: 'wrong' }, 'RECOVERY_KIT_REFUSED');
    await submit({ endpoint: 'http://127.0.0.1:9' }, /^OBJECT_STORE_/);
    expect(readFile('identity.json')).toBe(identity);
    await submit({}, 'The cluster was restored');

    await expect.poll(() => host.log().filter(({ msg }) => msg === 'ready').length, WAIT).toBe(2);
    await page.getByRole('link', { name: 'Continue to site recovery' }).click();
    await createSignInPage(page).submit({ name: ADMINISTRATOR, password: readPassword(lost) });
    await expect(page.getByRole('row', { name: /web/ })).toContainText('missing', WAIT);
    await createVmHelpers(host).waitForNodeState(lost.name, 'ready');
    await run(host, 'cluster restore accept --yes');
    expect(await run(host, 'cluster site restore --yes')).toContain('1 VM');
    await expect.poll(async () => (await createVmHelpers(host).vmStatus('web')).state, WAIT).toBe('running');
    expect(host.output()).not.toContain(PASSPHRASE);
  } finally {
    await Promise.all([objects.close(), nodes.close()]);
  }
});
