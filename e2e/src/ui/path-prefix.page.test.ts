/**
 * Tests the dashboard, the documentation and the CLI behind a reverse proxy. The proxy serves a simulated cluster under a
 * path prefix, and strips the prefix before it forwards a request.
 */

import { createServer, request, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { expect } from '@playwright/test';
import { childEnv, executable } from '../harness/paths';
import { runCommand } from '../harness/run-command';
import { clickThrough } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/simulated-fixtures';

const PATH_PREFIX = '/quorate';

test.describe('behind a reverse proxy with a path prefix', { tag: '@extended' }, () => {
  let proxy: Server;
  let proxyOrigin = '';
  /** The URLs of requests that were outside the path prefix. */
  const urlsOutsidePrefix: string[] = [];
  test.beforeAll(async ({ replica }) => {
    proxy = createServer((incoming, outgoing) => {
      const { url = '', method, headers } = incoming;
      if (!url.startsWith(`${PATH_PREFIX}/`)) {
        urlsOutsidePrefix.push(url);
        return void outgoing.writeHead(404).end();
      }
      const upstreamRequest = request(
        new URL(url.slice(PATH_PREFIX.length), replica.url),
        { method, headers },
        (upstreamResponse) => {
          outgoing.writeHead(upstreamResponse.statusCode ?? 502, upstreamResponse.headers);
          upstreamResponse.pipe(outgoing);
        },
      );
      upstreamRequest.on('error', () => outgoing.destroy());
      outgoing.on('close', () => upstreamRequest.destroy());
      return void incoming.pipe(upstreamRequest);
    });
    proxy.on('upgrade', ({ url = '', headers }, client) => {
      client.on('error', () => undefined);
      if (!url.startsWith(`${PATH_PREFIX}/`)) urlsOutsidePrefix.push(url);
      const upstream = connect(Number(new URL(replica.url).port), '127.0.0.1').on('error', () => client.destroy());
      const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
      upstream.write(`GET ${url.slice(PATH_PREFIX.length)} HTTP/1.1\r\n${lines.join('')}\r\n`);
      client.pipe(upstream).pipe(client);
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    proxyOrigin = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  });
  test.afterAll(() => {
    proxy.closeAllConnections();
    proxy.close();
  });

  test('the dashboard signs in, navigates and reloads without requesting anything outside the prefix', async ({
    openPage,
    replica,
  }) => {
    const { page } = await openPage();
    await createSignInPage(page).signIn(`${proxyOrigin}${PATH_PREFIX}/`, replica.administrator);
    await createDashboardPage(page).tolerance.waitFor();
    await clickThrough(page, 'Hosts', 'Control plane');
    await page.getByRole('heading', { level: 1, name: 'Control plane' }).waitFor();
    expect(new URL(page.url()).pathname).toBe(`${PATH_PREFIX}/control-plane`);
    await page.reload();
    await page.getByRole('heading', { level: 1, name: 'Control plane' }).waitFor();
    expect(urlsOutsidePrefix.filter((url) => url !== '/favicon.ico')).toEqual([]);
  });

  test('the documentation and its search stay below the path prefix', async ({ openPage }) => {
    const { page, problems } = await openPage();
    await page.goto(`${proxyOrigin}${PATH_PREFIX}/docs`);
    await page.getByRole('searchbox').fill('architecture');
    await page.keyboard.press('Enter');
    await page.waitForURL(`${proxyOrigin}${PATH_PREFIX}/docs/concepts/architecture`);
    expect(problems).toEqual([]);
    expect(urlsOutsidePrefix.filter((url) => url !== '/favicon.ico')).toEqual([]);
  });

  test('the CLI accepts an endpoint with the path prefix', async ({ replica }) => {
    const args = [process.execPath, executable('quorate'), '--endpoint', proxyOrigin + PATH_PREFIX, 'account', 'show'];
    expect(await runCommand(args, { env: childEnv({ QUORATE_TOKEN: replica.apiToken }) })).toMatchObject({ code: 0 });
  });
});
