// Checks that the repository paths in Markdown files exist.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readDocuments, stripCodeBlocks } from './documents.mjs';
import { root } from './paths.mjs';

const REPOSITORY_PATH = /^(?:apps|packages|scripts|e2e|deploy|docs|integrations)\//;
/** Matches from the first path segment that contains a wildcard or a placeholder, such as `*.ts` or `<name>`. */
const VARIABLE_SUFFIX = /[^/]*[*<{…].*$/;
/** Matches from a build output directory, which does not exist in a fresh checkout. */
const BUILD_OUTPUT_SUFFIX = /\/(?:dist|out)(?:\/.*)?$/;

/** Returns the repository paths that start a code span, shortened to the part that must exist in every checkout. */
function findRepositoryPaths(markdown) {
  return [...stripCodeBlocks(markdown).matchAll(/`([^`]+)`/g)]
    .map(([, span]) => span.split(/[\s#:]/)[0])
    .filter((word) => REPOSITORY_PATH.test(word))
    .map((path) => path.replace(VARIABLE_SUFFIX, '').replace(BUILD_OUTPUT_SUFFIX, ''));
}

describe('repository paths in the Markdown documents', () => {
  it('are found in code spans, without wildcards, placeholders and build output', () => {
    const markdown =
      '`apps/a.ts`, `main/b.ts`, apps/c.ts, `docs/<page>.md`, `e2e/src/*.ts --all`, `apps/cli/dist/d.mjs`';
    expect(findRepositoryPaths(markdown)).toEqual(['apps/a.ts', 'docs/', 'e2e/src/', 'apps/cli']);
  });

  it('all exist', () => {
    const missing = [...readDocuments()].flatMap(([document, markdown]) =>
      findRepositoryPaths(markdown)
        .filter((path) => !existsSync(join(root, path)))
        .map((path) => `${document}: ${path}`),
    );
    expect(missing).toEqual([]);
  });
});
