// A lock file that allows one setup at a time. For example, `npm start` and `npm test` in two terminals must not
// install or build concurrently.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { stampDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

const waitMs = 10 * 60_000;
const pollMs = 250;

/**
 * Runs `work` while holding the setup lock. Takes over the lock if its holder has exited.
 *
 * @template T
 * @param {{ log: (line: string) => void, work: () => Promise<T> }} options
 * @returns {Promise<T>}
 */
export async function withSetupLock({ log, work }) {
  mkdirSync(stampDir, { recursive: true });
  const file = join(stampDir, 'lock');
  const deadline = Date.now() + waitMs;
  for (let hasLogged = false; !tryAcquire(file); hasLogged = true) {
    if (!hasLogged) log('waiting for another setup process in this checkout to finish');
    if (Date.now() > deadline)
      throw new SetupProblem('another setup process has held the lock for 10 minutes', {
        detail: `If no other setup is running, delete ${file}.`,
      });
    await sleep(pollMs);
  }
  try {
    return await work();
  } finally {
    rmSync(file, { force: true });
  }
}

function tryAcquire(file) {
  try {
    writeFileSync(file, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
    if (!isAlive(readHolder(file))) rmSync(file, { force: true });
    return false;
  }
}

/**
 * Returns the PID of the lock's holder. The file is briefly empty after its creation. In that case, and if the file is
 * unreadable, returns this process's PID so that the holder counts as alive.
 */
function readHolder(file) {
  try {
    return Number(readFileSync(file, 'utf8')) || process.pid;
  } catch {
    return process.pid;
  }
}

function isAlive(pid) {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === 'EPERM';
  }
}
