import { describe, expect, it } from 'vitest';
import { projects } from './steps.mjs';
import { afterRepeat, countResults, failedFiles, isWorthRepeating, skippedFiles, withoutExtended } from './vitest.mjs';

const file = (status, ...tests) => ({ status, assertionResults: tests.map((test) => ({ status: test })) });

describe('counting test results', () => {
  it('sums passed, failed and skipped tests over all files', () => {
    const report = { testResults: [file('passed', 'passed', 'skipped', 'todo'), file('failed', 'passed', 'failed')] };
    expect(countResults({ report, status: 1 })).toEqual({ passed: 2, failed: 1, skipped: 2 });
  });

  it('counts a file that did not load as one failure', () => {
    expect(countResults({ report: { testResults: [file('failed')] }, status: 1 })).toEqual({
      passed: 0,
      failed: 1,
      skipped: 0,
    });
  });

  it('counts a broken hook beside passing tests as one failure', () => {
    expect(countResults({ report: { testResults: [file('failed', 'passed')] }, status: 1 })).toMatchObject({
      passed: 1,
      failed: 1,
    });
  });

  it('counts one failure when the run ended badly although no test failed, or left no report', () => {
    expect(countResults({ report: { testResults: [file('passed', 'passed')] }, status: 1 })).toMatchObject({
      failed: 1,
    });
    expect(countResults({ report: undefined, status: 137 })).toMatchObject({ failed: 1 });
  });
});

describe('listing skipped tests', () => {
  it('names each file that has skipped tests, with their titles', () => {
    const test = (status, fullName) => ({ status, fullName });
    const testResults = [
      { name: 'a', assertionResults: [test('passed', 'runs'), test('skipped', 'needs root')] },
      { name: 'b', assertionResults: [test('failed', 'fails')] },
    ];
    expect(skippedFiles({ testResults })).toEqual([{ file: 'a', titles: ['needs root'] }]);
  });

  it('does not list or count the extended tests that the run omitted', () => {
    const assertionResults = [
      { status: 'skipped', fullName: 'slow variant', tags: ['extended'] },
      { status: 'skipped', fullName: 'needs root', tags: [] },
    ];
    const report = withoutExtended({ testResults: [{ name: 'a', status: 'passed', assertionResults }] });
    expect(skippedFiles(report)).toEqual([{ file: 'a', titles: ['needs root'] }]);
    expect(countResults({ report, status: 0 })).toEqual({ passed: 0, failed: 0, skipped: 1 });
  });
});

describe('running failed files again', () => {
  it('never retries a drill or another project that runs whole clusters', () => {
    expect(projects.filter(({ repeats }) => repeats).map(({ name }) => name)).toEqual(['int', 'pages']);
  });

  const named = (name, status, ...tests) => ({ name, ...file(status, ...tests) });
  const first = { testResults: [named('a', 'passed', 'passed', 'skipped'), named('b', 'failed', 'passed', 'failed')] };

  it('finds the files, and repeats a few of them, never a run that broke down or in which much failed', () => {
    expect(failedFiles(first)).toEqual(['b']);
    expect(failedFiles(undefined)).toEqual([]);
    expect(isWorthRepeating({ status: 1 }, ['b'])).toBe(true);
    expect(isWorthRepeating({ status: 1 }, ['a', 'b', 'c', 'd'])).toBe(false);
    expect(isWorthRepeating({ status: 1 }, [])).toBe(false);
    expect(isWorthRepeating({ status: 137 }, ['b'])).toBe(false);
  });

  it('counts them as they went the second time, and the others as they went the first time', () => {
    const passes = { report: { testResults: [named('b', 'passed', 'passed', 'passed')] }, status: 0 };
    expect(countResults(afterRepeat(first, passes))).toEqual({ passed: 3, failed: 0, skipped: 1 });
    const fails = { report: { testResults: [named('b', 'failed', 'failed', 'passed')] }, status: 1 };
    expect(countResults(afterRepeat(first, fails))).toEqual({ passed: 2, failed: 1, skipped: 1 });
  });

  it('keeps the first failure when the second run left no report', () => {
    expect(countResults(afterRepeat(first, { report: undefined, status: 137 }))).toEqual({
      passed: 2,
      failed: 1,
      skipped: 1,
    });
  });
});
