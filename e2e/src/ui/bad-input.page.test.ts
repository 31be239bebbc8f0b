/**
 * Security tests for the public listener, run in Chromium against a simulated cluster: cross-site requests, stolen or
 * replayed cookies, oversized or malformed bodies, and markup in names. Each must be rejected with an error code or
 * displayed as plain text, without side effects.
 */
import { createServer, type Server } from 'node:http';
import { expect } from '@playwright/test';
import { ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { type HttpResponse, parseJsonBody } from '../harness/http';
import { expectStatus } from '../harness/operator';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { type TestReplica, test } from './testing/simulated-fixtures';

/**
 * A name that creates an `<img>` element if the dashboard does not escape it. It also contains non-ASCII characters.
 */
const MARKUP = '<img src=x onerror="document.title=1"> & Ünï 木 \u{1F511}';

test.describe('malicious input', () => {
  test.describe.configure({ mode: 'serial' });
  let attackerServer: Server;

  test.beforeAll(async () => {
    attackerServer = createServer((_request, response) =>
      response.setHeader('content-type', 'text/html').end('<!doctype html><title>another site</title>'),
    );
    // Use a different host name, because a different port alone does not make a request cross-site.
    await new Promise<void>((resolve) => attackerServer.listen(0, 'localhost', resolve));
  });
  test.afterAll(() => void attackerServer?.close());

  const attackerUrl = () => {
    const address = attackerServer.address();
    return `http://localhost:${typeof address === 'object' && address !== null ? address.port : 0}/`;
  };
  const getErrorCode = (response: HttpResponse) => (parseJsonBody(response) as { code?: string } | null)?.code;
  const countTokens = async (replica: TestReplica) =>
    ListJoinTokensOutputSchema.parse(
      expectStatus('listing the join tokens', await replica.call({ path: '/v1/nodes/join-tokens' }), 200),
    ).tokens.length;

  test('blocks cross-site reads and writes from the browser of a signed-in user', async ({ page, replica }) => {
    const attackerPage = await page.context().newPage();
    await attackerPage.goto(attackerUrl());
    const before = await countTokens(replica);
    const results = await attackerPage.evaluate(async (url) => {
      const tryFetch = async (path: string, init: RequestInit) =>
        await fetch(`${url}${path}`, { credentials: 'include', ...init }).then(
          (response) => response.type + response.status,
          () => 'blocked',
        );
      const body = JSON.stringify({ kind: 'cluster' });
      return [
        await tryFetch('/v1/nodes/join-tokens', {
          method: 'POST',
          body,
          headers: { 'content-type': 'application/json' },
        }),
        await tryFetch('/v1/nodes/join-tokens', {
          method: 'POST',
          body,
          headers: { 'content-type': 'text/plain' },
          mode: 'no-cors',
        }),
        await tryFetch('/v1/session/refresh', {
          method: 'POST',
          body: '{}',
          headers: { 'content-type': 'text/plain' },
        }),
        await tryFetch('/v1/session/end', { method: 'POST', body: '{}', headers: { 'content-type': 'text/plain' } }),
        await tryFetch('/v1/cluster', {}),
      ];
    }, replica.url);
    // Cross-Origin-Resource-Policy blocks even the opaque response to the `no-cors` request.
    expect(results).toEqual(['blocked', 'blocked', 'blocked', 'blocked', 'blocked']);
    // A form submission needs no script and is not subject to CORS, so the server itself must reject it.
    await attackerPage.setContent(
      `<form method="post" action="${replica.url}/v1/session/end"><button>send</button></form>`,
    );
    const formResponse = attackerPage.waitForResponse((response) => response.url().endsWith('/v1/session/end'));
    await attackerPage.getByRole('button').click();
    expect((await formResponse).status()).toBeGreaterThanOrEqual(400);
    await attackerPage.close();
    expect(await countTokens(replica)).toBe(before);
    await page.reload();
    await expect(createDashboardPage(page).tolerance).toBeVisible();
  });

  test('rejects the session cookie from another origin, for API calls and after sign-out', async ({
    page,
    replica,
  }) => {
    const [cookie] = await page.context().cookies(replica.url);
    if (!cookie) throw new Error('the browser has no cookie');
    const headers = { cookie: `${cookie.name}=${cookie.value}` };
    const crossSiteResponse = await replica.call({
      method: 'POST',
      path: '/v1/session/refresh',
      token: '',
      headers: { ...headers, origin: 'https://quorate.example' },
    });
    expect([crossSiteResponse.status, getErrorCode(crossSiteResponse)]).toEqual([403, 'CROSS_SITE']);
    const createResponse = await replica.call({
      method: 'POST',
      path: '/v1/nodes/join-tokens',
      token: '',
      headers,
      body: { kind: 'cluster' },
    });
    expect([createResponse.status, getErrorCode(createResponse)]).toEqual([401, 'UNAUTHENTICATED']);
    const [currentCookie] = await page.context().cookies(replica.url);
    await createSignInPage(page).signOut();
    await expect(createSignInPage(page).heading).toBeVisible();
    const replayed = await replica.call({
      method: 'POST',
      path: '/v1/session/refresh',
      token: '',
      headers: { cookie: `${currentCookie?.name}=${currentCookie?.value}` },
    });
    expect(replayed.status).toBe(401);
  });

  test('returns an error code for an oversized, malformed or non-JSON body, and does not reflect the URL', async ({
    replica,
  }) => {
    const path = '/v1/nodes/join-tokens';
    const token = replica.apiToken;
    const send = (body: string, type = 'application/json') =>
      fetch(`${replica.url}${path}`, {
        method: 'POST',
        body,
        headers: { authorization: `Bearer ${token}`, 'content-type': type },
      });
    const cases = [
      { response: await send(JSON.stringify({ kind: 'cluster', name: 'x'.repeat(70_000) })), status: 413 },
      { response: await send('{"kind":"cluster", <script>'), status: 400 },
      { response: await send('<script>alert(1)</script>', 'text/html'), status: 415 },
      { response: await send(JSON.stringify({ kind: '<script>' })), status: 400 },
      { response: await send(JSON.stringify({ kind: 'cluster', '<script>': 1 })), status: 400 },
      { response: await send('null'), status: 400 },
    ];
    const statuses: unknown[] = [];
    for (const { response } of cases) {
      const text = await response.text();
      expect(response.headers.get('content-type')).toMatch(/^application\/problem\+json/);
      expect(response.headers.get('x-content-type-options')).toBe('nosniff');
      expect((JSON.parse(text) as { code: string }).code).toMatch(/^[A-Z_]+$/);
      statuses.push(response.status);
    }
    expect(statuses).toEqual(cases.map(({ status }) => status));
    const notFoundResponse = await fetch(`${replica.url}/<script>alert(1)</script>?q=<script>`, {
      headers: { accept: 'text/html' },
    });
    expect(await notFoundResponse.text()).not.toContain('alert(1)');
  });

  test('displays markup in names as text on every page', async ({ page, replica }) => {
    const post = async (path: string, body: object) =>
      expectStatus(path, await replica.call({ method: 'POST', path, body }), 201);
    await post('/v1/nodes/join-tokens', { kind: 'cluster', name: MARKUP });
    await post('/v1/users', { userName: 'una', displayName: MARKUP, role: 'viewer' });
    await post('/v1/api-tokens', { name: MARKUP, role: 'viewer' });
    await createSignInPage(page).signIn(replica.url, replica.administrator);
    await expect(createDashboardPage(page).tolerance).toBeVisible();
    for (const path of ['/control-plane', '/access', '/events']) {
      await page.goto(`${replica.url}${path}`);
      await expect(page.getByRole('heading', { level: 1 })).toBeVisible();
      if (!path.startsWith('/events')) await expect(page.getByText(MARKUP).first()).toBeVisible();
      expect(await page.locator('img[src="x"]').count()).toBe(0);
      expect(await page.title()).toContain('Quorate');
    }
  });
});
