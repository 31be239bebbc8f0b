// @module-tag extended
import { access, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { parseStoredSecret } from '@quorate/core/access/secret';
import { errorRow } from '@quorate/core/errors/codes';
import { requestJson } from '@quorate/kit/http-json';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createHost, type Daemon, type Host, openQuorated, type Quorated } from './testing/quorated';
import { runInside } from './testing/run-inside';

const PASSWORD = 'four grey herons';

let quorated: Quorated;
let host: Host;
let daemon: Daemon;
beforeAll(async () => {
  quorated = await openQuorated();
  host = await createHost(quorated.directory, { name: 'n0', address: '127.0.31.31' });
  daemon = quorated.serve(host.configFile);
  await daemon.ready();
}, 60_000);
afterAll(() => quorated?.remove());

const run = (...args: string[]) => runInside(...args, '--config', host.configFile);
const init = (...args: string[]) =>
  quorated.feed(`${PASSWORD}\n`, 'init', '--user', 'ada', '--password-stdin', ...args, '--config', host.configFile);
const exists = (file: string) =>
  access(file).then(
    () => true,
    () => false,
  );
const get = async (path: string, token: string) => {
  const { status, json } = await requestJson({
    method: 'GET',
    url: `http://${host.address}:8080${path}`,
    headers: { authorization: `Bearer ${token}` },
  });
  return { status, json };
};

describe('a new cluster', () => {
  it('has a set-up secret in a file for root alone, and never in its log', async () => {
    const file = join(host.dataDir, 'setup-secret');
    const secret = (await readFile(file, 'utf8')).trim();
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect(daemon.stdout() + daemon.stderr()).not.toContain(secret);
    expect(daemon.stdout()).toContain(file);
    expect(await run('user', 'list')).toMatchObject({ code: 0, stdout: expect.stringContaining('No users found') });
  });

  it('is not set up by a command that cannot finish: nothing is made', async () => {
    const nowhere = await init('--api-token', join(quorated.directory, 'missing', 'token'));
    expect(nowhere).toMatchObject({
      code: errorRow('INVALID_INPUT').exit,
      stderr: expect.stringContaining('does not exist'),
    });
    expect((await init('--api-token', '/proc/token')).stderr).toContain('nothing was created');
    expect(await init('--api-token', host.configFile)).toMatchObject({
      code: errorRow('INVALID_INPUT').exit,
      stderr: expect.stringContaining('already exists'),
    });
    expect(
      await quorated.feed('short\n', 'init', '--user', 'ada', '--password-stdin', '--config', host.configFile),
    ).toMatchObject({
      code: errorRow('PASSWORD_REFUSED').exit,
      stderr: expect.stringContaining('at least 12'),
    });
    expect(JSON.parse((await run('user', 'list', '--json')).stdout)).toEqual({ users: [] });
  });

  it('gets its first administrator and an API token in one step; the set-up secret is gone', async () => {
    const file = join(quorated.directory, 'token');
    const made = await init('--display-name', 'Ada', '--api-token', file, '--json');
    expect(made).toMatchObject({ code: 0, stderr: '' });
    expect(JSON.parse(made.stdout)).toMatchObject({
      user: { userName: 'ada', displayName: 'Ada', role: 'admin' },
      password: null,
      apiTokenFile: file,
    });
    expect(made.stdout).not.toContain('qrt_');
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    const token = (await readFile(file, 'utf8')).trim();
    expect(parseStoredSecret('api', token)).not.toBeNull();
    await expect.poll(() => exists(join(host.dataDir, 'setup-secret'))).toBe(false);
    expect(await get('/v1/users', token)).toMatchObject({ status: 200, json: { users: [{ userName: 'ada' }] } });
    expect(await get('/v1/users', `${token.slice(0, -1)}_`)).toMatchObject({ status: 401 });
  });

  it('is set up once', async () => {
    const again = await quorated.feed(
      `${PASSWORD}\n`,
      'init',
      '--user',
      'bob',
      '--password-stdin',
      '--config',
      host.configFile,
    );
    expect(again).toMatchObject({ code: errorRow('SETUP_DONE').exit, stderr: expect.stringContaining('SETUP_DONE') });
    expect(again.stderr).toMatch(/quorated user reset-password.*quorate token create/s);
  });
});

describe('quorated user', () => {
  const signIn = (password: string) =>
    requestJson({
      method: 'POST',
      url: `http://${host.address}:8080/v1/session`,
      body: { userName: 'ada', password },
      headers: { 'sec-fetch-site': 'same-origin' },
    });

  it('gives somebody who cannot sign in a new password', async () => {
    expect((await signIn(PASSWORD)).status).toBe(201);
    const reset = await run('user', 'reset-password', 'ada', '--disable-2fa', '--json');
    expect(reset.code).toBe(0);
    const { password } = JSON.parse(reset.stdout) as { password: string };
    expect((await signIn(PASSWORD)).status).toBe(401);
    expect(await signIn(password)).toMatchObject({ status: 201, json: { user: { mustChangePassword: true } } });
    expect((await run('user', 'reset-password', 'ada')).stdout).toMatch(/^user {6}ada\npassword {2}[a-z2-7-]{23}\n/);
  });

  it('opens an account that waits', async () => {
    let status = 401;
    for (let at = 0; at < 8 && status === 401; at += 1) status = (await signIn('wrong, and long enough')).status;
    expect(status).toBe(429);
    expect(await run('user', 'unlock', 'ada')).toMatchObject({ code: 0, stdout: 'ada is active\n' });
    expect((await signIn('wrong, and long enough')).status).toBe(401);
    expect((await run('user', 'list')).stdout).toMatch(/NAME +ROLE +STATE .*\nada +admin +active +no +20/);
  });

  it('says when there is no such user, and no daemon', async () => {
    expect(await run('user', 'unlock', 'nobody')).toMatchObject({ code: errorRow('NOT_FOUND').exit });
    const off = await createHost(quorated.directory, { name: 'off', address: '127.0.31.32' });
    expect(await runInside('user', 'list', '--config', off.configFile)).toMatchObject({
      code: errorRow('DAEMON_UNREACHABLE').exit,
    });
  });
});
