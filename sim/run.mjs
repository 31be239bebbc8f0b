// Runs simulations. Each one gets its own process, so that no state of an earlier run can change its replay.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';

/**
 * Runs the built simulator once.
 *
 * @param {string} program
 * @param {import('./src/protocol').Request} request
 * @param {{ onLine?: (line: string) => void, signal?: AbortSignal }} [options] `onLine` receives the timeline.
 * @returns {Promise<import('./src/protocol').Result>}
 */
export async function runSimulation(program, request, { onLine, signal } = {}) {
  const env = { NODE_COMPILE_CACHE: join(dirname(program), 'compile-cache'), TZ: 'UTC' };
  const child = spawn(process.execPath, [program, JSON.stringify(request)], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env,
    signal,
  });
  let result;
  createInterface({ input: child.stdout }).on('line', (line) => {
    if (line.startsWith('{')) result = JSON.parse(line);
    else onLine?.(line);
  });
  const [code, killedBy] = await once(child, 'close');
  if (result === undefined)
    throw new Error(`The simulator exited with ${killedBy ?? code}: ${JSON.stringify(request)}`);
  return result;
}
