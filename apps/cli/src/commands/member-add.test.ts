import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { PullInState } from '@quorate/core/api/push-join';
import { AppError } from '@quorate/core/errors/app-error';
import type { JoinCheck } from '@quorate/core/join/saga';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { type FakeServices, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type CommandOptions, runCommand } from '../testing/run-command';

const PASSED: JoinCheck = {
  id: 'name',
  side: 'cluster',
  verdict: 'pass',
  detail: 'the name n4 is available',
  fix: null,
  code: null,
};
const FAILED: JoinCheck = {
  id: 'clock',
  side: 'joiner',
  verdict: 'fail',
  detail: 'two hours off',
  fix: 'Set the clock.',
  code: 'JOIN_CLOCK_SKEW',
};
const STATE: PullInState = {
  tokenId: 'aaaabbbbcc',
  phase: 'accepted',
  name: 'n4',
  url: 'https://n4.example:8080',
  checks: [PASSED],
  join: null,
  error: null,
  startedAt: '2026-01-02T03:04:05.000Z',
};

let directory: string;
let credentialFile: string;
let socket: AdminSocket | null = null;
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-add-'));
  credentialFile = path.join(directory, 'secret');
  await writeFile(credentialFile, 'secret-of-the-host\n');
});
afterEach(async () => {
  await socket?.close({ graceMs: 100 });
  socket = null;
  await rm(directory, { recursive: true, force: true });
});

type Asked = {
  readonly url: string;
  readonly credential: string;
  readonly checkOnly: boolean;
  readonly name?: string | undefined;
};
/** Serves a cluster whose pushes go as told; `asked` remembers the requests. */
const serve = async (part: {
  checked?: Partial<PullInState>;
  states?: readonly Partial<PullInState>[];
  refusal?: AppError;
}): Promise<Asked[]> => {
  const asked: Asked[] = [];
  const states = [...(part.states ?? [{ phase: 'promoted' as const }])];
  const services: FakeServices = fakeServices({
    pullIn: {
      start: async (input) => {
        asked.push(input);
        if (part.refusal !== undefined) throw part.refusal;
        return input.checkOnly ? { ...STATE, phase: 'checked', ...part.checked } : STATE;
      },
      state: async () => ({ ...STATE, ...(states.length > 1 ? states.shift() : states[0]) }),
    },
  });
  const local = { restart: () => undefined, state: () => Promise.reject(new Error('unused')) as never };
  socket = await createAdminSocket({ services: () => services, local, logger: silentLogger });
  await socket.listen(path.join(directory, 'admin.sock'));
  return asked;
};
const add = (args: readonly string[], options?: CommandOptions) =>
  runCommand(
    [
      '--socket',
      path.join(directory, 'admin.sock'),
      'cluster',
      'member',
      'add',
      '--url',
      'https://n4.example:8080',
      '--credential-file',
      credentialFile,
      ...args,
    ],
    options,
  );

describe('quorate cluster member add', () => {
  it('checks, asks, pushes, and prints each change until the host is a voter', async () => {
    const asked = await serve({ states: [{ phase: 'joining' }, { phase: 'promoted' }] });
    const { status, out, err, questions } = await add(['--name', 'n4'], { answer: 'n4' });
    expect([status, err]).toEqual([0, '']);
    expect(out).toBe(`pass  name               cluster  the name n4 is available
n4 accepted the request and is restarting to join
n4 is joining
n4 joined the cluster as a voter
`);
    expect(questions).toEqual([expect.stringContaining('Type "n4" to add https://n4.example:8080')]);
    expect(asked.map(({ checkOnly, credential, name }) => [checkOnly, credential, name])).toEqual([
      [true, 'secret-of-the-host', 'n4'],
      [false, 'secret-of-the-host', 'n4'],
    ]);
  });

  it('pushes nothing without the word, and without anybody to ask', async () => {
    const asked = await serve({});
    expect(await add([], { answer: 'no' })).toMatchObject({
      status: 64,
      err: expect.stringContaining('CONFIRMATION_REQUIRED'),
    });
    expect(await add([])).toMatchObject({ status: 64, err: expect.stringContaining('CONFIRMATION_REQUIRED') });
    expect(asked.every(({ checkOnly }) => checkOnly)).toBe(true);
  });

  it('only checks when it is told so', async () => {
    const asked = await serve({});
    const { status, out } = await add(['--check-only']);
    expect([status, asked.map(({ checkOnly }) => checkOnly)]).toEqual([0, [true]]);
    expect(out).toContain('all checks passed; n4 was not changed (--check-only)\n');
  });

  it('ends with what the failed check stands for, its fix printed', async () => {
    await serve({
      checked: {
        checks: [PASSED, FAILED],
        error: { code: 'JOIN_CLOCK_SKEW', message: 'two hours off', hint: 'Set the clock.' },
      },
    });
    const { status, out, err } = await add(['--check-only']);
    expect(status).toBe(75);
    expect(out).toContain('      fix: Set the clock.\n');
    expect(err).toContain('error JOIN_CLOCK_SKEW: two hours off');
  });

  it('tells a refusal in the words of the host', async () => {
    await serve({
      refusal: new AppError('HOST_REFUSED', {
        message: 'https://n4.example:8080 says JOIN_LOCAL_DATA: it is n1 of another',
        hint: 'Use --force.',
      }),
    });
    const { status, err } = await add(['--yes']);
    expect(status).toBe(75);
    expect(err).toContain('error HOST_REFUSED: https://n4.example:8080 says JOIN_LOCAL_DATA: it is n1 of another\n');
    expect(err).toContain('to fix: Use --force.');
    expect(err).not.toContain('secret-of-the-host');
  });

  it('ends with the reason of a join that failed after the host had accepted', async () => {
    await serve({
      states: [{ phase: 'failed', error: { code: 'JOIN_ROLLED_BACK', message: 'no progress', hint: 'Look there.' } }],
    });
    expect(await add(['--yes'])).toMatchObject({
      status: 75,
      err: expect.stringContaining('error JOIN_ROLLED_BACK: no progress'),
    });
  });

  it('gives the last state as JSON, and nothing else', async () => {
    await serve({});
    const { out, err } = await add(['--yes', '--json']);
    expect([JSON.parse(out), err]).toEqual([{ ...STATE, phase: 'promoted' }, '']);
  });

  it('refuses a credential file that is empty or missing', async () => {
    await serve({});
    await writeFile(credentialFile, '\n');
    expect(await add(['--yes'])).toMatchObject({ status: 64, err: expect.stringContaining('is empty') });
    await rm(credentialFile);
    expect(await add(['--yes'])).toMatchObject({
      status: 64,
      err: expect.stringContaining('cannot read the credential file'),
    });
  });
});
