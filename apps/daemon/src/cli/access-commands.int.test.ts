// @module-tag extended
import { access, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { parseStoredSecret } from '@quorate/core/access/secret';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { requestJson } from '@quorate/kit/http-json';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createHost, createQuoratedHarness, type Daemon, type Host, type QuoratedHarness } from './testing/quorated';
import { runInProcess } from './testing/run-in-process';

const PASSWORD = 'four grey herons';

let quorated: QuoratedHarness;
let host: Host;
let daemon: Daemon;
beforeAll(async () => {
  quorated = await createQuoratedHarness();
  host = await createHost(quorated.directory, { name: 'n0', address: '127.0.31.31' });
  daemon = quorated.serve(host.configFile);
  await daemon.ready();
}, 60_000);
afterAll(() => quorated?.remove());

const run = (...args: string[]) => runInProcess(...args, '--config', host.configFile);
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

describe('quorated init', () => {
  it('finds the setup secret in a file with mode 0600, and never in the log', async () => {
    const file = join(host.dataDir, 'setup-secret');
    const secret = (await readFile(file, 'utf8')).trim();
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect(daemon.stdout() + daemon.stderr()).not.toContain(secret);
    expect(daemon.stdout()).toContain(file);
    expect(await run('user', 'list')).toMatchObject({ code: 0, stdout: expect.stringContaining('No users found') });
  });

  it('creates nothing if the token file or the password is invalid', async () => {
    const missingDirectory = await init('--api-token', join(quorated.directory, 'missing', 'token'));
    expect(missingDirectory).toMatchObject({
      code: getErrorDefinition('INVALID_INPUT').exit,
      stderr: expect.stringContaining('does not exist'),
    });
    expect((await init('--api-token', '/proc/token')).stderr).toContain('nothing was created');
    expect(await init('--api-token', host.configFile)).toMatchObject({
      code: getErrorDefinition('INVALID_INPUT').exit,
      stderr: expect.stringContaining('already exists'),
    });
    expect(
      await quorated.feed('short\n', 'init', '--user', 'ada', '--password-stdin', '--config', host.configFile),
    ).toMatchObject({
      code: getErrorDefinition('PASSWORD_REFUSED').exit,
      stderr: expect.stringContaining('at least 12'),
    });
    expect(JSON.parse((await run('user', 'list', '--json')).stdout)).toEqual({ users: [] });
  });

  it('creates the first administrator and an API token, and deletes the setup secret', async () => {
    const file = join(quorated.directory, 'token');
    const created = await init('--display-name', 'Ada', '--api-token', file, '--json');
    expect(created).toMatchObject({ code: 0, stderr: '' });
    expect(JSON.parse(created.stdout)).toMatchObject({
      user: { userName: 'ada', displayName: 'Ada', role: 'admin' },
      password: null,
      apiTokenFile: file,
    });
    expect(created.stdout).not.toContain('qrt_');
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    const token = (await readFile(file, 'utf8')).trim();
    expect(parseStoredSecret('api', token)).not.toBeNull();
    await expect.poll(() => exists(join(host.dataDir, 'setup-secret'))).toBe(false);
    expect(await get('/v1/users', token)).toMatchObject({ status: 200, json: { users: [{ userName: 'ada' }] } });
    expect(await get('/v1/users', `${token.slice(0, -1)}_`)).toMatchObject({ status: 401 });
  });

  it('fails if the cluster already has users', async () => {
    const secondInit = await quorated.feed(
      `${PASSWORD}\n`,
      'init',
      '--user',
      'bob',
      '--password-stdin',
      '--config',
      host.configFile,
    );
    expect(secondInit).toMatchObject({
      code: getErrorDefinition('SETUP_DONE').exit,
      stderr: expect.stringContaining('SETUP_DONE'),
    });
    expect(secondInit.stderr).toMatch(/quorated user reset-password.*quorate token create/s);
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

  it("resets a user's password", async () => {
    expect((await signIn(PASSWORD)).status).toBe(201);
    const reset = await run('user', 'reset-password', 'ada', '--disable-2fa', '--json');
    expect(reset.code).toBe(0);
    const { password } = JSON.parse(reset.stdout) as { password: string };
    expect((await signIn(PASSWORD)).status).toBe(401);
    expect(await signIn(password)).toMatchObject({ status: 201, json: { user: { mustChangePassword: true } } });
    expect((await run('user', 'reset-password', 'ada')).stdout).toMatch(/^user {6}ada\npassword {2}[a-z2-7-]{23}\n/);
  });

  it('unlocks a locked account', async () => {
    let status = 401;
    for (let attempt = 0; attempt < 8 && status === 401; attempt += 1)
      status = (await signIn('wrong, and long enough')).status;
    expect(status).toBe(429);
    expect(await run('user', 'unlock', 'ada')).toMatchObject({ code: 0, stdout: 'ada is active\n' });
    expect((await signIn('wrong, and long enough')).status).toBe(401);
    expect((await run('user', 'list')).stdout).toMatch(/NAME +ROLE +STATE .*\nada +admin +active +no +20/);
  });

  it('reports an unknown user and a daemon that is not running', async () => {
    expect(await run('user', 'unlock', 'nobody')).toMatchObject({ code: getErrorDefinition('NOT_FOUND').exit });
    const stoppedHost = await createHost(quorated.directory, { name: 'off', address: '127.0.31.32' });
    expect(await runInProcess('user', 'list', '--config', stoppedHost.configFile)).toMatchObject({
      code: getErrorDefinition('DAEMON_UNREACHABLE').exit,
    });
  });
});
