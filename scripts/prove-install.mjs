// `npm run prove:install`: prepares the checkout, then tests installing Quorate, adding replicas, upgrading and
// uninstalling on Debian hosts with a real systemd.
import { runProgram } from './lib/program.mjs';

process.exitCode = await runProgram({
  name: 'prove-install',
  args: process.argv.slice(2),
  describe: 'The installation test',
});
