// Builds the workspaces whose output is out of date. Turborepo computes the cache keys and runs the builds.
//
// A cache hit can rewrite the output files, which would break a test or a lab that is starting one of them. A stamp
// file therefore records which cache key the output belongs to, and current output is left alone.
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root, stampDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';
import { planTasks, runTasks } from './turbo.mjs';

/** Turborepo reports this command for a transit node and for a workspace that has no build script. */
const NO_COMMAND = '<NONEXISTENT>';

/**
 * Builds all workspaces that are out of date.
 *
 * @param {{ log: (line: string) => void, only?: string, except?: string }} options `only` and `except` each name one
 *   workspace, such as "@quorate/web".
 * @throws {SetupProblem} with the end of the build's output.
 */
export async function ensureBuilt({ log, only, except }) {
  const stale = (await staleBuilds(only)).filter((task) => task.package !== except);
  if (stale.length === 0) return;
  log(`building ${stale.map((task) => task.package).join(', ')}`);
  const { status, stdout, stderr } = await runTasks(stale.map((task) => task.taskId));
  if (status !== 0) {
    const detail = `${stdout}\n${stderr}`.trim().split('\n').slice(-60).join('\n');
    throw new SetupProblem('the build failed', { detail });
  }
  mkdirSync(stampDir, { recursive: true });
  // The cache keys were computed before the build, so a file that was edited during the build causes another build.
  for (const task of stale) writeFileSync(stampFile(task), computeStamp(task));
}

/** Resolves with whether the output of the named workspace matches its current sources. */
export async function isBuilt(name) {
  return (await staleBuilds(name)).length === 0;
}

async function staleBuilds(workspace) {
  const tasks = await planTasks([workspace === undefined ? 'build' : `${workspace}#build`]);
  const isCurrent = (task) =>
    existsSync(stampFile(task)) && readFileSync(stampFile(task), 'utf8') === computeStamp(task);
  return tasks.filter((task) => task.command !== NO_COMMAND && !isCurrent(task));
}

function stampFile(task) {
  return join(stampDir, `${task.package.replace('@quorate/', 'build-')}.json`);
}

/** The modification times reveal output that was deleted, or replaced by a build that was started in another way. */
function computeStamp(task) {
  const directories = task.outputs.map((glob) => join(root, task.directory, glob.replace('/**', '')));
  const files = directories.filter(existsSync).flatMap((dir) => readdirSync(dir).map((name) => join(dir, name)));
  return JSON.stringify({ hash: task.hash, modified: files.sort().map((file) => statSync(file).mtimeMs) });
}
