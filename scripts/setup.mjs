// Prepares this checkout for running and testing. `npm start` and `npm test` do this automatically, and `npm test` also
// provides Chromium for the browser tests.
import { switchToPinnedNode } from './lib/node.mjs';
import { printProblem, setup } from './lib/setup.mjs';

await switchToPinnedNode();
try {
  await setup();
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}
