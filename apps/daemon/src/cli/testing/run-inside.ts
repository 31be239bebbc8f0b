import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { vi } from 'vitest';
import { runProgram } from '../program';
import type { CommandResult } from './quorated';

/**
 * Runs a command of `quorated` to its end within this process. The executable takes half a second before it has read its arguments: it is for what ends
 * with its process, reads standard input, or is about the executable itself. One at a time.
 */
export const runInside = async (...args: readonly string[]): Promise<CommandResult> => {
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
