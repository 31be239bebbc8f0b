import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { clearLastError, readLastError, writeLastError } from './last-error';
import { describeError, runCommand } from './print-error';

describe('describeError', () => {
  it('prints the message, its causes and the hint', () => {
    const cause = new Error('connection refused', { cause: new Error('127.0.0.1:2379') });
    expect(
      describeError(new AppError('ETCD_UNAVAILABLE', { message: 'etcd does not answer', hint: 'Start it.', cause })),
    ).toBe(
      'error ETCD_UNAVAILABLE: etcd does not answer\n  because: connection refused\n  because: 127.0.0.1:2379\n  to fix: Start it.\n',
    );
  });

  it("prints at most the last eight lines of etcd's log", () => {
    const lastLines = Array.from({ length: 12 }, (_, index) => `line ${index}`);
    const text = describeError(new AppError('ETCD_START_FAILED', { message: 'etcd ended', data: { lastLines } }));
    expect(text).not.toContain('line 3\n');
    expect(text).toContain('  etcd: line 4\n');
    expect(text).toContain('  etcd: line 11\n');
  });

  it('hides the cause of an internal error', () => {
    expect(
      describeError(
        new AppError('INTERNAL', { message: 'an unexpected internal error occurred', cause: new Error('a secret') }),
      ),
    ).not.toContain('a secret');
  });
});

describe('runCommand', () => {
  let printed = '';
  beforeEach(() => {
    printed = '';
    vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
      printed += String(text);
      return true;
    });
  });
  afterEach(() => {
    vi.restoreAllMocks();
    process.exitCode = undefined;
  });

  it('prints an error once and sets the exit status of its code', async () => {
    await runCommand(() => Promise.reject(new AppError('CONFIG_INVALID', { message: 'a key is wrong' })));
    expect(printed).toMatch(/^error CONFIG_INVALID: a key is wrong\n/);
    expect(process.exitCode).toBe(getErrorDefinition('CONFIG_INVALID').exit);
  });

  it('reports an unexpected exception as INTERNAL', async () => {
    await runCommand(() => Promise.reject(new TypeError('undefined is not a function')));
    expect(printed).toMatch(/^error INTERNAL/);
    expect(process.exitCode).toBe(getErrorDefinition('INTERNAL').exit);
  });

  it('reports a file permission error with the path', async () => {
    const denied = Object.assign(new Error("EACCES: permission denied, mkdir '/var/lib/quorate'"), {
      code: 'EACCES',
      path: '/var/lib/quorate',
    });
    await runCommand(() => Promise.reject(denied));
    expect(printed).toMatch(/^error FILE_PERMISSION_DENIED: cannot access \/var\/lib\/quorate/);
    expect(process.exitCode).toBe(73);
  });

  it('prints nothing and leaves the exit status unset on success', async () => {
    await runCommand(async () => undefined);
    expect([printed, process.exitCode]).toEqual(['', undefined]);
  });
});

describe('last-error.json', () => {
  let dataDir: string;
  beforeEach(async () => {
    dataDir = await mkdtemp(join(tmpdir(), 'quorate-last-error-'));
  });
  afterEach(() => rm(dataDir, { recursive: true, force: true }));

  it('stores the error until it is cleared', async () => {
    expect(await readLastError(dataDir)).toBeNull();
    await writeLastError(dataDir, new AppError('JOIN_ROLLED_BACK', { message: 'evicted', hint: 'Join again.' }));
    expect(await readLastError(dataDir)).toEqual({
      code: 'JOIN_ROLLED_BACK',
      message: 'evicted',
      hint: 'Join again.',
      pid: process.pid,
    });
    await clearLastError(dataDir);
    await clearLastError(dataDir);
    expect(await readLastError(dataDir)).toBeNull();
  });

  it('does not throw if the file cannot be written', async () => {
    await expect(
      writeLastError(join(dataDir, 'gone'), new AppError('INTERNAL', { message: 'x' })),
    ).resolves.toBeUndefined();
  });

  it('reads as null if the file is invalid', async () => {
    await writeFile(join(dataDir, 'last-error.json'), '{"code":7}');
    expect(await readLastError(dataDir)).toBeNull();
    await writeFile(join(dataDir, 'last-error.json'), '{"co');
    expect(await readLastError(dataDir)).toBeNull();
  });
});
