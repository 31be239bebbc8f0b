/**
 * Bad input at the public listener and in a real page: another site's page asks for changes, a cookie is stolen or kept, bodies are too large or broken,
 * names carry markup. Each is answered with its code; nothing is reflected, nothing half done.
 */
import { createServer, type Server } from 'node:http';
import type { Page } from '@playwright/test';
import { ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { type HttpAnswer, jsonOf } from '../harness/http';
import { expectStatus } from '../harness/operator';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

/** Text that would be an element, or a reordered line, where it is not shown as text. */
const MARKUP = '<img src=x onerror="document.title=1"> & Ünï 木 \u{1F511}';

describe.runIf(hasBrowser)('bad input', () => {
  const played = usePlayedReplica({ voters: 1, hasPast: false });
  let page: Page;
  let stranger: Server;

  beforeAll(async () => {
    ({ page } = await played.signIn());
    stranger = createServer((_request, response) =>
      response.setHeader('content-type', 'text/html').end('<!doctype html><title>another site</title>'),
    );
    // Another address: a port alone makes no other site.
    await new Promise<void>((resolve) => stranger.listen(0, 'localhost', resolve));
  });
  afterAll(() => void stranger?.close());

  const home = () => played.replica().url;
  const strangerUrl = () => {
    const address = stranger.address();
    return `http://localhost:${typeof address === 'object' && address !== null ? address.port : 0}/`;
  };
  const codeOf = (answer: HttpAnswer) => (jsonOf(answer) as { code?: string } | null)?.code;
  const countTokens = async () =>
    ListJoinTokensOutputSchema.parse(
      expectStatus('the join tokens', await played.call({ path: '/v1/nodes/join-tokens' }), 200),
    ).tokens.length;

  it('of another site, from the browser of somebody signed in, changes nothing and reads nothing', async () => {
    const there = await page.context().newPage();
    await there.goto(strangerUrl());
    const before = await countTokens();
    const asked = await there.evaluate(async (url) => {
      const ask = async (path: string, init: RequestInit) =>
        await fetch(`${url}${path}`, { credentials: 'include', ...init }).then(
          (answer) => answer.type + answer.status,
          () => 'blocked',
        );
      const body = JSON.stringify({ kind: 'cluster' });
      return [
        await ask('/v1/nodes/join-tokens', { method: 'POST', body, headers: { 'content-type': 'application/json' } }),
        await ask('/v1/nodes/join-tokens', {
          method: 'POST',
          body,
          headers: { 'content-type': 'text/plain' },
          mode: 'no-cors',
        }),
        await ask('/v1/session/refresh', { method: 'POST', body: '{}', headers: { 'content-type': 'text/plain' } }),
        await ask('/v1/session/end', { method: 'POST', body: '{}', headers: { 'content-type': 'text/plain' } }),
        await ask('/v1/cluster', {}),
      ];
    }, home());
    // Not even as an answer that nobody may look into: Cross-Origin-Resource-Policy.
    expect(asked).toEqual(['blocked', 'blocked', 'blocked', 'blocked', 'blocked']);
    // A form needs no script, and goes with the browser to where it was sent.
    await there.setContent(`<form method="post" action="${home()}/v1/session/end"><button>send</button></form>`);
    const sent = there.waitForResponse((response) => response.url().endsWith('/v1/session/end'));
    await there.getByRole('button').click();
    expect((await sent).status()).toBeGreaterThanOrEqual(400);
    await there.close();
    expect(await countTokens()).toBe(before);
    await page.reload();
    await expectPage(createDashboardPage(page).tolerance).toBeVisible();
  });

  it('by a cookie is worth nothing elsewhere, for anything else, or after the sign-out', async () => {
    const [cookie] = await page.context().cookies(home());
    if (!cookie) throw new Error('the browser holds no cookie');
    const headers = { cookie: `${cookie.name}=${cookie.value}` };
    const elsewhere = await played.call({
      method: 'POST',
      path: '/v1/session/refresh',
      token: '',
      headers: { ...headers, origin: 'https://quorate.example' },
    });
    expect([elsewhere.status, codeOf(elsewhere)]).toEqual([403, 'CROSS_SITE']);
    const minted = await played.call({
      method: 'POST',
      path: '/v1/nodes/join-tokens',
      token: '',
      headers,
      body: { kind: 'cluster' },
    });
    expect([minted.status, codeOf(minted)]).toEqual([401, 'UNAUTHENTICATED']);
    const [own] = await page.context().cookies(home());
    await createSignInPage(page).signOut();
    await expectPage(createSignInPage(page).heading).toBeVisible();
    const replayed = await played.call({
      method: 'POST',
      path: '/v1/session/refresh',
      token: '',
      headers: { cookie: `${own?.name}=${own?.value}` },
    });
    expect(replayed.status).toBe(401);
  });

  it('that is too large, broken or of another kind has a code, and repeats nothing of itself', async () => {
    const path = '/v1/nodes/join-tokens';
    const token = played.replica().apiToken;
    const send = (body: string, type = 'application/json') =>
      fetch(`${home()}${path}`, {
        method: 'POST',
        body,
        headers: { authorization: `Bearer ${token}`, 'content-type': type },
      });
    const cases = [
      { answer: await send(JSON.stringify({ kind: 'cluster', name: 'x'.repeat(70_000) })), status: 413 },
      { answer: await send('{"kind":"cluster", <script>'), status: 400 },
      { answer: await send('<script>alert(1)</script>', 'text/html'), status: 415 },
      { answer: await send(JSON.stringify({ kind: '<script>' })), status: 400 },
      { answer: await send(JSON.stringify({ kind: 'cluster', '<script>': 1 })), status: 400 },
      { answer: await send('null'), status: 400 },
    ];
    const seen: unknown[] = [];
    for (const { answer } of cases) {
      const text = await answer.text();
      expect(answer.headers.get('content-type')).toMatch(/^application\/problem\+json/);
      expect(answer.headers.get('x-content-type-options')).toBe('nosniff');
      expect((JSON.parse(text) as { code: string }).code).toMatch(/^[A-Z_]+$/);
      seen.push(answer.status);
    }
    expect(seen).toEqual(cases.map(({ status }) => status));
    const nowhere = await fetch(`${home()}/<script>alert(1)</script>?q=<script>`, { headers: { accept: 'text/html' } });
    expect(await nowhere.text()).not.toContain('alert(1)');
  });

  it('in a name is shown as the text that it is, wherever the name is', async () => {
    const post = async (path: string, body: object) =>
      expectStatus(path, await played.call({ method: 'POST', path, body }), 201);
    await post('/v1/nodes/join-tokens', { kind: 'cluster', name: MARKUP });
    await post('/v1/users', { userName: 'una', displayName: MARKUP, role: 'viewer' });
    await post('/v1/api-tokens', { name: MARKUP, role: 'viewer' });
    await createSignInPage(page).signIn(home(), played.replica().administrator);
    await expectPage(createDashboardPage(page).tolerance).toBeVisible();
    for (const path of ['/?show=tokens', '/join', '/access', '/access?tab=tokens', '/events?tab=audit']) {
      await page.goto(`${home()}${path}`);
      await expectPage(page.getByRole('heading', { level: 1 })).toBeVisible();
      if (!path.startsWith('/events')) await expectPage(page.getByText(MARKUP).first()).toBeVisible();
      expect(await page.locator('img[src="x"]').count()).toBe(0);
      expect(await page.title()).toContain('Quorate');
    }
  });
});
