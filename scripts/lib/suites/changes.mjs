// Identifies versions of the working tree with Git, and lists the files that differ between two of them.
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { capture } from '../exec.mjs';
import { root, testDir } from '../paths.mjs';

const passedTreeFile = join(testDir, 'passed-tree');

/**
 * Returns the ID of a Git tree with the current files, including uncommitted and untracked ones, or undefined outside a
 * Git checkout. The user's index is not changed.
 */
export async function snapshotTree() {
  const index = await git(['rev-parse', '--git-path', 'index']);
  if (index === undefined || !existsSync(resolve(root, index))) return undefined;
  const dir = mkdtempSync(join(tmpdir(), 'quorate-index-'));
  try {
    const env = { ...process.env, GIT_INDEX_FILE: join(dir, 'index') };
    cpSync(resolve(root, index), env.GIT_INDEX_FILE, { preserveTimestamps: true });
    return (await git(['add', '--all'], env)) === undefined ? undefined : await git(['write-tree'], env);
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** Returns the paths that differ between two trees or commits, or undefined if Git does not know one of them. */
export async function listChangedFiles(from, to) {
  if (from === undefined || to === undefined) return undefined;
  const output = await git(['diff', '--name-only', '--no-renames', '-z', '--end-of-options', from, to, '--']);
  return output?.split('\0').filter(Boolean);
}

/** Records that the tests of `npm test` pass on this tree. */
export function recordPassedTree(tree) {
  if (tree !== undefined) writeFileSync(passedTreeFile, tree);
}

/**
 * Chooses what `npm run test:changed` compares with: the last tree that passed in this checkout, or else the commit at
 * which the branch left main or its upstream, or else the parent of the last commit.
 *
 * @returns {Promise<{ base: string, description: string }>}
 */
export async function findChangeBase() {
  const passed = existsSync(passedTreeFile) ? readFileSync(passedTreeFile, 'utf8') : '';
  if ((await git(['cat-file', '-t', passed])) === 'tree') return { base: passed, description: 'the last passing run' };
  const head = await git(['rev-parse', 'HEAD']);
  for (const branch of ['main', '@{upstream}']) {
    const base = await git(['merge-base', 'HEAD', branch]);
    if (base !== undefined && base !== head) return { base, description: base.slice(0, 8) };
  }
  return { base: 'HEAD~1', description: 'HEAD~1' };
}

async function git(args, env) {
  const { status, stdout } = await capture('git', args, { env });
  return status === 0 ? stdout.trimEnd() : undefined;
}
