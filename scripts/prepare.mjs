// npm's `prepare` script. It builds the files of the npm package when npm packs this directory, which it does for
// `npm install git+URL` and for `npm pack`.
import { prepareNpmPackage } from './lib/npm-package.mjs';
import { printProblem, setup } from './lib/setup.mjs';
import { listProgramSoftware } from './lib/third-party/shipped-software.mjs';

// npm also runs this script after every `npm install` and `npm ci` in a checkout, but then without this variable.
if (process.env.npm_package_resolved !== undefined) {
  try {
    await setup({ etcd: false });
    prepareNpmPackage(await listProgramSoftware());
  } catch (error) {
    printProblem(error);
    process.exitCode = 1;
  }
}
