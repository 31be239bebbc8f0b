import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { capture } from '../exec.mjs';
import { root } from '../paths.mjs';
import { createAffectedFinder } from './affected.mjs';
import { ciStories, collectNeeds, isTestFile, listRepositoryFiles, planStages } from './plan.mjs';
import { appendResult, failUnexpectedSkips, formatTotals, readResults } from './results.mjs';
import { findUnreportedFailures } from './run-stage.mjs';
import { selectRemaining } from './select.mjs';

const toResult = (file, fields) => ({
  stage: 'int',
  tree: 'one',
  file,
  passed: 1,
  failed: [],
  skipped: [],
  seconds: 1,
  ...fields,
});

function createDirectory() {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-suites-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

describe('the suites', () => {
  it('run every test file in exactly one class of test:all or test:release', () => {
    // With a filter, the plan includes the files that have only extended tests.
    const stages = ['all', 'release'].flatMap((suite) => planStages({ suite, filters: ['.'] }));
    const files = stages.filter(({ isVariant }) => !isVariant).flatMap((stage) => stage.files);
    expect(files.toSorted()).toEqual(listRepositoryFiles().filter(isTestFile).toSorted());
    expect(files).toEqual(expect.arrayContaining(ciStories));
  });

  it('start real clusters for at most twelve stories in test:all', () => {
    const files = planStages({ suite: 'all' }).flatMap((stage) => stage.files);
    expect(files.filter((file) => /\.(e2e|drill\.test)\.ts$/.test(file)).length).toBeLessThanOrEqual(12);
  });

  it('run the extended tests that test:all omits in test:release', () => {
    const release = planStages({ suite: 'release' }).flatMap(({ isExtended, files }) => (isExtended ? files : []));
    for (const { name } of planStages({ suite: 'all' }).filter(({ isExtended }) => !isExtended)) {
      const files = planStages({ suite: 'all', only: name, filters: ['.'] }).flatMap((stage) => stage.files);
      const tagged = files.filter((file) => /[ '@]extended['\n]/.test(readFileSync(join(root, file), 'utf8')));
      expect(release).toEqual(expect.arrayContaining(tagged));
    }
  });

  it('need no compiler in CI', () => {
    expect(collectNeeds(planStages({ suite: 'ci' }))).toEqual({ etcd: true, build: true, qemu: true, chromium: true });
  });
});

describe('results', () => {
  it('count an unexpected skip as a failure', () => {
    const skipped = ['a title: newer versions accept several learners', 'another title'];
    const result = failUnexpectedSkips(toResult('packages/etcd/src/members.int.test.ts', { skipped }));
    expect(result.failed).toEqual(['unexpected skip: another title']);
    expect(formatTotals([result])).toBe('1 passed, 1 failed, 1 skipped');
  });

  it('count a missing result and an unexplained exit status as failures', () => {
    const stage = { files: ['a', 'b'] };
    const results = stage.files.map((file) => toResult(file));
    expect(findUnreportedFailures({ stage, status: 0, results })).toEqual([]);
    expect(findUnreportedFailures({ stage, status: 0, results: results.slice(1) })).toEqual(['a']);
    expect(findUnreportedFailures({ stage, status: 1, results })).toEqual(['b']);
  });

  it('do not blame a browser file with only extended tests for the failure of another file', () => {
    const stage = { files: ['extended', 'b'], isBrowser: true, isExtended: false };
    expect(findUnreportedFailures({ stage, status: 1, results: [toResult('b', { failed: ['x'] })] })).toEqual([]);
  });

  it('stay readable after a crash during a write', () => {
    const target = { resultsFile: join(createDirectory(), 'results') };
    appendResult(toResult(join(root, 'a')), target);
    appendFileSync(target.resultsFile, '\n{"stage":');
    appendResult(toResult(join(root, 'b')), target);
    expect(readResults(target.resultsFile)).toEqual([toResult('a'), toResult('b')]);
  });

  it('include the failed hooks and the skips of a real Vitest run', { tags: ['extended'] }, async () => {
    const dir = createDirectory();
    const resultsFile = join(dir, 'results');
    writeFileSync(
      join(dir, 'a.test.js'),
      `it('fails', () => expect(1).toBe(2));
      it('skips', ({ skip }) => skip('no tool'));
      describe('group', () => { afterAll(() => { throw new Error('hook'); }); it('passes', () => {}); });`,
    );
    const args = ['run', '--globals', `--reporter=${join(import.meta.dirname, 'vitest-reporter.mjs')}`];
    const env = { TEST_RESULT_TARGET: JSON.stringify({ resultsFile }) };
    await capture(process.execPath, [join(root, 'node_modules/vitest/vitest.mjs'), ...args], { cwd: dir, env });
    expect(readResults(resultsFile)).toMatchObject([
      { passed: 1, failed: ['fails', 'hook'], skipped: ['skips: no tool'] },
    ]);
  });
});

describe('a resumed run', () => {
  it('repeats the files that last failed, skipped a test or did not run in their stage', async () => {
    const results = [
      toResult('passed'),
      toResult('failed'),
      toResult('failed', { failed: ['a title'] }),
      toResult('skipped', { skipped: ['a title'] }),
      toResult('other', { stage: 'qemu-10' }),
    ];
    const stages = [{ name: 'int', files: ['passed', 'failed', 'skipped', 'other'] }];
    expect(await selectRemaining(stages, { results, tree: 'one' })).toMatchObject({
      stages: [{ files: ['failed', 'skipped', 'other'] }],
      kept: [{ file: 'passed' }],
    });
  });

  // This parses every source file, which takes long on a busy host.
  it('repeats a file that passed on unknown code', { tags: ['extended'], timeout: 180_000 }, async () => {
    const stages = [{ name: 'int', files: [ciStories[0]] }];
    const results = [toResult(ciStories[0])];
    expect(await selectRemaining(stages, { results, tree: 'two' })).toMatchObject({ stages, kept: [] });
  });
});

describe('the tests that a change affects', () => {
  const modules = {
    'packages/kit/src/loop.ts': '',
    'packages/kit/src/loop.test.ts': "import './loop';",
    'packages/kit/src/types.test.ts': "import type { Loop } from './loop';",
    'packages/kit/src/units.test.ts': "read('deploy/sample.service');",
    'apps/daemon/src/cli/main.ts': "import('@quorate/kit/loop');",
    'e2e/src/story/smoke.e2e.ts': '',
    'e2e/src/ui/vms.page.test.ts': '',
  };
  it.each([
    ['packages/kit/src/loop.ts', ['packages/kit/src/loop.test.ts', 'e2e/src/story/smoke.e2e.ts']],
    ['deploy/sample.service', ['packages/kit/src/units.test.ts']],
    ['apps/web/src/theme.css', ['e2e/src/ui/vms.page.test.ts']],
    ['package-lock.json', Object.keys(modules).filter(isTestFile)],
    ['findings/sample.sh', []],
  ])('are found for %s', (changed, expected) => {
    const affected = createAffectedFinder(new Map(Object.entries(modules)))([changed]);
    expect([...affected].filter(isTestFile)).toEqual(expected);
  });
});
