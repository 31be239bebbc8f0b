/** The whole cluster restored through the page, and that undone: the page outlives the restart of every replica and the end of its own session. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Locator, Page } from '@playwright/test';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freezeAt } from '../drills/crash-and-repeat';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createBackupsPage } from '../pages/backups-page';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage, type SignInPage } from '../pages/sign-in-page';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';

const executablePath = chromiumPath();
/** In the configuration that all replicas share; each gets a directory of its own. */
const PLACEHOLDER = '/backups-of-this-replica';
/** Three replicas restart, on a busy machine. */
const restored = { timeout: 90_000 };

describe.runIf(executablePath !== null)('a restore of the whole cluster from the page', () => {
  const present = useCluster('restore-page', {
    count: 3,
    founders: 3,
    block: 101,
    story: true,
    config: { workers: { backup: { dir: PLACEHOLDER, copies: false } } },
  });
  let browser: Browser;
  let page: Page;
  let door: SignInPage;
  let before: WriteLog;
  let after: WriteLog;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
    door = createSignInPage(page);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const panel = (): Locator => page.getByRole('region', { name: 'Cluster restore' });
  const question = (): Locator => page.getByRole('alertdialog');
  const ended = (): Locator => page.getByRole('status').filter({ hasText: 'You were signed out because' });
  const planned = (): Promise<void> => expectPage(question().getByRole('textbox')).toBeVisible(restored);
  const administrator = () => ({ name: ADMINISTRATOR, password: readPassword(present().replica(0)) });
  const giveDirectory = (replica: Replica): void => {
    replica.ensureConfig();
    writeFileSync(
      replica.configFile,
      readFileSync(replica.configFile, 'utf8').replace(PLACEHOLDER, path.join(replica.dir, 'backups')),
    );
  };
  const lookAt = async (name: string): Promise<void> => {
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme });
      await takePicture(page, `restore-${name}-${colorScheme}`);
    }
    await expectAccessible(page);
  };
  /** It ends the session: whoever looks is told why, signs in, and sees how it ends. */
  const signInAgain = async (): Promise<void> => {
    await expectPage(ended()).toBeVisible(restored);
    await takePicture(page, 'restore-signed-out');
    await door.again(administrator());
    await takePicture(page, 'restore-signed-in');
    await expectPage(panel().getByRole('list', { name: 'Report' })).toBeVisible(restored);
  };
  const missing = async (log: WriteLog): Promise<number> =>
    log.missingFrom(await present().tokens(present().replica(1))).length;
  const audited = async (): Promise<string[]> => {
    const answer = await present().replica(2).call({ path: '/v1/audit?action=restore', token: present().adminToken() });
    return ListAuditOutputSchema.parse(expectStatus('the audit log', answer, 200)).entries.map(
      ({ actor, action, result }) => `${actor.name} ${action} ${result}`,
    );
  };

  it('has a snapshot on one replica, and writes after it', { timeout: 240_000 }, async () => {
    const cluster = present();
    for (const replica of cluster.replicas) giveDirectory(replica);
    const first = await cluster.found();
    before = createWriteLog(cluster.adminToken);
    expect((await before.write(first)).kind).toBe('acknowledged');
    expectSuccess('taking a snapshot', await first.quorate(['backup', 'create', '--replica', first.name, '--wait']));
    after = createWriteLog(cluster.adminToken);
    expect((await after.write(first)).kind).toBe('acknowledged');
  });

  it('shows what it would do, also where the file does not lie, and wants its name', { timeout: 120_000 }, async () => {
    const backups = createBackupsPage(page);
    // It will stand still right after the click took effect.
    await present().replica(1).stop();
    present().replica(1).start(freezeAt('restore:committed'));
    await present().replica(1).waitReady();
    await door.signIn(present().replica(1).publicUrl, administrator());
    await expectPage(page.getByRole('region', { name: 'Failure tolerance' })).toBeVisible();
    await backups.goTo('/backups');
    await backups.rows.first().getByRole('button').click();
    await backups.drawer.getByRole('button', { name: 'Restore cluster…' }).click();
    await planned();
    await expectPage(question().getByRole('list', { name: 'Checks' })).toContainText('matching CA, keys and versions');
    await expectPage(question().getByRole('table', { name: 'Changes by record type' })).toContainText('join-tokens');
    await expectPage(question().getByRole('button', { name: 'Restore', exact: true })).toHaveAccessibleDescription(
      /^Type quorate-/,
    );
  });

  it('is followed while the serving replica freezes, all others restart and the session ends; nothing untrue is said', {
    timeout: 240_000,
  }, async () => {
    const name = new URL(page.url()).searchParams.get('restore') ?? '';
    await planned();
    await question().getByRole('textbox').fill(name);
    await watchForWords(page, ['Failed to start the restore', 'recover the cluster', 'Quorum lost', 'No quorum']);
    await question().getByRole('button', { name: 'Restore', exact: true }).click();
    await expectPage(panel().or(ended()).first()).toBeVisible(restored);
    await takePicture(page, 'restore-running');
    await expectPage(ended()).toBeVisible(restored);
    expect(new URL(page.url()).searchParams.get('restore')).toBeNull();
    present().replica(1).resume();
    await signInAgain();
    await expectPage(panel()).toContainText('The cluster was restored from', restored);
    await expectPage(panel().getByRole('list', { name: 'Report' })).toContainText('All record counts match the backup');
    await expectPage(question()).toHaveCount(0);
    expect(await page.evaluate(() => Reflect.get(window, 'untrue'))).toEqual([]);
    await lookAt('report');
    expect([await missing(before), await missing(after)]).toEqual([0, 1]);
    expect(await audited()).toEqual(['admin restore.start done']);
  });

  it('is taken back after its id was typed', { timeout: 240_000 }, async () => {
    await panel().getByRole('button', { name: 'Undo…' }).click();
    await takePicture(page, 'restore-undo');
    const id = (await question().locator('code').textContent()) ?? '';
    await question().getByRole('textbox').fill(id);
    await question().getByRole('button', { name: 'Undo', exact: true }).click();
    await signInAgain();
    await expectPage(panel()).toContainText('The restore was undone', restored);
    expect([await missing(before), await missing(after)]).toEqual([0, 0]);
    // The audit log goes on over both.
    await waitFor(async () => (await audited()).join() === 'admin restore.undo done,admin restore.start done', {
      timeoutMs: 20_000,
      what: 'the audit log to tell',
    });
    await page.setViewportSize({ width: 360, height: 780 });
    await takePicture(page, 'restore-report-narrow');
    expect(await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth)).toBe(
      0,
    );
  });
});

/** Notes which of these words the page ever shows from now on. */
const watchForWords = (page: Page, words: readonly string[]): Promise<void> =>
  page.evaluate((wanted) => {
    const untrue: string[] = [];
    Object.assign(window, { untrue });
    // biome-ignore lint/performance/useDomNodeTextContent: what is hidden is not said
    const look = () =>
      untrue.push(...wanted.filter((one) => document.body.innerText.includes(one) && !untrue.includes(one)));
    new MutationObserver(look).observe(document.body, { childList: true, subtree: true, characterData: true });
  }, words);
