// Runs Turborepo, which caches the builds and the static checks. The tasks are defined in turbo.json.
import { join } from 'node:path';
import { capture } from './exec.mjs';
import { root } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

/** Returns this process's environment with the telemetry of Turborepo and Next.js disabled. */
export function quietEnv() {
  return { ...process.env, TURBO_TELEMETRY_DISABLED: '1', NEXT_TELEMETRY_DISABLED: '1', DO_NOT_TRACK: '1' };
}

/**
 * Runs tasks to the end, even if one of them fails. Only the output of failed tasks is collected.
 *
 * @param {string[]} args Task names and options for `turbo run`.
 * @returns {Promise<{ status: number, stdout: string, stderr: string }>}
 */
export function runTasks(args) {
  const turbo = join(root, 'node_modules', 'turbo', 'bin', 'turbo');
  const options = ['--continue', '--output-logs=errors-only', '--log-order=grouped'];
  return capture(process.execPath, [turbo, 'run', ...args, ...options], { env: quietEnv() });
}

/**
 * Lists the tasks that `runTasks` would run or restore from the cache, including transit nodes.
 *
 * @param {string[]} args Task names and options for `turbo run`.
 * @returns {Promise<{ taskId: string, package: string, directory: string, command: string, hash: string,
 *   outputs: string[] | null }[]>} `hash` is the cache key.
 * @throws {SetupProblem} if turbo.json or the dependencies between the workspaces are invalid.
 */
export async function planTasks(args) {
  const { status, stdout, stderr } = await runTasks([...args, '--dry=json']);
  if (status !== 0) throw new SetupProblem('Turborepo could not plan the tasks', { detail: stderr.trim() });
  return JSON.parse(stdout).tasks;
}
