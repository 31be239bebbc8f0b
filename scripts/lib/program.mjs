// Runs setup and then one of the programs of the e2e workspace. Scripts such as `npm start` and `npm run bench` use it.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { runInTerminal } from './exec.mjs';
import { switchToPinnedNode } from './node.mjs';
import { isInstalledPackage, root } from './paths.mjs';
import { printProblem, setup } from './setup.mjs';

/**
 * Prepares the checkout, then runs `e2e/dist/<name>.mjs` in this terminal until it exits.
 *
 * @param {{ name: string, args: string[], describe: string, needs?: Parameters<typeof setup>[0] }} options `describe`
 *   names the program in error messages.
 * @returns {Promise<number>} The exit status.
 */
export async function runProgram({ name, args, describe, needs }) {
  // The npm package runs on the user's Node.js.
  if (!isInstalledPackage) await switchToPinnedNode();
  let env;
  try {
    ({ env } = await setup(needs));
  } catch (error) {
    printProblem(error);
    return 1;
  }
  const file = join(root, 'e2e', 'dist', `${name}.mjs`);
  if (!existsSync(file)) {
    process.stderr.write(`${describe} cannot run because ${file} was not built\n`);
    return 1;
  }
  return runInTerminal(process.execPath, [file, ...args], { env, stdin: 'inherit' });
}
