import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SetupRecoverInputSchema } from '@quorate/core/api/setup';
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { formatInvitation, type Invitation } from '@quorate/core/join/invitation';
import { formatJoinToken } from '@quorate/core/join/token';
import { createLatch } from '@quorate/kit/abort';
import { silentLogger } from '@quorate/kit/logger';
import { encryptKit } from '@quorate/pki/recovery-kit';
import { kitContent } from '@quorate/pki/testing/kit-content';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { describePushedJoin } from '../join/pushed-join';
import { joinFromInvitationFile } from './invitation-file';
import { createSetupService, type SetupDeps } from './service';

const secret = 'right';
const caller = { from: '192.0.2.9', signal: new AbortController().signal };
const PASSPHRASE = 'four words of a poem';
const NO_JOIN = describePushedJoin(null, []);
const FAILED_JOIN = { ...NO_JOIN, phase: 'failed', error: { code: 'X', message: 'no route', hint: '' } } as const;

const failure = (code: ErrorCode, data = {}) => new AppError(code, { message: code.toLowerCase(), data });
const invite = (fields: Partial<Invitation> = {}): string =>
  formatInvitation({
    token: formatJoinToken({ id: 'aaaabbbbcc', secret: new Uint8Array(32) }),
    urls: ['https://192.0.2.1:8443'],
    caFingerprint: `sha256:${'c1'.repeat(32)}`,
    ...fields,
  });
const recovery = async (passphrase = PASSPHRASE) =>
  SetupRecoverInputSchema.parse({
    secret,
    s3: { endpoint: 'https://s3.example.com', bucket: 'backups', access_key_id: 'id', secret_access_key: 'key' },
    kit: await encryptKit(kitContent, { passphrase: PASSPHRASE, workFactor: 4 }),
    passphrase,
    confirm: 'old-hosts-are-off',
  });

const createHost = () => {
  const deps = {
    logger: silentLogger,
    hostName: 'rack-1',
    verifySecret: async (text: string) => text === secret || Promise.reject(failure('SETUP_SECRET_INVALID')),
    requireFresh: vi.fn<SetupDeps['requireFresh']>(async () => undefined),
    pushedJoin: {
      join: vi.fn<SetupDeps['pushedJoin']['join']>(async () => ({ accepted: true, name: '', checks: [] })),
      state: vi.fn(async () => NO_JOIN),
    },
    joinAsNode: vi.fn<SetupDeps['joinAsNode']>(async () => undefined),
    restore: vi.fn<SetupDeps['restore']>(async () => undefined),
    toDashboardUrl: (url: string) => url,
  };
  return { ...deps, setup: createSetupService(deps) };
};

describe('the setup service', () => {
  it('does nothing without the secret, or on a host that is not new', async () => {
    const { setup, requireFresh, pushedJoin, restore } = createHost();
    const input = { ...(await recovery()), invitation: invite() };
    for (const call of [setup.join, setup.recover, setup.status])
      await expect(call({ ...input, secret: 'guess' }, caller)).rejects.toMatchObject({ code: 'SETUP_SECRET_INVALID' });
    requireFresh.mockRejectedValue(failure('JOIN_LOCAL_DATA'));
    for (const call of [setup.join, setup.recover])
      await expect(call(input, caller)).rejects.toMatchObject({ code: 'JOIN_LOCAL_DATA' });
    expect([pushedJoin.join.mock.calls, restore.mock.calls]).toEqual([[], []]);
  });

  it.each([
    [{}, undefined, 'rack-1'],
    [{ name: 'dead' }, undefined, 'dead'],
    [{ name: 'dead' }, 'typed', 'typed'],
  ])('joins with the invitation %o and the entered name %s as %s', async (fields, name, expected) => {
    const { setup, pushedJoin } = createHost();
    await setup.join({ secret, invitation: invite(fields), name }, caller);
    expect(pushedJoin.join.mock.calls[0]?.[0]).toMatchObject({ name: expected, force: false });
  });

  it.each([
    [{}, undefined],
    [{ vms: false }, false],
    [{ witness: true }, false],
  ] as const)('joins with the roles %o and vms: %s', async (fields, vms) => {
    const { setup, pushedJoin } = createHost();
    await setup.join({ secret, invitation: invite(fields) }, caller);
    expect(pushedJoin.join.mock.calls.map(([input]) => input.vms)).toEqual([vms]);
  });

  it('accepts only one of two concurrent operations', async () => {
    const { setup, joinAsNode, restore } = createHost();
    const input = await recovery();
    const joining = setup.join({ secret, invitation: invite({ role: 'node' }) }, caller);
    await expect(setup.recover(input, caller)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await joining).toMatchObject({ role: 'node' });
    expect([joinAsNode.mock.calls.length, restore.mock.calls.length]).toEqual([1, 0]);
  });

  it('reports the progress and the failure of a recovery, and then accepts another attempt', async () => {
    const { setup, restore } = createHost();
    await expect(setup.recover(await recovery('wrong'), caller)).rejects.toMatchObject({
      code: 'RECOVERY_KIT_REFUSED',
    });
    const bucket = createLatch<true>();
    restore.mockImplementationOnce(async ({ report }) => {
      report('reading');
      await bucket.wait(caller.signal);
      throw failure('OBJECT_STORE_DENIED');
    });
    expect(await setup.recover(await recovery(), caller)).toMatchObject({ phase: 'running', lines: ['reading'] });
    await expect(setup.whileIdle(async () => 'created', caller.signal)).rejects.toThrow('already');
    bucket.resolve(true);
    await expect.poll(setup.readStatus).toMatchObject({ phase: 'failed', error: { code: 'OBJECT_STORE_DENIED' } });
    await setup.recover(await recovery(), caller);
    await expect.poll(setup.readStatus).toMatchObject({ phase: 'restarting' });
  });

  it('reports a join that failed after the restart', async () => {
    const { setup, pushedJoin } = createHost();
    pushedJoin.state.mockResolvedValue(FAILED_JOIN);
    expect(await setup.status({ secret }, caller)).toMatchObject({ phase: 'failed', error: { message: 'no route' } });
  });
});

describe('joinFromInvitationFile', () => {
  const boot = async ({ setup }: ReturnType<typeof createHost>, text = `${invite()}\n`) => {
    const dir = await mkdtemp(join(tmpdir(), 'quorate-invitation-'));
    onTestFinished(() => rm(dir, { recursive: true }));
    const file = join(dir, 'invitation');
    await writeFile(file, text);
    const notices: string[] = [];
    const notify = (notice: string) => void notices.push(notice);
    const clock = { sleep: async () => undefined };
    await joinFromInvitationFile({ file, setup, clock, logger: silentLogger, notify }, caller.signal);
    return { notices, hasFile: await readFile(file).then(Boolean, () => false) };
  };

  it('retries until the cluster accepts the host, and keeps the file until the join has finished', async () => {
    const host = createHost();
    for (const code of ['JOIN_UNREACHABLE', 'JOIN_CLOCK_SKEW', 'JOIN_LOCAL_DATA'] as const)
      host.pushedJoin.join.mockRejectedValueOnce(failure(code));
    const { notices, hasFile } = await boot(host);
    expect(notices).toContain('Failed to join the cluster, retrying: join_unreachable');
    expect([host.pushedJoin.join.mock.calls.length, hasFile]).toEqual([4, true]);
  });

  it('reports a rejected or mistyped invitation once, and leaves the setup open', async () => {
    const host = createHost();
    host.pushedJoin.join.mockRejectedValueOnce(failure('JOIN_TOKEN_EXHAUSTED'));
    expect((await boot(host)).notices.at(-1)).toMatch(/exhausted\. Enter a new invitation/);
    expect((await boot(host, invite().slice(0, -1))).notices.at(-1)).toMatch(/mistyped.*Enter a new invitation/);
    expect(host.pushedJoin.join).toHaveBeenCalledOnce();
    expect(await host.setup.whileIdle(async () => 'created', caller.signal)).toBe('created');
  });

  it('waits for the token that its own interrupted join has used', async () => {
    const host = createHost();
    host.pushedJoin.state.mockResolvedValue(FAILED_JOIN);
    host.pushedJoin.join.mockRejectedValueOnce(failure('JOIN_TOKEN_EXHAUSTED'));
    await boot(host);
    expect(host.pushedJoin.join).toHaveBeenCalledTimes(2);
  });

  it('deletes the file on a host that is no longer new', async () => {
    const host = createHost();
    host.requireFresh.mockRejectedValue(failure('JOIN_LOCAL_DATA', { found: ['users'] }));
    expect((await boot(host)).hasFile).toBe(false);
  });
});
