// Narrows a run to the files that changes affect, or to the files that an earlier run did not complete.
import { SetupProblem } from '../problem.mjs';
import { findChangeBase, listChangedFiles } from './changes.mjs';
import { planStages } from './plan.mjs';
import { failUnexpectedSkips } from './results.mjs';

/**
 * Plans `npm run test:changed`. Test files that were edited run completely, including drills. Of the other files, those
 * that `npm test` runs and the changes affect run without their extended tests.
 *
 * @param {import('./plan.mjs').Stage[]} stages The stages of `npm test`.
 * @param {{ since?: string, tree?: string, only?: string, filters: string[] }} options
 * @returns {Promise<{ stages: import('./plan.mjs').Stage[], summary: string }>}
 * @throws {SetupProblem} if `since` is not a commit
 */
export async function selectChanged(stages, { since, tree, only, filters }) {
  const { base, description } = since === undefined ? await findChangeBase() : { base: since, description: since };
  const changed = await listChangedFiles(base, tree);
  if (changed === undefined && since !== undefined) throw new SetupProblem(`--since ${since} is not a Git commit`);
  if (changed === undefined) return { stages, summary: 'Git has no earlier version to compare with, so all files run' };
  const affected = (await loadAffectedFinder())(changed);
  const edited = filterFiles(planStages({ suite: 'all', only, filters }), (file) => changed.includes(file));
  return {
    stages: [
      ...edited.map((stage) => ({ ...stage, name: `${stage.name}-edited` })),
      ...filterFiles(stages, (file) => affected.has(file) && !changed.includes(file)),
    ],
    summary: `${changed.length} ${changed.length === 1 ? 'file has' : 'files have'} changed since ${description}`,
  };
}

/**
 * Plans a resumed run. A file's latest result is kept if the file passed and no later change affects it.
 *
 * @param {import('./plan.mjs').Stage[]} stages
 * @param {{ results: import('./results.mjs').FileResult[], tree?: string, keepsOutdated: boolean }} options With
 *   `keepsOutdated`, a passed result is also kept if a change affects its file.
 * @returns {Promise<{ stages: import('./plan.mjs').Stage[], kept: import('./results.mjs').FileResult[],
 *   outdatedCount: number }>}
 */
export async function selectRemaining(stages, { results, tree, keepsOutdated }) {
  const passed = stages
    .flatMap(({ name, files }) =>
      files.flatMap((file) => results.findLast((result) => result.stage === name && result.file === file) ?? []),
    )
    .filter((result) => failUnexpectedSkips(result).failed.length === 0);
  const affectedByTree = new Map();
  let findAffected;
  for (const earlier of new Set(passed.map((result) => result.tree))) {
    if (earlier === tree && tree !== undefined) continue;
    findAffected ??= await loadAffectedFinder();
    affectedByTree.set(earlier, findAffected(await listChangedFiles(earlier, tree)));
  }
  const current = passed.filter((result) => !affectedByTree.get(result.tree)?.has(result.file));
  const kept = keepsOutdated ? passed : current;
  const mustRun = (file, stage) => !kept.some((result) => result.stage === stage.name && result.file === file);
  return { stages: filterFiles(stages, mustRun), kept, outdatedCount: kept.length - current.length };
}

function filterFiles(stages, isSelected) {
  return stages
    .map((stage) => ({ ...stage, files: stage.files.filter((file) => isSelected(file, stage)) }))
    .filter(({ files }) => files.length > 0);
}

/** The import is dynamic because the scripts must load before the dependencies are installed. */
async function loadAffectedFinder() {
  const { createAffectedFinder, readModules } = await import('./affected.mjs');
  return createAffectedFinder(readModules());
}
