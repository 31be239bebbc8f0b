// Tests downloads from VM backups on a real public listener, with fake files.

import { VmBackupDownloadSchema } from '@quorate/core/api/vm-backup-files';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { toAuditJson } from '../../platform/audit/redact-input';
import { toAuditRecord } from '../../platform/idempotency/mutation';
import { LOCAL_ADMINISTRATOR } from '../../platform/rpc/actor';
import type { ApiServices, MutationService } from '../../platform/rpc/services';
import { OPERATOR_TOKEN, SCOPED_TOKEN, VIEWER_TOKEN } from '../testing/fake-access';
import { fakeServices } from '../testing/fake-services';
import { fakeVmBackups } from '../testing/fake-storage';
import { servePublic } from '../testing/serve-public';

const BACKUP = '/v1/vm-backups/backup000002';
const HOSTS = '/disk0p1/etc/hosts';
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

const serve = async (overrides: Partial<ApiServices> = {}) => {
  const fake = fakeServices({ vmBackups: fakeVmBackups(true), ...overrides });
  const { url, close } = await servePublic({ fake });
  onTestFinished(close);
  const post = (action: string, token: string, signal: AbortSignal | null = null) =>
    fetch(`${url}${BACKUP}/${action}`, {
      method: 'POST',
      signal,
      headers: { ...bearer(token), 'content-type': 'application/json' },
      body: JSON.stringify({ path: HOSTS }),
    });
  const get = (path: string, token = OPERATOR_TOKEN) =>
    fetch(`${url}${BACKUP}/content?path=${path}`, { headers: bearer(token) });
  return { services: fake, url, post, get };
};

const serveWithAudit = async () => {
  const entries: unknown[] = [];
  const mutations: MutationService = {
    run: async (mutation, run) => {
      const result = await run({ idempotency: { seed: () => Buffer.alloc(32), isRetry: false } });
      entries.push(toAuditRecord(mutation, result));
      return result.outcome;
    },
    recordRejection: async () => undefined,
    auditText: (_procedure, value) => toAuditJson(value),
  };
  return { ...(await serve({ mutations })), entries };
};

describe('a listing of a VM backup', () => {
  it('is audited as failed if the read fails, but not if the caller stops waiting', async () => {
    const { services, post, entries } = await serveWithAudit();
    const caller = new AbortController();
    vi.spyOn(services.vmBackupFiles, 'browse')
      .mockRejectedValueOnce(new AppError('CANCELLED', { message: 'the node closed the stream' }))
      .mockImplementationOnce((_input, signal) => {
        caller.abort();
        return raceAbort(new Promise<never>(() => undefined), signal);
      });
    await post('browse', OPERATOR_TOKEN);
    await expect(post('browse', OPERATOR_TOKEN, caller.signal)).rejects.toThrow();
    await expect
      .poll(() => entries)
      .toMatchObject([
        { result: 'failed', code: 'CANCELLED' },
        { result: 'done', code: null, target: 'backup000002', input: expect.stringContaining(HOSTS) },
      ]);
  });
});

describe('downloads from a VM backup', () => {
  it('accept a ticket once, and only for its path', async () => {
    const { url, post } = await serve();
    const { content } = VmBackupDownloadSchema.parse(await (await post('download', OPERATOR_TOKEN)).json());
    expect((await fetch(url + content.replace('hosts', 'shadow'))).status).toBe(403);
    const response = await fetch(url + content);
    expect(decodeURIComponent(response.headers.get('content-disposition') ?? '')).toBe(
      "attachment; filename*=UTF-8''hosts",
    );
    expect(await response.text()).toBe('127.0.0.1 localhost\n');
    expect((await fetch(url + content)).status).toBe(403);
  });

  it('are audited with the backup and the path, as are listings', async () => {
    const { post, get, entries } = await serveWithAudit();
    await post('browse', OPERATOR_TOKEN);
    await post('download', OPERATOR_TOKEN);
    await (await get('/disk0p1/mail')).arrayBuffer();
    const entry = { actor: { role: 'operator' }, target: 'backup000002', result: 'done' };
    expect(entries).toMatchObject([
      { ...entry, action: 'vmBackups.browse', input: expect.stringContaining(HOSTS) },
      { ...entry, action: 'vmBackups.download', input: expect.stringContaining(HOSTS) },
      { ...entry, action: 'vmBackups.download', input: expect.stringContaining('/disk0p1/mail') },
    ]);
  });

  it('require the role and the scope of a restore', async () => {
    const { post, get } = await serve();
    for (const token of [VIEWER_TOKEN, SCOPED_TOKEN]) {
      const responses = await Promise.all([post('browse', token), post('download', token), get(HOSTS, token)]);
      expect(responses.map(({ status }) => status)).toEqual([403, 403, 403]);
    }
    expect((await get('/disk0p1/etc')).headers.get('content-type')).toBe('application/x-tar');
  });

  it.each(['a read fails', 'the user loses access'])('break the connection if %s', async (reason) => {
    const { services, get } = await serve();
    let isAllowed = true;
    let proceed = (): void => undefined;
    const received = new Promise<void>((resolve) => {
      proceed = resolve;
    });
    const content = async function* () {
      yield Buffer.from('first');
      await received;
      if (reason === 'a read fails') throw new AppError('REPOSITORY_CORRUPT', { message: 'a pack is missing' });
      isAllowed = false;
      yield Buffer.from('second');
    };
    vi.spyOn(services.authenticate, 'byTicket').mockReturnValue(() => (isAllowed ? LOCAL_ADMINISTRATOR : null));
    vi.spyOn(services.vmBackupFiles, 'open').mockResolvedValue({ sizeBytes: null, content: content() });
    const response = await get('/disk0p1/etc');
    proceed();
    expect(response.status).toBe(200);
    await expect(response.text()).rejects.toThrow();
  });
});
