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
const hashOf = (text: string) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'dashboard-'));
  const put = async (file: string, text: string | Buffer) => {
    await mkdir(path.dirname(path.join(directory, file)), { recursive: true });
    await writeFile(path.join(directory, file), text);
  };
  await put('index.html', `<script src="/_next/static/a.js" async></script><script>${script}</script>`);
  await put('members.html', '<p>members</p><script id="x">one()</script><script>two()</script>');
  await put('members/data.txt', 'payload');
  await put('members/__next.$d$id, x:y.txt', 'odd');
  await put('sw.js', 'self.x = 1');
  await put('404.html', '<p>not here</p>');
  await put('_next/static/a.js', 'console.log(1)'.repeat(50));
  await put('_next/static/a.js.br', brotliCompressSync('console.log(1)'.repeat(50)));
  await put('.secret', 'no');
  await writeFile(path.join(path.dirname(directory), `${path.basename(directory)}-outside.txt`), 'outside');
  served = await servePublic({ dashboardDir: directory });
});
afterAll(async () => {
  await served.close();
  await rm(directory, { recursive: true, force: true });
  await rm(`${directory}-outside.txt`, { force: true });
});

describe('the dashboard', () => {
  it('lets the service worker fetch the files of this origin, and nothing else', async () => {
    const worker = await fetch(`${served.url}/sw.js`);
    expect(worker.headers.get('content-security-policy')).toBe(
      "default-src 'none'; connect-src 'self'; frame-ancestors 'none'",
    );
    expect(worker.headers.get('cache-control')).toBe('no-cache');
    expect(worker.headers.get('service-worker-allowed')).toBe('/');
  });

  it('is served page by page, each with the hashes of its own inline scripts', async () => {
    const index = await fetch(`${served.url}/`);
    const members = await fetch(`${served.url}/members`);
    expect(await index.text()).toContain(script);
    expect(index.headers.get('content-type')).toContain('text/html');
    expect(index.headers.get('content-security-policy')).toContain(`script-src 'self' blob: ${hashOf(script)};`);
    expect(members.headers.get('content-security-policy')).toContain(
      `script-src 'self' blob: ${hashOf('one()')} ${hashOf('two()')};`,
    );
    expect(members.headers.get('content-security-policy')).not.toContain('unsafe');
    expect(members.headers.get('cache-control')).toBe('no-cache');
    expect((await fetch(`${served.url}/members/data.txt`)).status).toBe(200);
  });

  it('follows an upgrade that puts other files in place while it runs: new pages with the hashes of their own scripts', async () => {
    const own = await mkdtemp(path.join(tmpdir(), 'dashboard-upgrade-'));
    await writeFile(path.join(own, 'index.html'), '<script>before()</script>');
    const running = await servePublic({ dashboardDir: own });
    try {
      expect((await fetch(`${running.url}/`)).headers.get('content-security-policy')).toContain(hashOf('before()'));
      await writeFile(path.join(own, 'jobs.html'), '<script>jobs()</script>');
      await writeFile(path.join(own, 'index.html.new'), '<script>after()</script>');
      await rename(path.join(own, 'index.html.new'), path.join(own, 'index.html'));
      const index = await fetch(`${running.url}/`);
      expect(index.headers.get('content-security-policy')).toContain(`script-src 'self' blob: ${hashOf('after()')};`);
      expect(await index.text()).toContain('after()');
      expect((await fetch(`${running.url}/jobs`)).headers.get('content-security-policy')).toContain(hashOf('jobs()'));
      await rm(path.join(own, 'index.html'));
      // In the middle of an upgrade: what is there goes on being served.
      expect((await fetch(`${running.url}/jobs`)).status).toBe(200);
    } finally {
      await running.close();
      await rm(own, { recursive: true, force: true });
    }
  });

  it('finds files with unusual names under each spelling of their address', async () => {
    for (const spelling of ['__next.$d$id,%20x:y.txt', '__next.%24d%24id%2C%20x%3Ay.txt'])
      expect([spelling, await (await fetch(`${served.url}/members/${spelling}`)).text()]).toEqual([spelling, 'odd']);
  });

  it('sends hashed files compressed and to be kept for ever', async () => {
    const response = await fetch(`${served.url}/_next/static/a.js`, { headers: { 'accept-encoding': 'br' } });
    expect(response.headers.get('content-encoding')).toBe('br');
    expect(response.headers.get('cache-control')).toContain('immutable');
    expect(await response.text()).toContain('console.log(1)');
  });

  it('answers 304 to a browser that has the page already', async () => {
    const etag = (await fetch(`${served.url}/members`)).headers.get('etag') ?? '';
    // fetch would add "cache-control: no-cache", which asks for the page whatever its tag.
    const response = await new Promise<http.IncomingMessage>((resolve) =>
      http.get(`${served.url}/members`, { headers: { 'if-none-match': etag } }, resolve),
    );
    response.resume();
    expect(response.statusCode).toBe(304);
  });

  it('shows its own page for an address that leads nowhere, and a problem to programs', async () => {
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
  ])('gives nothing away at %s', async (target) => {
    const response = await fetch(served.url + target.replace('{name}', path.basename(directory)));
    expect(response.status).toBeGreaterThanOrEqual(400);
    expect(await response.text()).not.toMatch(/^(no|outside)$/);
  });

  it('is not needed: without it the root says what this is, until it is there', async () => {
    const late = path.join(directory, 'late');
    const bare = await servePublic({ dashboardDir: late });
    try {
      const response = await fetch(`${bare.url}/`);
      expect([response.status, await response.text()]).toEqual([
        200,
        'This is the Quorate API. The dashboard is not included in this installation.\n',
      ]);
      await mkdir(late);
      await writeFile(path.join(late, 'index.html'), '<p>built meanwhile</p>');
      expect(await (await fetch(`${bare.url}/`)).text()).toBe('<p>built meanwhile</p>');
    } finally {
      await bare.close();
    }
  });
});

describe('the policy of a page', () => {
  it('hashes inline scripts only, whatever their case and attributes, and each once', () => {
    const html =
      '<SCRIPT type="module">a()</SCRIPT><script data-x="1">a()</script><script src=x.js></script><script>\nb("<p>")\n</script>';
    expect(contentSecurityPolicy(html, true)).toContain(
      `script-src 'self' blob: ${hashOf('a()')} ${hashOf('\nb("<p>")\n')};`,
    );
  });

  it('lets the page call replicas that did not exist when it was loaded, unencrypted only from a listener without TLS', () => {
    expect(contentSecurityPolicy('', true)).toContain("; connect-src 'self' https: wss:; ");
    expect(contentSecurityPolicy('', false)).toContain("; connect-src 'self' https: wss: http: ws:; ");
    expect(contentSecurityPolicy('', true)).not.toContain('unsafe');
  });
});
