import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { processStartTime } from '@quorate/kit/process-info';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { isAlive } from '@quorate/qemu/process';
import { describe, expect, it, onTestFinished } from 'vitest';
import { formatDeadline, sinceBootMs, startWatchdog } from './watchdog';

const POLL_OPTIONS = { timeout: 20_000 };

/**
 * Starts an idle process and a watchdog whose deadline is `inMs` from now. `startTime` overrides the process's start
 * time.
 */
const startWatchedProcess = async (inMs: number, startTime?: string) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-guard-'));
  const child = spawn('sleep', ['600']);
  const exited = once(child, 'exit').then(([, signal]) => ({ signal, atMs: sinceBootMs() }));
  onTestFinished(() => {
    child.kill('SIGKILL');
    rmSync(dir, { recursive: true });
  });
  const file = join(dir, 'claim');
  const logPath = join(dir, 'log');
  const setDeadline = (ms: number, rule = ''): number => {
    const deadlineMs = sinceBootMs() + ms;
    writeFileSync(`${file}.new`, `${formatDeadline(deadlineMs)} a-run${rule && ` 0 - 0 - ${rule} pool.host`}\n`);
    renameSync(`${file}.new`, file);
    return deadlineMs;
  };
  setDeadline(inMs);
  const watched = { pid: child.pid ?? 0, startTime: (await processStartTime(child.pid ?? 0)) ?? '' };
  const watchdog = await startWatchdog(detachedLauncher('/usr/bin:/bin'), {
    process: { ...watched, startTime: startTime ?? watched.startTime },
    file,
    heartbeatDir: dir,
    logPath,
  });
  const waitForWatchdogExit = () => expect.poll(() => watchdog !== null && isAlive(watchdog), POLL_OPTIONS).toBe(false);
  return {
    watched,
    watchdog,
    exited,
    setDeadline,
    waitForWatchdogExit,
    confirmInCeph: (ms: number) => writeFileSync(join(dir, 'pool.host'), `${formatDeadline(sinceBootMs() + ms)} 1 -\n`),
    untilState: (state: 'S' | 'T') =>
      expect.poll(() => readFileSync(`/proc/${child.pid}/stat`, 'utf8').split(' ')[2], POLL_OPTIONS).toBe(state),
    readLog: () => readFileSync(logPath, 'utf8'),
  };
};

describe.runIf(process.platform === 'linux')('watchdog', { timeout: 30_000 }, () => {
  it('kills the process at the latest deadline, not earlier, and logs the kill', async () => {
    const { setDeadline, exited, readLog, waitForWatchdogExit } = await startWatchedProcess(600_000);
    const deadlineMs = setDeadline(500);
    const { signal, atMs } = await exited;
    await waitForWatchdogExit();
    expect([signal, atMs >= deadlineMs, readLog()]).toEqual([
      'SIGKILL',
      true,
      expect.stringContaining('quorate-watchdog-kill'),
    ]);
  });

  it('stops an arbitrated process while neither source confirms it, and leaves it running when HA is switched off', async () => {
    const { setDeadline, confirmInCeph, untilState, waitForWatchdogExit } = await startWatchedProcess(600_000);
    setDeadline(0, 'arbitrated');
    await untilState('T');
    confirmInCeph(600_000);
    await untilState('S');
    setDeadline(0, 'pause');
    await untilState('T');
    setDeadline(600_000, 'none');
    await waitForWatchdogExit();
    await untilState('S');
  });

  it('does not kill another process that has the same PID', async () => {
    const { watched, waitForWatchdogExit } = await startWatchedProcess(-1_000, 'a-boot:1');
    await waitForWatchdogExit();
    expect(await isAlive(watched)).toBe(true);
  });

  it('kills the process when the watchdog can no longer open files', async () => {
    const { watchdog, exited } = await startWatchedProcess(600_000);
    const pid = watchdog?.pid ?? Number.NaN;
    await expect.poll(() => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), POLL_OPTIONS).not.toBe('');
    execFileSync('prlimit', ['--pid', String(pid), '--nofile=0']);
    expect((await exited).signal).toBe('SIGKILL');
  });

  it('kills the process when the watchdog receives SIGTERM', async () => {
    const { watchdog, exited } = await startWatchedProcess(600_000);
    const pid = watchdog?.pid ?? Number.NaN;
    await expect.poll(() => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), POLL_OPTIONS).not.toBe('');
    process.kill(pid, 'SIGTERM');
    expect((await exited).signal).toBe('SIGKILL');
  });
});
