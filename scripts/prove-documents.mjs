// `npm run prove:documents`: prepares the checkout, then runs the commands from the documentation on hosts with a real
// systemd.
import { runProgram } from './lib/program.mjs';

process.exitCode = await runProgram({
  name: 'prove-documents',
  args: process.argv.slice(2),
  describe: 'The documentation test',
  needs: { etcdVersions: true },
});
