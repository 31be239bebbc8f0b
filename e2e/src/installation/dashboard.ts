/** Opens the dashboard of systemd hosts in a browser. */
import { chmodSync, writeFileSync } from 'node:fs';
import { onTestFinished } from 'vitest';
import { chromiumPath, launchBrowser } from '../harness/browser';
import { testDir } from '../harness/paths';
import type { SystemdHost } from '../harness/systemd-hosts';
import { createSignInPage } from '../pages/sign-in-page';

export const ADMINISTRATOR = { name: 'admin', password: 'a long test password' };

/** Starts Chromium in the network of a host until the test ends, and signs in. The browser trusts any certificate. */
export const openDashboard = async ({ networkNamespace }: SystemdHost, url: string) => {
  const launcher = testDir('installation-chromium');
  const command = `nsenter --net=${networkNamespace} ${chromiumPath()} --ignore-certificate-errors --no-proxy-server`;
  writeFileSync(launcher, `#!/bin/sh\nexec ${command} "$@"\n`);
  chmodSync(launcher, 0o755);
  const browser = await launchBrowser(launcher);
  onTestFinished(browser.close);
  const { page } = await browser.openPage();
  page.setDefaultTimeout(120_000);
  await createSignInPage(page).signIn(url, ADMINISTRATOR);
  return page;
};
