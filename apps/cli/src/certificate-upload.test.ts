// Tests how `quorate cluster certificate upload` reads its files and its password, against a fake service.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { CERTIFICATE_FILE_MAX_BYTES, type CertificateUpload } from '@quorate/core/api/certificates';
import { AppError } from '@quorate/core/errors/app-error';
import { createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

it('prompts for a required password only on a terminal, and limits the size of a file', async () => {
  const dir = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const set = async ({ password }: CertificateUpload) => {
    if (password === ' secret ') return { certificate: null };
    throw new AppError('CERTIFICATE_PASSWORD_WRONG', { message: 'the file requires a password' });
  };
  const services = () => fakeServices({ uploadedCertificate: { ...fakeServices().uploadedCertificate, set } });
  const local = { restart: () => undefined, state: () => ({}) as never };
  const socket = await createAdminSocket({ services, local, logger: silentLogger });
  onTestFinished(() => socket.close({ graceMs: 100 }));
  await socket.listen(path.join(dir, 's'));
  const file = path.join(dir, 'dashboard.pfx');
  const upload = (options: CommandOptions, ...args: string[]) =>
    runCommand(['--socket', path.join(dir, 's'), 'cluster', 'certificate', 'upload', file, ...args], options);

  expect((await upload({})).err).toContain('cannot read the file');
  await writeFile(file, Buffer.alloc(CERTIFICATE_FILE_MAX_BYTES));
  expect(await upload({ answer: ' secret ' })).toMatchObject({ status: 0, questions: ['Password of the file: '] });
  expect(await upload({ input: ' secret \r\n' }, '--password-stdin')).toMatchObject({ status: 0, questions: [] });
  expect((await upload({})).err).toContain('--password-stdin');
  await writeFile(file, Buffer.alloc(CERTIFICATE_FILE_MAX_BYTES + 1));
  expect((await upload({})).err).toContain('at most 48 KiB');
});
