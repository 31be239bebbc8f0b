/** The dashboard behind a proxy that puts the replica below a path of another site, and takes that path away again. */
// @module-tag extended
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { childEnv, executable } from '../harness/paths';
import { runCommand } from '../harness/run-command';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

const BELOW = '/quorate';
const { replica, browser } = usePlayedReplica();

let proxy: Server;
let site = '';
/** What was asked for that lies elsewhere on that site. */
const astray: string[] = [];
beforeAll(async () => {
  proxy = createServer((incoming, outgoing) => {
    const { url = '', method, headers } = incoming;
    if (!url.startsWith(`${BELOW}/`)) {
      astray.push(url);
      return void outgoing.writeHead(404).end();
    }
    const asked = request(new URL(url.slice(BELOW.length), replica().url), { method, headers }, (answer) => {
      outgoing.writeHead(answer.statusCode ?? 502, answer.headers);
      answer.pipe(outgoing);
    });
    asked.on('error', () => outgoing.destroy());
    outgoing.on('close', () => asked.destroy());
    return void incoming.pipe(asked);
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  site = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
});
afterAll(() => {
  proxy.closeAllConnections();
  proxy.close();
});

describe.runIf(hasBrowser)('below a path of another site', () => {
  it('the page signs in, goes from page to page and comes back after a reload, and asks for nothing outside of it', async () => {
    const { page } = await browser().openPage();
    await createSignInPage(page).signIn(`${site}${BELOW}/`, replica().administrator);
    await createDashboardPage(page).tolerance.waitFor();
    await page.getByRole('navigation').getByRole('link', { name: 'Replicas' }).click();
    await page.getByRole('heading', { level: 1, name: 'Replicas' }).waitFor();
    expect(new URL(page.url()).pathname).toBe(`${BELOW}/replicas`);
    await page.reload();
    await page.getByRole('heading', { level: 1, name: 'Replicas' }).waitFor();
    expect(astray.filter((url) => url !== '/favicon.ico')).toEqual([]);
  });

  it('the documentation and its search stay below the path prefix', async () => {
    const { page, problems } = await browser().openPage();
    await page.goto(`${site}${BELOW}/docs`);
    await page.getByRole('searchbox').fill('architecture');
    await page.keyboard.press('Enter');
    await page.waitForURL(`${site}${BELOW}/docs/concepts/architecture`);
    expect(problems).toEqual([]);
    expect(astray.filter((url) => url !== '/favicon.ico')).toEqual([]);
  });

  it('commands find it by that address', async () => {
    const args = [process.execPath, executable('quorate'), '--endpoint', site + BELOW, 'whoami'];
    expect(await runCommand(args, { env: childEnv({ QUORATE_TOKEN: replica().apiToken }) })).toMatchObject({ code: 0 });
  });
});
