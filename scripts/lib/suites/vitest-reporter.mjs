import { appendResult } from './results.mjs';

/** A Vitest reporter that stores each file's result, and prints its errors without waiting for the end of the run. */
// biome-ignore lint/style/noDefaultExport: The test runner loads the default export.
export default class FileResultReporter {
  onTestModuleEnd(module) {
    // Vitest reports the tests that a tag filter omits as skipped.
    const tests = [...module.children.allTests()].filter(
      (test) => process.env.TEST_EXTENDED !== '0' || !test.tags.includes('extended'),
    );
    const inState = (...states) => tests.filter((test) => states.includes(test.result().state));
    const hookErrors = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
    for (const error of [...hookErrors, ...inState('failed').flatMap((test) => test.result().errors)])
      process.stdout.write(
        `Error in ${module.relativeModuleId}: ${error.stack ?? error.message}\n${error.diff ?? ''}\n`,
      );
    const { duration, collectDuration } = module.diagnostic();
    appendResult({
      file: module.moduleId,
      passed: inState('passed').length,
      failed: [
        ...inState('failed', 'pending').map((test) => test.fullName),
        ...hookErrors.map((error) => String(error.message).split('\n')[0]),
      ],
      skipped: inState('skipped').map((test) => [test.fullName, test.result().note].filter(Boolean).join(': ')),
      seconds: (duration + collectDuration) / 1000,
    });
  }

  /** An unhandled error fails the file that was running, so that a resumed run repeats that file. */
  onTestRunEnd(modules, unhandledErrors) {
    for (const error of unhandledErrors) {
      const files = error.VITEST_TEST_PATH ? [error.VITEST_TEST_PATH] : modules.slice(-1).map((last) => last.moduleId);
      const failed = [`unhandled error: ${String(error.message).split('\n')[0]}`];
      for (const file of files) appendResult({ file, passed: 0, failed, skipped: [], seconds: 0 });
    }
  }
}
