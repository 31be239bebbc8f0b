import { appendResult } from './results.mjs';

/** A Playwright reporter that stores a file's result when the last test of that file ends. */
// biome-ignore lint/style/noDefaultExport: The test runner loads the default export.
export default class FileResultReporter {
  #fileSuites = [];
  #endedTests = new Set();

  onBegin(_config, rootSuite) {
    this.#fileSuites = rootSuite.suites.flatMap((project) => project.suites);
  }

  onTestEnd(endedTest) {
    this.#endedTests.add(endedTest);
    const suite = this.#fileSuites.find((candidate) => candidate.allTests().includes(endedTest));
    const tests = suite.allTests();
    if (!tests.every((test) => this.#endedTests.has(test))) return;
    // A title path starts with the root, the project and the file.
    const listTitles = (...outcomes) =>
      tests.filter((test) => outcomes.includes(test.outcome())).map((test) => test.titlePath().slice(3).join(' > '));
    appendResult({
      file: suite.location.file,
      passed: listTitles('expected').length,
      failed: listTitles('unexpected', 'flaky'),
      skipped: listTitles('skipped'),
      seconds: tests.flatMap((test) => test.results).reduce((sum, { duration }) => sum + duration, 0) / 1000,
    });
  }
}
