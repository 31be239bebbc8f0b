/** Downloads the CLI and the client library from a real replica in Chromium, and runs both outside the repository. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { expectSuccess, runCommand } from '../harness/run-command';
import { goTo } from '../pages/all-pages';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/drill-fixtures';

test.use({ clusterOptions: { name: 'downloads', count: 1, block: 231 } });

test('the Settings page provides a CLI that signs in, and a client package that loads', async ({ page, cluster }) => {
  const replica = await cluster.bootstrap();
  const password = readPassword(replica);
  await createSignInPage(page).signIn(replica.publicUrl, { name: ADMINISTRATOR, password });
  await page.getByRole('button', { name: 'Account:' }).waitFor();
  await goTo(page, '/settings');
  const home = mkdtempSync(path.join(tmpdir(), 'quorate-downloads-'));
  const env = {
    NODE_ENV: 'test',
    HOME: home,
    PATH: `${home}:${path.dirname(process.execPath)}:/usr/bin:/bin`,
  } as const;
  const runShell = async (script: string, stdin?: string) =>
    expectSuccess(script, await runCommand(['sh', '-c', `cd && ${script}`], { env, stdin })).stdout;
  try {
    for (const [name, label] of Object.entries({ quorate: 'CLI', 'quorate-client.tgz': 'TypeScript client' })) {
      const download = page.waitForEvent('download');
      await page.getByRole('link', { name: `Download ${label}`, exact: true }).click();
      await (await download).saveAs(path.join(home, name));
    }
    const login = await page.getByRole('group', { name: 'Sign in' }).locator('code').textContent();
    await runShell(`chmod +x quorate && ${login} --password-stdin`, password);
    expect(await runShell('quorate cluster member list')).toContain(replica.name);

    writeFileSync(path.join(home, 'use.mjs'), "console.log(typeof (await import('quorate-client')).createWorker);");
    const unpack = 'tar -xzf quorate-client.tgz && mkdir node_modules && mv package node_modules/quorate-client';
    expect(await runShell(`${unpack} && node use.mjs`)).toBe('function\n');
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
});
