import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { processStartTime } from '@quorate/kit/process-info';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { isAlive } from '@quorate/qemu/process';
import { describe, expect, it, onTestFinished } from 'vitest';
import { dueWord, sinceBootMs, startGuard } from './guard';

const SOON = { timeout: 20_000 };

/** A process that does nothing, and its guard. */
const guarded = async (inMs: number, startTime?: string) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-guard-'));
  const child = spawn('sleep', ['600']);
  const ended = once(child, 'exit').then(([, signal]) => ({ signal, atMs: sinceBootMs() }));
  onTestFinished(() => {
    child.kill();
    rmSync(dir, { recursive: true });
  });
  const file = join(dir, 'claim');
  const logPath = join(dir, 'log');
  const allow = (ms: number): number => {
    const dueMs = sinceBootMs() + ms;
    writeFileSync(`${file}.new`, `${dueWord(dueMs)} a-run\n`);
    renameSync(`${file}.new`, file);
    return dueMs;
  };
  allow(inMs);
  const real = { pid: child.pid ?? 0, startTime: (await processStartTime(child.pid ?? 0)) ?? '' };
  const guard = await startGuard(detachedLauncher('/usr/bin:/bin'), {
    process: { ...real, startTime: startTime ?? real.startTime },
    file,
    logPath,
  });
  const untilGone = () => expect.poll(() => guard !== null && isAlive(guard), SOON).toBe(false);
  return { real, guard, ended, allow, untilGone, said: () => readFileSync(logPath, 'utf8') };
};

describe.runIf(process.platform === 'linux')('a guard', { timeout: 30_000 }, () => {
  it('kills at the time that it was told last, not before, and says so', async () => {
    const { allow, ended, said, untilGone } = await guarded(600_000);
    const dueMs = allow(500);
    const { signal, atMs } = await ended;
    await untilGone();
    expect([signal, atMs >= dueMs, said()]).toEqual([
      'SIGKILL',
      true,
      expect.stringContaining('its guard has ended it'),
    ]);
  });

  it('leaves another process with the same pid alone', async () => {
    const { real, untilGone } = await guarded(-1_000, 'a-boot:1');
    await untilGone();
    expect(await isAlive(real)).toBe(true);
  });

  it('takes its process with it when it is told to end', async () => {
    const { guard, ended } = await guarded(600_000);
    const pid = guard?.pid ?? Number.NaN;
    await expect.poll(() => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), SOON).not.toBe('');
    process.kill(pid, 'SIGTERM');
    expect((await ended).signal).toBe('SIGKILL');
  });
});
