// `npm run badday`: prepares the checkout, then runs failure scenarios against real replicas.
import { runProgram } from './lib/program.mjs';

process.exitCode = await runProgram({
  name: 'badday',
  args: process.argv.slice(2),
  describe: 'The failure scenario runner',
  needs: { etcdVersions: true },
});
