import { readdir, readFile } from 'node:fs/promises';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';

/** Sends SIGSTOP and waits until all threads have stopped, which the kernel does asynchronously. Linux only. */
export const freeze = async (pid: number): Promise<void> => {
  process.kill(pid, 'SIGSTOP');
  const deadline = performance.now() + 5_000;
  while (!(await isFrozen(pid))) {
    if (performance.now() > deadline) throw new Error(`process ${pid} does not stop`);
    await yieldToEventLoop();
  }
};

/** Resumes a frozen process with SIGCONT. */
export const thaw = (pid: number): void => void process.kill(pid, 'SIGCONT');

const isFrozen = async (pid: number): Promise<boolean> => {
  const threads = await readdir(`/proc/${pid}/task`);
  const stats = await Promise.all(
    threads.map((thread) => readFile(`/proc/${pid}/task/${thread}/stat`, 'utf8').catch(() => '')),
  );
  // The state follows the command name, which is in parentheses and may itself contain parentheses.
  return stats.every((stat) => stat === '' || stat.slice(stat.lastIndexOf(')') + 2).startsWith('T'));
};
