// Tests `quorate upgrade` against the daemon's admin socket with a fake upgrade service.

import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { FakeServices } from '@quorate/daemon/api/testing/fake-services';
import { upgradePlan, upgradeStatus } from '@quorate/daemon/api/testing/fake-upgrade';
import { describe, expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';
import type { CommandOptions } from './testing/run-command';

const daemon = useFakeDaemon();
const quorate = (args: readonly string[], options?: CommandOptions) => daemon.run(['upgrade', ...args], options);
const firstInputTo = (name: string) => daemon.fake.calls.find((call) => call.name === name)?.args[0];
const stubUpgradeService = (overrides: Partial<FakeServices['upgrade']>) => {
  daemon.fake = { ...daemon.fake, upgrade: { ...daemon.fake.upgrade, ...overrides } };
};

describe('quorate upgrade plan', () => {
  it('shows the running and available versions, the rounds and the checks', async () => {
    const { out } = await quorate(['plan', '--etcd', '/opt/a/etcd', '/opt/b/etcd']);
    expect(firstInputTo('upgradePlan')).toEqual({
      etcd: ['/opt/a/etcd', '/opt/b/etcd'],
      downgrade: false,
      snapshot: true,
    });
    expect(out).toMatch(/n2 +0\.1\.1 +0\.1\.1 +3\.5\.36 +3\.6\.17 \(\/usr\/bin\/etcd\)/);
    expect(out).toContain('1. etcd 3.6.17: n2, n3, n1 (transfers leadership first)');
    expect(out).toMatch(/backup +ok +a cluster backup will be created/);
  });

  it('lists what is missing and reports that a failed check blocks the upgrade', async () => {
    const failedCheck = { gate: 'members', outcome: 'failed', detail: 'n3 does not answer' } as const;
    stubUpgradeService({
      plan: async () => upgradePlan({ gates: [failedCheck], missing: ['Put etcd 3.6 on every host.'], confirm: null }),
    });
    const { out } = await quorate(['plan']);
    expect(out).toMatch(/members +FAILED +n3 does not answer/);
    expect(out).toContain('- Put etcd 3.6 on every host.\n');
    expect(out).toContain('The upgrade cannot start');
  });
});

describe('quorate upgrade start', () => {
  it('requires confirmation, sends the plan, and follows the upgrade until it finishes', async () => {
    let statusCalls = 0;
    const status = async () => {
      statusCalls += 1;
      if (statusCalls === 1) throw new AppError('NO_LEADER', { message: 'the leader restarts' });
      return { upgrade: statusCalls < 3 ? upgradeStatus() : upgradeStatus({ state: 'done', now: null, rounds: [] }) };
    };
    stubUpgradeService({ status });
    expect((await quorate(['start'])).err).toContain('CONFIRMATION_REQUIRED');
    expect(firstInputTo('upgradeStart')).toBeUndefined();
    const { status: code, out } = await quorate(['start', '--no-snapshot'], { answer: 'upgrade' });
    expect(firstInputTo('upgradeStart')).toEqual({
      etcd: [],
      downgrade: false,
      snapshot: false,
      confirm: 'etcd 3.6.17',
    });
    expect(out).toMatch(
      /1 of 1, etcd 3\.6\.17: creating the pre-upgrade backup\nround 1 of 1, etcd 3\.6\.17: n3 is restarting with etcd 3\.6\.17\ndone\n/,
    );
    expect(code).toBe(0);
  });

  it('names a check that failed only in the first plan', async () => {
    const failedCheck = { gate: 'lag', outcome: 'failed', detail: 'n3 is behind the leader' } as const;
    stubUpgradeService({
      plan: async () => upgradePlan({ gates: [failedCheck], confirm: null }),
      start: () => Promise.reject(new AppError('CONFIRMATION_REQUIRED', { message: 'the confirmation is empty' })),
    });
    expect((await quorate(['start', '--yes'])).err).toMatch(/not started: n3 is behind the leader.*command again/s);
  });

  it('fails with the reason if the upgrade stops', async () => {
    stubUpgradeService({
      status: async () => ({ upgrade: upgradeStatus({ state: 'stopped', now: 'etcd 3.6.17 failed to start on n2' }) }),
    });
    const { status, err } = await quorate(['start', '--yes']);
    expect(err).toContain('the upgrade stopped: etcd 3.6.17 failed to start on n2');
    expect(status).not.toBe(0);
  });
});

describe('quorate upgrade upload', () => {
  it('uploads the package and prints its version', async () => {
    const file = path.join(daemon.directory, 'quorate.tar.gz');
    await writeFile(file, 'an archive');
    expect((await quorate(['upload', file])).out).toContain('uploaded Quorate 0.9.0');
    expect(firstInputTo('uploadPackage')).toBe('an archive');
    expect((await quorate(['upload', path.join(daemon.directory, 'none')])).err).toContain('cannot read');
  });
});

describe('quorate upgrade status, pause and resume', () => {
  it('show the progress of each replica and the state of the upgrade', async () => {
    const { out } = await quorate(['status']);
    expect(out).toMatch(/status +n3 is restarting with etcd 3\.6\.17/);
    expect(out).toMatch(/n3 +NO +0\.1\.1 +3\.5\.36 +not yet/);
    expect((await quorate(['pause'])).out).toMatch(/state +paused; to continue, run "quorate upgrade resume"/);
    expect(JSON.parse((await quorate(['resume', '--json'])).out)).toMatchObject({ upgrade: { state: 'running' } });
    stubUpgradeService({ status: async () => ({ upgrade: null }) });
    expect((await quorate(['status'])).out).toBe('No upgrade has been run with "quorate upgrade" on this cluster.\n');
  });
});
