import { describe, expect, it } from 'vitest';
import { projects } from './steps.mjs';
import { countResults, failedFiles, mergeRetryResults, shouldRetry, skippedFiles, withoutExtended } from './vitest.mjs';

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

  it('counts a failed hook in a file with passing tests as one failure', () => {
    expect(countResults({ report: { testResults: [file('failed', 'passed')] }, status: 1 })).toMatchObject({
      passed: 1,
      failed: 1,
    });
  });

  it('counts one failure if vitest exits with an error but reports no failed test', () => {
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

describe('retrying failed files', () => {
  it('never retries a drill or another project that runs whole clusters', () => {
    expect(projects.filter(({ repeats }) => repeats).map(({ name }) => name)).toEqual(['int', 'pages']);
  });

  const named = (name, status, ...tests) => ({ name, ...file(status, ...tests) });
  const first = { testResults: [named('a', 'passed', 'passed', 'skipped'), named('b', 'failed', 'passed', 'failed')] };

  it('retries a few failed files, but not after a crash or many failures', () => {
    expect(failedFiles(first)).toEqual(['b']);
    expect(failedFiles(undefined)).toEqual([]);
    expect(shouldRetry({ status: 1 }, ['b'])).toBe(true);
    expect(shouldRetry({ status: 1 }, ['a', 'b', 'c', 'd'])).toBe(false);
    expect(shouldRetry({ status: 1 }, [])).toBe(false);
    expect(shouldRetry({ status: 137 }, ['b'])).toBe(false);
  });

  it('uses the second result for retried files and the first result for the others', () => {
    const passes = { report: { testResults: [named('b', 'passed', 'passed', 'passed')] }, status: 0 };
    expect(countResults(mergeRetryResults(first, passes))).toEqual({ passed: 3, failed: 0, skipped: 1 });
    const fails = { report: { testResults: [named('b', 'failed', 'failed', 'passed')] }, status: 1 };
    expect(countResults(mergeRetryResults(first, fails))).toEqual({ passed: 2, failed: 1, skipped: 1 });
  });

  it('keeps the first failure when the second run left no report', () => {
    expect(countResults(mergeRetryResults(first, { report: undefined, status: 137 }))).toEqual({
      passed: 2,
      failed: 1,
      skipped: 1,
    });
  });
});
