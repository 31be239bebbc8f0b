// Tests `quorate host add` against a real admin socket that is backed by a fake adoption service.

import { rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { AdoptState } from '@quorate/core/api/adopt';
import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import { AppError } from '@quorate/core/errors/app-error';
import { beforeEach, describe, expect, it } from 'vitest';
import type { CommandOptions } from '../testing/run-command';
import { useStubReplica } from '../testing/stub-replica';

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
const STATE: AdoptState = {
  tokenId: 'aaaabbbbcc',
  phase: 'accepted',
  name: 'n4',
  url: 'https://n4.example:8080',
  checks: [PASSED],
  join: null,
  error: null,
  startedAt: '2026-01-02T03:04:05.000Z',
};

let credentialFile: string;
const replica = useStubReplica();
beforeEach(() => {
  credentialFile = path.join(replica.directory, 'secret');
  return writeFile(credentialFile, 'secret-of-the-host\n');
});

type AdoptRequest = {
  readonly url: string;
  readonly credential: string;
  readonly checkOnly: boolean;
  readonly name?: string | undefined;
};
/**
 * Starts the fake replica and returns the array in which it records the requests. `checked` is the preflight result,
 * `states` are the successive join states, and `rejection` is an error that every request fails with.
 */
const startFakeReplica = async (scenario: {
  checked?: Partial<AdoptState>;
  states?: readonly Partial<AdoptState>[];
  rejection?: AppError;
}): Promise<AdoptRequest[]> => {
  const requests: AdoptRequest[] = [];
  const states = [...(scenario.states ?? [{ phase: 'promoted' as const }])];
  replica.services = {
    adopt: {
      start: async (input) => {
        requests.push(input);
        if (scenario.rejection !== undefined) throw scenario.rejection;
        return input.checkOnly ? { ...STATE, phase: 'checked', ...scenario.checked } : STATE;
      },
      state: async () => ({ ...STATE, ...(states.length > 1 ? states.shift() : states[0]) }),
    },
  };
  return requests;
};
const runMemberAdd = (args: readonly string[], options?: CommandOptions) =>
  replica.run(
    ['host', 'add', '--url', 'https://n4.example:8080', '--credential-file', credentialFile, ...args],
    options,
  );

describe('quorate host add', () => {
  it('runs the preflight checks, prompts, starts the join and prints each change until the host is a voter', async () => {
    const requests = await startFakeReplica({ states: [{ phase: 'joining' }, { phase: 'promoted' }] });
    const { status, out, err, questions } = await runMemberAdd(['--name', 'n4'], { answer: 'n4' });
    expect([status, err]).toEqual([0, '']);
    expect(out).toBe(`pass  name  cluster  the name n4 is available
n4 accepted the request and is restarting to join
n4 is joining
n4 joined the cluster as a voter
`);
    expect(questions).toEqual([expect.stringContaining('Type "n4" to add https://n4.example:8080')]);
    expect(requests.map(({ checkOnly, credential, name }) => [checkOnly, credential, name])).toEqual([
      [true, 'secret-of-the-host', 'n4'],
      [false, 'secret-of-the-host', 'n4'],
    ]);
  });

  it('does not start the join if the confirmation is wrong or the terminal is not interactive', async () => {
    const requests = await startFakeReplica({});
    expect(await runMemberAdd([], { answer: 'no' })).toMatchObject({
      status: 64,
      err: expect.stringContaining('CONFIRMATION_REQUIRED'),
    });
    expect(await runMemberAdd([])).toMatchObject({ status: 64, err: expect.stringContaining('CONFIRMATION_REQUIRED') });
    expect(requests.every(({ checkOnly }) => checkOnly)).toBe(true);
  });

  it('runs only the preflight checks with --check-only', async () => {
    const requests = await startFakeReplica({});
    const { status, out } = await runMemberAdd(['--check-only']);
    expect([status, requests.map(({ checkOnly }) => checkOnly)]).toEqual([0, [true]]);
    expect(out).toContain('all checks passed; n4 was not changed (--check-only)\n');
  });

  it('prints the fix and exits with the error of a failed check', async () => {
    await startFakeReplica({
      checked: {
        checks: [PASSED, FAILED],
        error: { code: 'JOIN_CLOCK_SKEW', message: 'two hours off', hint: 'Set the clock.' },
      },
    });
    const { status, out, err } = await runMemberAdd(['--check-only']);
    expect(status).toBe(75);
    expect(out).toContain('      fix: Set the clock.\n');
    expect(err).toContain('error JOIN_CLOCK_SKEW: two hours off');
  });

  it("prints the host's error message, but not the credential, when the host rejects the request", async () => {
    await startFakeReplica({
      rejection: new AppError('HOST_REFUSED', {
        message: 'https://n4.example:8080 says JOIN_LOCAL_DATA: it is n1 of another',
        hint: 'Use --force.',
      }),
    });
    const { status, err } = await runMemberAdd(['--yes']);
    expect(status).toBe(75);
    expect(err).toContain('error HOST_REFUSED: https://n4.example:8080 says JOIN_LOCAL_DATA: it is n1 of another\n');
    expect(err).toContain('to fix: Use --force.');
    expect(err).not.toContain('secret-of-the-host');
  });

  it('exits with the error of a join that fails after the host accepted it', async () => {
    await startFakeReplica({
      states: [{ phase: 'failed', error: { code: 'JOIN_ROLLED_BACK', message: 'no progress', hint: 'Look there.' } }],
    });
    expect(await runMemberAdd(['--yes'])).toMatchObject({
      status: 75,
      err: expect.stringContaining('error JOIN_ROLLED_BACK: no progress'),
    });
  });

  it('prints only the final state with --json', async () => {
    await startFakeReplica({});
    const { out, err } = await runMemberAdd(['--yes', '--json']);
    expect([JSON.parse(out), err]).toEqual([{ ...STATE, phase: 'promoted' }, '']);
  });

  it('rejects an empty or missing credential file', async () => {
    await startFakeReplica({});
    await writeFile(credentialFile, '\n');
    expect(await runMemberAdd(['--yes'])).toMatchObject({ status: 64, err: expect.stringContaining('is empty') });
    await rm(credentialFile);
    expect(await runMemberAdd(['--yes'])).toMatchObject({
      status: 64,
      err: expect.stringContaining('cannot read the credential file'),
    });
  });
});
