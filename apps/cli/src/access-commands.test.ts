// Tests the user, token, session, account, certificate, settings and metrics commands against the daemon's API with
// fake services.

import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { createPublicServer } from '@quorate/daemon/api/http-server';
import { user } from '@quorate/daemon/api/testing/fake-access';
import type { FakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';
import { type CommandOptions, runCommand } from './testing/run-command';
import { drawSparkline } from './view/metrics';

const daemon = useFakeDaemon();
const quorate = daemon.run;
const firstInputTo = (name: string) => daemon.fake.calls.find((call) => call.name === name)?.args[0];

describe('quorate user', () => {
  it('lists users and shows a user by name or ID', async () => {
    expect((await quorate(['user', 'list'])).out).toMatch(
      /NAME +DISPLAY NAME +ROLE[\s\S]*ada +Ada +admin +active +no +no +never +u-ada/,
    );
    expect((await quorate(['user', 'show', 'ada'])).out).toMatch(/role +admin[\s\S]*etag +7/);
    expect(JSON.parse((await quorate(['user', 'show', 'u-ada', '--json'])).out)).toEqual({ user: user() });
    expect((await quorate(['user', 'show', 'bob'])).status).toBe(65);
  });

  it('creates a user and prints the generated password once', async () => {
    const { out } = await quorate(['user', 'create', 'grace', '--role', 'operator']);
    expect(out).toBe(
      'created grace (admin)\n\npassword  made-password\n\nThis password is shown only once and must be changed at next sign-in.\n',
    );
    expect(firstInputTo('createUser')).toEqual({ userName: 'grace', role: 'operator' });
    expect((await quorate(['user', 'create', 'grace', '--role', 'god'])).status).toBe(64);
    expect((await quorate(['user', 'create', 'grace'])).status).toBe(64);
  });

  it('updates a user with its etag, and rejects stale, empty and conflicting changes', async () => {
    expect((await quorate(['user', 'set', 'ada', '--role', 'viewer'])).status).toBe(0);
    expect(firstInputTo('updateUser')).toEqual({ id: 'u-ada', role: 'viewer', ifMatch: '7' });
    expect((await quorate(['user', 'set', 'ada', '--disable', '--if-match', '6'])).err).toContain('STALE_EDIT');
    expect((await quorate(['user', 'set', 'ada'])).status).toBe(64);
    expect((await quorate(['user', 'set', 'ada', '--disable', '--enable'])).status).toBe(64);
  });

  it('requires the username as confirmation to delete a user or reset a password', async () => {
    for (const verb of ['delete', 'reset-password']) {
      expect((await quorate(['user', verb, 'ada'])).err).toContain('CONFIRMATION_REQUIRED');
      expect((await quorate(['user', verb, 'ada'], { answer: 'bob' })).status).toBe(64);
    }
    expect([firstInputTo('removeUser'), firstInputTo('resetPassword')]).toEqual([undefined, undefined]);
    expect((await quorate(['user', 'reset-password', 'ada', '--disable-2fa'], { answer: 'ada' })).out).toContain(
      'made-password',
    );
    expect((await quorate(['user', 'delete', 'ada', '--yes'])).out).toBe('deleted user ada\n');
    expect([firstInputTo('removeUser'), firstInputTo('resetPassword')]).toEqual([
      { id: 'u-ada', ifMatch: '7' },
      { id: 'u-ada', disableTwoFactor: true },
    ]);
    expect((await quorate(['user', 'unlock', 'ada'])).out).toBe('ada is active\n');
  });
});

describe('paginated lists', () => {
  it('print the command for the next page, and fetch all pages with --all', async () => {
    const pages: unknown[] = [];
    const list: FakeServices['users']['list'] = async (page) => {
      pages.push(page);
      return {
        users: [user({ userName: `u${pages.length}` })],
        nextCursor: pages.length % 3 === 0 ? null : `c${pages.length}`,
        total: 3,
      };
    };
    daemon.fake = { ...daemon.fake, users: { ...daemon.fake.users, list } };
    expect((await quorate(['user', 'list', '--limit', '1'])).out).toContain('Next page: quorate user list --cursor c1');
    pages.length = 0;
    const all = JSON.parse((await quorate(['user', 'list', '--all', '--json'])).out) as {
      users: { userName: string }[];
      nextCursor: null;
    };
    expect([all.users.map(({ userName }) => userName), all.nextCursor]).toEqual([['u1', 'u2', 'u3'], null]);
    expect(pages).toEqual([{ limit: 200 }, { limit: 200, cursor: 'c1' }, { limit: 200, cursor: 'c2' }]);
  });

  it('print one JSON line per change with --watch', { tags: ['extended'] }, async () => {
    const stop = new AbortController();
    let listCalls = 0;
    const list: FakeServices['users']['list'] = async () => {
      listCalls += 1;
      if (listCalls === 3) stop.abort();
      return { users: [user({ etag: listCalls < 2 ? '1' : '2' })], nextCursor: null, total: 1 };
    };
    daemon.fake = { ...daemon.fake, users: { ...daemon.fake.users, list } };
    const { status, out } = await quorate(['user', 'list', '--watch', '--json'], { signal: stop.signal });
    expect([status, out.trim().split('\n')]).toEqual([
      130,
      [expect.stringContaining('"etag":"1"'), expect.stringContaining('"etag":"2"')],
    ]);
  });
});

describe('a secret that is shown once', () => {
  const CREATE_TOKEN = ['token', 'create', 'CI', '--role', 'viewer'];
  const COMMANDS = [
    { args: CREATE_TOKEN, advice: 'was revoked' },
    { args: ['cluster', 'join-token', 'create'], advice: 'was revoked' },
    { args: ['node', 'token', 'create'], advice: 'was revoked' },
    { args: ['user', 'create', 'grace', '--role', 'viewer'], advice: 'quorate user reset-password grace' },
    { args: ['user', 'reset-password', 'ada', '--yes'], advice: 'quorate user reset-password ada' },
    {
      args: ['alert', 'channel', 'set', 'pager', '--kind', 'webhook', '--url', 'https://hooks.example.net'],
      advice: 'The channel was saved',
    },
  ];
  const fail = () => Promise.reject(new Error('write EPIPE'));

  it.each(COMMANDS)('is not created by $args if standard output is unusable', async ({ args }) => {
    expect(await quorate(args, { secretOut: { prepare: fail } })).toMatchObject({
      status: 64,
      err: expect.stringContaining('nothing was created'),
    });
    expect(daemon.fake.calls.filter(({ name }) => /create|reset|put/i.test(name))).toEqual([]);
  });

  it.each(COMMANDS)('makes $args fail with advice if the write fails', async ({ args, advice }) => {
    expect(await quorate(args, { secretOut: { write: fail } })).toMatchObject({
      status: 73,
      err: expect.stringContaining(advice),
    });
    expect(daemon.fake.calls.some(({ name }) => /revoke/i.test(name))).toBe(advice === 'was revoked');
  });

  it('is not created if its file cannot be written', async () => {
    for (const to of [
      path.join(daemon.directory, 'missing', 'token'),
      daemon.directory,
      path.join(daemon.directory, 'new/'),
      path.join(daemon.directory, 's'),
      '/proc/token',
      '',
    ])
      expect((await quorate([...CREATE_TOKEN, '--to', to])).status, to).toBe(64);
    expect(firstInputTo('createApiToken')).toBeUndefined();
    expect(await readdir(daemon.directory)).toEqual(['s']);
  });

  it('replaces an existing file only with --force', async () => {
    const to = path.join(daemon.directory, 'key');
    await writeFile(to, 'mine');
    const rejected = await quorate([...CREATE_TOKEN, '--to', to]);
    expect(rejected).toMatchObject({ status: 64, err: expect.stringContaining('--force') });
    expect([await readFile(to, 'utf8'), firstInputTo('createApiToken')]).toEqual(['mine', undefined]);
    expect((await quorate([...CREATE_TOKEN, '--to', to, '--force'])).status).toBe(0);
    expect(await readFile(to, 'utf8')).toBe('qrt_api_secret\n');
  });

  it('is revoked if its file becomes unwritable during the request', async () => {
    const to = path.join(daemon.directory, 'token');
    const { create } = daemon.fake.apiTokens;
    daemon.fake = {
      ...daemon.fake,
      apiTokens: { ...daemon.fake.apiTokens, create: (...args) => mkdir(to).then(() => create(...args)) },
    };
    expect(await quorate([...CREATE_TOKEN, '--to', to])).toMatchObject({
      status: 73,
      err: expect.stringContaining('was revoked'),
    });
    expect((await readdir(daemon.directory)).sort()).toEqual(['s', 'token']);
  });
});

describe('quorate token', () => {
  it('creates a token and prints it once, or writes it to a private file', async () => {
    const shown = await quorate([
      'token',
      'create',
      '--name',
      'CI',
      '--role',
      'operator',
      '--scope',
      'join-tokens, events',
      '--ttl',
      '30d',
    ]);
    expect(shown.err).toContain('Warning: The scope join-tokens is equivalent to full access if');
    expect(shown.out).toMatch(/token +qrt_api_secret\n\nSave the token now\. It cannot be shown again/);
    expect(firstInputTo('createApiToken')).toEqual({
      name: 'CI',
      role: 'operator',
      scopes: ['join-tokens', 'events'],
      ttl: 30 * 86_400_000,
    });
    const to = path.join(daemon.directory, 'token');
    const { out } = await quorate([
      'token',
      'create',
      '--name',
      'CI',
      '--role',
      'viewer',
      '--no-expiry',
      '--to',
      to,
      '--json',
    ]);
    expect([out.includes('secret'), await readFile(to, 'utf8'), (await stat(to)).mode & 0o777]).toEqual([
      false,
      'qrt_api_secret\n',
      0o600,
    ]);
    expect(daemon.fake.calls.at(-1)?.args[0]).toMatchObject({ ttl: null });
    expect((await quorate(['token', 'create', '--name', 'x', '--role', 'viewer', '--scope', 'all'])).status).toBe(64);
  });

  it('lists tokens and sessions, and revokes them after confirmation', async () => {
    expect((await quorate(['token', 'list'])).out).toMatch(/k3v9x2m4qd +ci +active +operator +all +never +never +ada/);
    expect((await quorate(['session', 'list'])).out).toMatch(/s-ada .current. +ada +127\.0\.0\.1/);
    expect((await quorate(['token', 'revoke', 'k3v9x2m4qd'])).status).toBe(64);
    expect((await quorate(['token', 'revoke', 'k3v9x2m4qd'], { answer: 'k3v9x2m4qd' })).out).toContain(
      'revoked k3v9x2m4qd',
    );
    expect((await quorate(['session', 'revoke', 's-ada', '--yes'])).out).toBe('revoked session s-ada\n');
  });
});

describe('quorate account', () => {
  const HOST = '127.0.36.5';
  const account = async (args: readonly string[], options: CommandOptions) => {
    const server = await createPublicServer({
      services: () => daemon.fake,
      logger: silentLogger,
      certificate: null,
      dashboardDir: null,
      behindProxy: false,
    });
    const { url } = await server.listen({ host: HOST, port: 0 });
    try {
      return await runCommand(['--endpoint', url, 'account', ...args], options);
    } finally {
      await server.close({ graceMs: 100 });
    }
  };
  const PASSWORD = 'correct horse battery';

  it('changes the password in a temporary session that it revokes afterward', async () => {
    const { status, out } = await account(['password', '--user', 'ada', '--password-stdin'], {
      input: `${PASSWORD}\na much better one\n`,
    });
    expect([status, out]).toEqual([0, 'changed the password of ada and revoked 2 other sessions\n']);
    expect(firstInputTo('changePassword')).toEqual({ current: PASSWORD, next: 'a much better one' });
    expect(daemon.fake.calls.map(({ name }) => name)).toEqual(['signIn', 'changePassword', 'end']);
    expect((await account(['password', '--user', 'ada', '--password-stdin'], { input: PASSWORD })).err).toContain(
      'the new password is missing',
    );
  });

  it('prompts for a code to enable 2FA, prints new recovery codes, and disables 2FA', async () => {
    const enabled = await account(['2fa', 'enable', '--user', 'ada'], { answer: PASSWORD });
    // Every prompt receives the password, so the API rejects it as a malformed code.
    expect([enabled.status, enabled.err]).toEqual([64, expect.stringContaining('abcd efgh')]);
    const codes = await account(['2fa', 'recovery-codes', '--user', 'ada', '--password-stdin'], { input: PASSWORD });
    expect(codes.out).toContain('  aaaa-bbbb\n');
    const disabled = await account(['2fa', 'disable', '--user', 'ada', '--password-stdin', '--yes'], {
      input: PASSWORD,
    });
    expect(disabled.out).toBe('disabled two-factor authentication for ada\n');
  });

  it('unlinks the identity provider after confirmation', async () => {
    expect((await account(['unlink', '--user', 'ada', '--password-stdin'], { input: PASSWORD })).err).toContain(
      'CONFIRMATION_REQUIRED',
    );
    const { status, out } = await account(['unlink', '--user', 'ada', '--password-stdin', '--yes'], {
      input: PASSWORD,
    });
    expect([status, out]).toEqual([0, 'unlinked ada from the identity provider and revoked 1 other session\n']);
    expect(firstInputTo('removeIdentityLink')).toEqual({ password: PASSWORD });
  });

  it('renames a passkey, and deletes a passkey after confirmation', async () => {
    const passkey = (...args: string[]) =>
      account(['passkey', ...args, '--user', 'ada', '--password-stdin'], { input: PASSWORD });
    expect((await passkey('rename', '5f1c09a2b7d4', 'old laptop')).out).toBe(
      'renamed passkey 5f1c09a2b7d4 to old laptop\n',
    );
    expect((await passkey('delete', '5f1c09a2b7d4')).err).toContain('CONFIRMATION_REQUIRED');
    expect((await passkey('delete', '5f1c09a2b7d4', '--yes')).status).toBe(0);
    expect(firstInputTo('removePasskey')).toEqual({ id: '5f1c09a2b7d4', password: PASSWORD.trim() });
  });

  it('rejects a sign-in over the admin socket', async () => {
    expect(
      await quorate(['account', 'password', '--user', 'ada', '--password-stdin'], { input: 'a\nb' }),
    ).toMatchObject({
      status: 64,
      err: expect.stringContaining('cannot sign in over the admin socket'),
    });
  });
});

describe('quorate certificate, settings and metrics', () => {
  it('lists certificates ordered by remaining validity', async () => {
    const certificate = {
      subject: 'n1',
      issuer: 'ca',
      hosts: ['10.0.0.10'],
      fingerprint: 'sha256:00',
      notBefore: '2026-01-01T00:00:00.000Z',
      isRenewed: true,
    };
    const certificates = [
      { ...certificate, use: 'cluster-ca' as const, notAfter: '2036-01-02T03:04:05.000Z', isRenewed: false },
      { ...certificate, use: 'peer' as const, notAfter: '2026-01-03T03:04:05.000Z' },
      { ...certificate, use: 'public' as const, notAfter: '2026-01-01T03:04:05.000Z' },
    ];
    const replicas = [
      { memberId: '6e31', name: 'n1', certificates },
      { memberId: '6e32', name: 'n2', certificates: null },
    ];
    daemon.fake = {
      ...daemon.fake,
      certificates: { list: async () => ({ replicas, now: '2026-01-02T03:04:05.000Z' }) },
    };
    const { out } = await quorate(['certificate', 'list']);
    expect(out).toMatch(
      /n1 +public +EXPIRED 1 d ago[\s\S]*n1 +peer +in 1 d +2026-01-03 +automatic[\s\S]*n1 +cluster-ca +in 3652 d[^\n]*manual[\s\S]*n2 did not respond\./,
    );
  });

  it('shows the settings and the metrics history', async () => {
    expect((await quorate(['settings', 'show'])).out).toMatch(/replica +n1\nconfig file +none[\s\S]*heartbeat 100 ms/);
    expect((await quorate(['metrics'])).out).toMatch(/^Write latency \(p99\) +\S+ .* ms /m);
    expect((await quorate(['metrics', '--points', '0'])).err).toContain('--points');
  });

  it('draws a sparkline with gaps for missing values', () => {
    expect(drawSparkline([0, null, 7, 3.5])).toBe('▁ █▅');
    expect(drawSparkline([])).toBe('');
  });
});
