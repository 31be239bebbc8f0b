// Tests `quorate cluster recovery-kit` against the daemon's API with fake services.

import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { RecoveryKitState } from '@quorate/core/api/recovery-kit';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { recoveryKit } from '@quorate/daemon/api/testing/fake-recovery-kit';
import { type FakeServices, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

const PASSPHRASE = 'five grey herons and a cat';
let directory: string;
let file: string;
let state: RecoveryKitState;
let fake: FakeServices;
let socket: AdminSocket;
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  file = path.join(directory, 'kit.age');
  state = { last: null, problem: 'never' };
  const services = fakeServices();
  fake = { ...services, recoveryKit: { ...services.recoveryKit, state: async () => state } };
  const local = { restart: () => undefined, state: () => ({}) as never };
  socket = await createAdminSocket({ services: () => fake, local, logger: silentLogger });
  await socket.listen(path.join(directory, 's'));
});
afterEach(async () => {
  await socket.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});
const quorate = (args: readonly string[], options?: CommandOptions) =>
  runCommand(['--socket', path.join(directory, 's'), 'recovery-kit', ...args], options);
const kitRequests = () => fake.calls.filter(({ name }) => name === 'recoveryKit').map(({ args }) => args[0]);
const listFiles = async () => (await readdir(directory)).filter((name) => name !== 's').sort();

describe('quorate cluster recovery-kit create', () => {
  it('prompts for the passphrase twice and writes the kit to a new private file', async () => {
    const { status, out, questions } = await quorate(['create', '--to', file], { answer: PASSPHRASE });
    expect([status, questions]).toEqual([0, ['Passphrase for the new recovery kit: ', 'Retype passphrase: ']]);
    expect(out).toContain(`quorated recovery-kit open ${file}`);
    expect(await readFile(file, 'utf8')).toBe(recoveryKit().text);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect([kitRequests(), await listFiles()]).toEqual([[{ passphrase: PASSPHRASE }], ['kit.age']]);
  });

  it('reads the passphrase from a file or from standard input', async () => {
    await writeFile(path.join(directory, 'p'), `${PASSPHRASE}\nmore\n`);
    expect(
      (await quorate(['create', '--to', file, '--passphrase-file', path.join(directory, 'p'), '--json'])).status,
    ).toBe(0);
    const { out } = await quorate(['create', '--to', `${file}2`, '--passphrase-stdin', '--json'], {
      input: `${PASSPHRASE}\n`,
    });
    expect(JSON.parse(out)).toMatchObject({ file: `${file}2`, clusterId: 'c0ffee00c0ffee00' });
    expect(kitRequests()).toEqual([{ passphrase: PASSPHRASE }, { passphrase: PASSPHRASE }]);
  });

  it('creates nothing if the file is unusable or the passphrase is missing or too short', async () => {
    await writeFile(file, 'an older kit');
    expect(await quorate(['create', '--to', file], { answer: PASSPHRASE })).toMatchObject({
      status: 64,
      err: expect.stringContaining('already exists'),
    });
    expect(await readFile(file, 'utf8')).toBe('an older kit');
    expect(await quorate(['create', '--to', `${file}2`])).toMatchObject({
      status: 64,
      err: expect.stringContaining('--passphrase-file'),
    });
    expect((await quorate(['create', '--to', `${file}2`, '--passphrase-file', '/nowhere'])).err).toContain(
      'cannot read the passphrase',
    );
    expect((await quorate(['create', '--to', `${file}.d/kit`], { answer: PASSPHRASE })).err).toContain(
      'does not exist',
    );
    expect((await quorate(['create', '--to', `${file}2`], { answer: 'short' })).status).toBe(64);
    expect([kitRequests(), await listFiles()]).toEqual([[], ['kit.age']]);
  });

  it('signs in temporarily over the network, and creates nothing for a wrong password', async () => {
    const served = await servePublic({ fake });
    const createOverNetwork = (password: string) =>
      runCommand(
        [
          '--endpoint',
          served.url,
          'recovery-kit',
          'create',
          '--to',
          file,
          '--user',
          'ada',
          '--password-stdin',
          '--passphrase-stdin',
        ],
        {
          input: `${password}\n${PASSPHRASE}\n`,
        },
      );
    try {
      expect((await createOverNetwork('a wrong password')).err).toContain('SIGN_IN_REFUSED');
      expect(await createOverNetwork('correct horse battery')).toMatchObject({ status: 0, err: '' });
    } finally {
      await served.close();
    }
    expect(fake.calls.map(({ name }) => name)).toEqual(['signIn', 'recoveryKit', 'end']);
  });
});

describe('quorate cluster recovery-kit show', () => {
  it('shows the latest kit and whether it is outdated', async () => {
    expect((await quorate(['show'])).out).toMatch(/^No recovery kit has been created/);
    const last = {
      createdAt: '2026-01-02T03:04:05.000Z',
      createdBy: 'ada',
      caFingerprint: 'sha256:aa',
      clusterKeyId: 'beef',
      generation: 1,
    };
    state = { last, problem: 'older-ca' };
    expect((await quorate(['show'])).out).toMatch(
      /created +2026-01-02 03:04:05 UTC by ada[\s\S]*sha256:aa[\s\S]*CA has changed since this kit was created\. Create a new kit/,
    );
    state = { last, problem: 'older-key' };
    expect((await quorate(['show'])).out).toContain('cluster key has changed since');
    state = { last, problem: null };
    expect((await quorate(['show'])).out).toContain('The recovery kit matches the current CA and cluster key.');
    expect(JSON.parse((await quorate(['show', '--json'])).out)).toEqual(state);
  });
});
