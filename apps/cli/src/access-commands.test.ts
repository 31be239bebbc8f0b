// Tests the access, certificate and metrics commands in states that only fake services can produce.
// `access-commands.int.test.ts` has the tests on a real replica.

import { mkdir, readdir } from 'node:fs/promises';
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
  it('is revoked if its file becomes unwritable during the request', async () => {
    const to = path.join(daemon.directory, 'token');
    const { create } = daemon.fake.apiTokens;
    daemon.fake = {
      ...daemon.fake,
      apiTokens: { ...daemon.fake.apiTokens, create: (...args) => mkdir(to).then(() => create(...args)) },
    };
    expect(await quorate(['token', 'create', 'CI', '--role', 'viewer', '--to', to])).toMatchObject({
      status: 73,
      err: expect.stringContaining('was revoked'),
    });
    expect((await readdir(daemon.directory)).sort()).toEqual(['s', 'token']);
  });
});

describe('quorate user session', () => {
  it('marks the current session', async () => {
    expect((await quorate(['user', 'session', 'list'])).out).toMatch(/s-ada .current. +ada +127\.0\.0\.1/);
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
});

describe('quorate cluster certificate, settings and metrics', () => {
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
    const { out } = await quorate(['cluster', 'certificate', 'list']);
    expect(out).toMatch(
      /n1 +public +EXPIRED 1 d ago[\s\S]*n1 +peer +in 1 d +2026-01-03 +automatic[\s\S]*n1 +cluster-ca +in 3652 d[^\n]*manual[\s\S]*n2 did not respond\./,
    );
  });

  it('shows the settings and the metrics history', async () => {
    expect((await quorate(['settings', 'list', '--local'])).out).toMatch(
      /replica +n1\nconfig file +none[\s\S]*heartbeat 100 ms/,
    );
    expect((await quorate(['metrics'])).out).toMatch(/^Write latency \(p99\) +\S+ .* ms /m);
    expect((await quorate(['host', 'history', '--all', '--points', '0'])).err).toContain('--points');
  });

  it('draws a sparkline with gaps for missing values', () => {
    expect(drawSparkline([0, null, 7, 3.5])).toBe('▁ █▅');
    expect(drawSparkline([])).toBe('');
  });
});
