import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { vi } from 'vitest';
import { runProgram } from '../program';
import type { CommandResult } from './quorated';

/**
 * Runs a `quorated` command in the test process, which avoids the executable's half second of startup time. Calls must
 * not overlap. Use the real executable for commands that exit the process or read standard input, and to test the
 * executable itself.
 */
export const runInProcess = async (...args: readonly string[]): Promise<CommandResult> => {
  const texts = { stdout: '', stderr: '' };
  const spies = (['stdout', 'stderr'] as const).map((name) =>
    vi.spyOn(process[name], 'write').mockImplementation((text, done: unknown) => {
      texts[name] += String(text);
      if (typeof done === 'function') done();
      return true;
    }),
  );
  const { exitCode, env } = process;
  process.exitCode = undefined;
  process.env = { PATH: testPath() };
  try {
    await runProgram(args);
    return { code: Number(process.exitCode ?? 0), ...texts };
  } finally {
    process.env = env;
    process.exitCode = exitCode;
    for (const spy of spies) spy.mockRestore();
  }
};
