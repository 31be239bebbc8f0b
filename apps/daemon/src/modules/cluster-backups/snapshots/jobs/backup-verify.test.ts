import type { Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { describe, expect, it } from 'vitest';
import { type BackupVerifyDeps, backupVerifyKind } from './backup-verify';

const NAME = 'quorate-20260606T031500Z.db';
const passed: Verification = {
  v: 1,
  atMs: 1,
  by: 'a',
  checks: [{ check: 'footer', outcome: 'passed', detail: 'whole' }],
  found: { revision: '7', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
  restoreMs: 80,
};
const corrupt: Verification = {
  ...passed,
  checks: [{ check: 'footer', outcome: 'failed', detail: 'cut' }],
  found: null,
  restoreMs: null,
};

const run = async (verification: Verification) => {
  const lines: string[] = [];
  const steps: unknown[] = [];
  const verify: BackupVerifyDeps['verify'] = async (_name, { onCheck, onProgress }) => {
    onProgress({ percent: 20, message: 'test-restoring the backup' });
    for (const check of verification.checks) onCheck({ ...check, tookMs: 12.4 });
    return verification;
  };
  const job = {
    id: 'j',
    signal: new AbortController().signal,
    fence: '1',
    attempt: 1,
    progress: (progress: unknown) => steps.push(progress),
    log: (text: string, stream?: string) => lines.push(`${stream} ${text}`),
  };
  return { result: await backupVerifyKind({ verify }).run({ name: NAME }, job), lines, steps };
};

describe('backup.verify', () => {
  it('logs each check and returns the measured restore time', async () => {
    expect(await run(passed)).toEqual({
      result: { name: NAME, verified: true, failed: null, detail: null, restoreMs: 80 },
      lines: ['note footer check passed in 12 ms: whole'],
      steps: [{ percent: 20, message: 'test-restoring the backup' }],
    });
  });

  it('succeeds for a corrupt snapshot and returns the failed check', async () => {
    const { result, lines } = await run(corrupt);
    expect(result).toEqual({ name: NAME, verified: false, failed: 'footer', detail: 'cut', restoreMs: null });
    expect(lines).toEqual(['err footer check failed in 12 ms: cut']);
  });

  it('rejects a name that is not a snapshot name', () => {
    const { problem } = backupVerifyKind({ verify: async () => passed });
    expect(problem({ name: NAME })).toBeNull();
    expect(problem({ name: '../../etc/passwd' })).toContain('name');
  });
});
