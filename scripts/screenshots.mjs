// `npm run screenshots`: prepares the checkout, then captures the documentation's screenshots from a real cluster.
import { runProgram } from './lib/program.mjs';

process.exitCode = await runProgram({
  name: 'screenshots',
  args: process.argv.slice(2),
  describe: 'The screenshot generator',
  needs: { chromium: true, qemu: true },
});
