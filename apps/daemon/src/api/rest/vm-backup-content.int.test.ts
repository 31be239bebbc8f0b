// Tests downloads from VM backups on a real replica. Only the content of the backup is replaced.

import { Readable } from 'node:stream';
import { VmBackupDownloadSchema } from '@quorate/core/api/vm-backup-files';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { useRealApi } from '../../main/testing/real-api';

const BACKUP = '/v1/vm-backups/backup000002';
const HOSTS = '/disk0p1/etc/hosts';
const CONTENT = '127.0.0.1 localhost\n';
const api = useRealApi('127.0.60.7');

let startedAfterSeq: number;
const readAudit = async () => (await api.services.audit.list({ limit: 20 }, AbortSignal.timeout(60_000))).entries;
const listNewEntries = async () => (await readAudit()).filter(({ seq }) => seq > startedAfterSeq).reverse();
beforeEach(async () => {
  const { vmBackups, vmBackupFiles } = api.services;
  vi.spyOn(vmBackups, 'get').mockResolvedValue({ project: 'default' } as Awaited<ReturnType<typeof vmBackups.get>>);
  vi.spyOn(vmBackupFiles, 'browse').mockResolvedValue(null);
  vi.spyOn(vmBackupFiles, 'open').mockImplementation(async ({ path }) => ({
    sizeBytes: path === HOSTS ? CONTENT.length : null,
    content: Readable.from([Buffer.from(CONTENT)]),
  }));
  startedAfterSeq = (await readAudit())[0]?.seq ?? 0;
});

const post = (action: string, caller: object, signal: AbortSignal | null = null) =>
  fetch(`${api.url}${BACKUP}/${action}`, {
    method: 'POST',
    signal,
    headers: { ...caller, 'content-type': 'application/json' },
    body: JSON.stringify({ path: HOSTS }),
  });
const get = (path: string, headers = api.as.operator) => fetch(`${api.url}${BACKUP}/content?path=${path}`, { headers });

describe('a listing of a VM backup', () => {
  it('is audited as failed if the read fails, but not if the caller stops waiting', async () => {
    const caller = new AbortController();
    vi.spyOn(api.services.vmBackupFiles, 'browse')
      .mockRejectedValueOnce(new AppError('CANCELLED', { message: 'the node closed the stream' }))
      .mockImplementationOnce((_input, signal) => {
        caller.abort();
        return raceAbort(new Promise<never>(() => undefined), signal);
      });
    await post('browse', api.as.operator);
    await expect(post('browse', api.as.operator, caller.signal)).rejects.toThrow();
    await expect.poll(listNewEntries).toMatchObject([
      { result: 'failed', code: 'CANCELLED' },
      { result: 'done', code: null, target: 'backup000002', input: expect.stringContaining(HOSTS) },
    ]);
  });
});

describe('downloads from a VM backup', () => {
  it('accept a ticket once, and only for its path', async () => {
    const { content } = VmBackupDownloadSchema.parse(await (await post('download', api.as.operator)).json());
    expect((await fetch(api.url + content.replace('hosts', 'shadow'))).status).toBe(403);
    const response = await fetch(api.url + content);
    expect(decodeURIComponent(response.headers.get('content-disposition') ?? '')).toBe(
      "attachment; filename*=UTF-8''hosts",
    );
    expect(await response.text()).toBe(CONTENT);
    expect((await fetch(api.url + content)).status).toBe(403);
  });

  it('are audited with the backup and the path, as are listings', async () => {
    await post('browse', api.as.operator);
    await post('download', api.as.operator);
    await (await get('/disk0p1/mail')).arrayBuffer();
    const entry = { actor: { role: 'operator' }, target: 'backup000002', result: 'done' };
    await expect.poll(listNewEntries).toMatchObject([
      { ...entry, action: 'vmBackups.browse', input: expect.stringContaining(HOSTS) },
      { ...entry, action: 'vmBackups.download', input: expect.stringContaining(HOSTS) },
      { ...entry, action: 'vmBackups.download', input: expect.stringContaining('/disk0p1/mail') },
    ]);
  });

  it('require the role and the scope of a restore', async () => {
    for (const caller of [api.as.viewer, api.as.scoped]) {
      const responses = await Promise.all([post('browse', caller), post('download', caller), get(HOSTS, caller)]);
      expect(responses.map(({ status }) => status)).toEqual([403, 403, 403]);
    }
    expect((await get('/disk0p1/etc')).headers.get('content-type')).toBe('application/x-tar');
  });

  it.each(['a read fails', 'the user loses access'])('break the connection if %s', async (reason) => {
    const session = await api.signIn();
    let proceed = (): void => undefined;
    const received = new Promise<void>((resolve) => {
      proceed = resolve;
    });
    const content = async function* () {
      yield Buffer.from('first');
      await received;
      if (reason === 'a read fails') throw new AppError('REPOSITORY_CORRUPT', { message: 'a pack is missing' });
      await session.end();
      await expect.poll(async () => (await fetch(`${api.url}/v1/session`, session)).status).toBe(401);
      yield Buffer.from('second');
    };
    vi.spyOn(api.services.vmBackupFiles, 'open').mockResolvedValue({ sizeBytes: null, content: content() });
    const response = await get('/disk0p1/etc', session.headers);
    proceed();
    expect(response.status).toBe(200);
    await expect(response.text()).rejects.toThrow();
  });
});
