// `npm start [-- --replicas N --fresh …]`: prepares the checkout, then runs the lab (a local cluster) until Ctrl-C. The
// lab builds the dashboard itself while its replicas start.
import { which } from './lib/exec.mjs';
import { runProgram } from './lib/program.mjs';

const hasQemu = which('qemu-img') !== undefined;
process.exitCode = await runProgram({
  name: 'lab',
  args: process.argv.slice(2),
  describe: 'The lab',
  needs: { dashboard: false, network: hasQemu, restic: hasQemu },
});
