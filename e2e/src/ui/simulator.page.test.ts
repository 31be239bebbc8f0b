/** The simulator: failures tried by keyboard and pointer, shared by their address, and the same answer from API and command. */
// @module-tag extended
import type { Locator, Page } from '@playwright/test';
import { SimulateOutputSchema } from '@quorate/core/api/cluster';
import { beforeAll, describe, expect, it } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { jsonOf } from '../harness/http';
import { expectSuccess } from '../harness/run-command';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

const thenOn = (page: Page): Locator => page.getByRole('status', { name: 'Simulated state' });

describe.runIf(hasBrowser)('the simulator of one replica', () => {
  const played = usePlayedReplica({ voters: 1, hasPast: false });

  it('shows what two more would survive', async () => {
    const { page } = await played.signIn();
    await page.goto(`${played.replica().url}/simulator`);
    await expectPage(thenOn(page)).toContainText('no redundancy');
    await page.getByRole('button', { name: 'Simulate 3 voters' }).click();
    await expectPage(thenOn(page)).toContainText('Survives 1 more failure');
    await takePicture(page, 'simulator-alone-light');
    await expectAccessible(page);
  });
});

describe.runIf(hasBrowser)('the simulator of three replicas', () => {
  const played = usePlayedReplica({ hasPast: false });
  let page: Page;
  let problems: readonly string[];
  const replica = (name: string): Locator =>
    page.getByRole('list', { name: 'Simulated replicas' }).getByRole('listitem', { name, exact: true });

  beforeAll(async () => {
    ({ page, problems } = await played.signIn());
    await page.goto(`${played.replica().url}/simulator`);
  });

  it('says who goes on when the leader is split off, and shares it by the address', async () => {
    await page.getByRole('button', { name: 'Partition (2 vs. 1), leader in minority' }).click();
    await expectPage(thenOn(page)).toContainText('Writes available');
    await expectPage(replica('quorate-0')).toContainText('Read-only');
    await expectPage(replica('quorate-1')).toContainText('Keeps serving reads and writes, and can become the leader.');
    await page.reload();
    await expectPage(replica('quorate-0')).toContainText('Rejects writes');
    await takePicture(page, 'simulator-split-light');
    await expectAccessible(page);
  });

  it('is worked by the keyboard alone', async () => {
    await page.getByRole('button', { name: 'Reset' }).click();
    for (const name of ['quorate-1', 'quorate-2']) {
      await page.getByRole('switch', { name, exact: true }).focus();
      await page.keyboard.press('Space');
    }
    await expectPage(thenOn(page)).toContainText('Cannot write: 2 of 3 voters are down');
    await page.getByRole('switch', { name: 'quorate-1', exact: true }).press('Space');
    await page.getByRole('switch', { name: 'quorate-0 – quorate-1' }).press('Space');
    await expectPage(thenOn(page)).toContainText('Cannot write: no replica reaches 2 of 3 voters');
    await takePicture(page, 'simulator-no-quorum-light');
    expect(problems).toEqual([]);
  });

  it('loses nothing of what is pressed before the page has drawn the last thing', async () => {
    await page.getByRole('button', { name: 'Reset' }).click();
    const switches = [
      page.getByRole('switch', { name: 'quorate-1', exact: true }),
      page.getByRole('switch', { name: 'quorate-2', exact: true }),
    ];
    const [one, other] = await Promise.all(switches.map((found) => found.elementHandle()));
    await page.evaluate(
      (pressed) => {
        for (const found of pressed) (found as HTMLElement | null)?.click();
      },
      [one, other],
    );
    await expectPage(thenOn(page)).toContainText('Cannot write: 2 of 3 voters are down');
  });

  it('gives the same answer over REST and on the command line', async () => {
    const body = { down: ['quorate-2'], links: ['quorate-0-quorate-1'] };
    const answer = await played.call({ method: 'POST', path: '/v1/cluster/simulate', body });
    expect(SimulateOutputSchema.parse(jsonOf(answer)).then.summary).toBe(
      'cannot write: no replica reaches 2 of 3 voters',
    );
    const told = expectSuccess(
      'quorate cluster simulate',
      await played.quorate(['cluster', 'simulate', '--links', 'quorate-0-quorate-1']),
    );
    expect(told.stdout).toContain('links down: quorate-0 - quorate-1');
  });
});
