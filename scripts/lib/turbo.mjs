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
 * Returns the command that runs tasks to the end, even if one of them fails. It prints only the output of failed tasks.
 *
 * @param {string[]} args Task names and options for `turbo run`.
 */
export function turboCommand(args) {
  const turbo = join(root, 'node_modules', 'turbo', 'bin', 'turbo');
  return [process.execPath, turbo, 'run', ...args, '--continue', '--output-logs=errors-only', '--log-order=grouped'];
}

/**
 * Runs `turboCommand` and collects its output.
 *
 * @returns {Promise<{ status: number, stdout: string, stderr: string }>}
 */
export function runTasks(args) {
  const [program, ...rest] = turboCommand(args);
  return capture(program, rest, { env: quietEnv() });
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
