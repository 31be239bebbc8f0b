/** Checks the GitHub workflows with actionlint, which setup downloads. */
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { childEnv, repoRoot } from '../harness/paths';

const WORKFLOWS_DIR = path.join(repoRoot(), '.github/workflows');
const actionlint = (argument: string) =>
  spawnSync('actionlint', [argument], { cwd: WORKFLOWS_DIR, env: childEnv(), encoding: 'utf8' });

describe.runIf(actionlint('-version').status === 0)('actionlint', () => {
  it.each(readdirSync(WORKFLOWS_DIR))('accepts %s', (name) => {
    expect(actionlint(name)).toMatchObject({ stdout: '', stderr: '', status: 0 });
  });
});
