// Serves a small fake dashboard export from a temporary directory through a real public listener.

import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import http from 'node:http';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { brotliCompressSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ServedPublic, servePublic } from '../testing/serve-public';
import { contentSecurityPolicy } from './dashboard';

let directory: string;
let served: ServedPublic;
const script = 'self.__next_f.push([1,"a"])';
const scriptHash = (text: string) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'dashboard-'));
  const writeExportFile = async (file: string, text: string | Buffer) => {
    await mkdir(path.dirname(path.join(directory, file)), { recursive: true });
    await writeFile(path.join(directory, file), text);
  };
  await writeExportFile('index.html', `<script src="/_next/static/a.js" async></script><script>${script}</script>`);
  await writeExportFile('members.html', '<p>members</p><script id="x">one()</script><script>two()</script>');
  await writeExportFile('members/data.txt', 'payload');
  await writeExportFile('members/__next.$d$id, x:y.txt', 'odd');
  await writeExportFile('sw.js', 'self.x = 1');
  await writeExportFile('404.html', '<p>not here</p>');
  await writeExportFile('_next/static/a.js', 'console.log(1)'.repeat(50));
  await writeExportFile('_next/static/a.js.br', brotliCompressSync('console.log(1)'.repeat(50)));
  await writeExportFile('.secret', 'no');
  await writeFile(path.join(path.dirname(directory), `${path.basename(directory)}-outside.txt`), 'outside');
  served = await servePublic({ dashboardDir: directory });
});
afterAll(async () => {
  await served.close();
  await rm(directory, { recursive: true, force: true });
  await rm(`${directory}-outside.txt`, { force: true });
});

describe('dashboard', () => {
  it('allows the service worker to fetch only from its own origin', async () => {
    const worker = await fetch(`${served.url}/sw.js`);
    expect(worker.headers.get('content-security-policy')).toBe(
      "default-src 'none'; connect-src 'self'; frame-ancestors 'none'",
    );
    expect(worker.headers.get('cache-control')).toBe('no-cache');
    expect(worker.headers.get('service-worker-allowed')).toBe('/');
  });

  it('serves each page with a content security policy that lists the hashes of its inline scripts', async () => {
    const index = await fetch(`${served.url}/`);
    const members = await fetch(`${served.url}/members`);
    expect(await index.text()).toContain(script);
    expect(index.headers.get('content-type')).toContain('text/html');
    expect(index.headers.get('content-security-policy')).toContain(`script-src 'self' blob: ${scriptHash(script)};`);
    expect(members.headers.get('content-security-policy')).toContain(
      `script-src 'self' blob: ${scriptHash('one()')} ${scriptHash('two()')};`,
    );
    expect(members.headers.get('content-security-policy')).not.toContain('unsafe');
    expect(members.headers.get('cache-control')).toBe('no-cache');
    expect((await fetch(`${served.url}/members/data.txt`)).status).toBe(200);
  });

  it('serves the new pages and script hashes after an upgrade replaces the files', async () => {
    const upgradeDir = await mkdtemp(path.join(tmpdir(), 'dashboard-upgrade-'));
    await writeFile(path.join(upgradeDir, 'index.html'), '<script>before()</script>');
    const running = await servePublic({ dashboardDir: upgradeDir });
    try {
      expect((await fetch(`${running.url}/`)).headers.get('content-security-policy')).toContain(scriptHash('before()'));
      await writeFile(path.join(upgradeDir, 'jobs.html'), '<script>jobs()</script>');
      await writeFile(path.join(upgradeDir, 'index.html.new'), '<script>after()</script>');
      await rename(path.join(upgradeDir, 'index.html.new'), path.join(upgradeDir, 'index.html'));
      const index = await fetch(`${running.url}/`);
      expect(index.headers.get('content-security-policy')).toContain(
        `script-src 'self' blob: ${scriptHash('after()')};`,
      );
      expect(await index.text()).toContain('after()');
      expect((await fetch(`${running.url}/jobs`)).headers.get('content-security-policy')).toContain(
        scriptHash('jobs()'),
      );
      await rm(path.join(upgradeDir, 'index.html'));
      // While an upgrade is in progress, the remaining files are still served.
      expect((await fetch(`${running.url}/jobs`)).status).toBe(200);
    } finally {
      await running.close();
      await rm(upgradeDir, { recursive: true, force: true });
    }
  });

  it('finds files with special characters in their names, with or without percent-encoding', async () => {
    for (const spelling of ['__next.$d$id,%20x:y.txt', '__next.%24d%24id%2C%20x%3Ay.txt'])
      expect([spelling, await (await fetch(`${served.url}/members/${spelling}`)).text()]).toEqual([spelling, 'odd']);
  });

  it('serves hashed assets compressed and with an immutable cache header', async () => {
    const response = await fetch(`${served.url}/_next/static/a.js`, { headers: { 'accept-encoding': 'br' } });
    expect(response.headers.get('content-encoding')).toBe('br');
    expect(response.headers.get('cache-control')).toContain('immutable');
    expect(await response.text()).toContain('console.log(1)');
  });

  it('returns 304 if the ETag matches', async () => {
    const etag = (await fetch(`${served.url}/members`)).headers.get('etag') ?? '';
    // `fetch` would add "cache-control: no-cache", which makes the server ignore the ETag.
    const response = await new Promise<http.IncomingMessage>((resolve) =>
      http.get(`${served.url}/members`, { headers: { 'if-none-match': etag } }, resolve),
    );
    response.resume();
    expect(response.statusCode).toBe(304);
  });

  it('returns the 404 page to browsers and problem details to API clients', async () => {
    const page = await fetch(`${served.url}/nowhere`, { headers: { accept: 'text/html' } });
    expect([page.status, await page.text()]).toEqual([404, '<p>not here</p>']);
    const problem = await fetch(`${served.url}/nowhere`);
    expect([problem.status, problem.headers.get('content-type')]).toEqual([404, 'application/problem+json']);
  });

  it.each([
    '/.secret',
    '/..%2f{name}-outside.txt',
    '/%2e%2e/{name}-outside.txt',
    '/_next/static/..%2f..%2f.secret',
    '/members%00.html',
  ])('does not serve hidden files or files outside the directory: %s', async (target) => {
    const response = await fetch(served.url + target.replace('{name}', path.basename(directory)));
    expect(response.status).toBeGreaterThanOrEqual(400);
    expect(await response.text()).not.toMatch(/^(no|outside)$/);
  });

  it('serves a placeholder at the root until the dashboard directory exists', async () => {
    const lateDir = path.join(directory, 'late');
    const withoutDashboard = await servePublic({ dashboardDir: lateDir });
    try {
      const response = await fetch(`${withoutDashboard.url}/`);
      expect([response.status, await response.text()]).toEqual([
        200,
        'This is the Quorate API. The dashboard is not included in this installation.\n',
      ]);
      await mkdir(lateDir);
      await writeFile(path.join(lateDir, 'index.html'), '<p>built meanwhile</p>');
      expect(await (await fetch(`${withoutDashboard.url}/`)).text()).toBe('<p>built meanwhile</p>');
    } finally {
      await withoutDashboard.close();
    }
  });
});

describe('contentSecurityPolicy', () => {
  it('hashes each inline script once, regardless of tag case and attributes', () => {
    const html =
      '<SCRIPT type="module">a()</SCRIPT><script data-x="1">a()</script><script src=x.js></script><script>\nb("<p>")\n</script>';
    expect(contentSecurityPolicy(html, true)).toContain(
      `script-src 'self' blob: ${scriptHash('a()')} ${scriptHash('\nb("<p>")\n')};`,
    );
  });

  it('allows connections to any host, and unencrypted ones only if the listener has no TLS', () => {
    expect(contentSecurityPolicy('', true)).toContain("; connect-src 'self' https: wss:; ");
    expect(contentSecurityPolicy('', false)).toContain("; connect-src 'self' https: wss: http: ws:; ");
    expect(contentSecurityPolicy('', true)).not.toContain('unsafe');
  });
});
