// `npm run bench`: prepares the checkout, then runs the benchmarks and prints their results side by side.
import { runProgram } from './lib/program.mjs';

process.exitCode = await runProgram({
  name: 'bench',
  args: process.argv.slice(2),
  describe: 'The benchmark',
  needs: { nats: true, restic: true },
});
