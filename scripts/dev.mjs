// `npm run dev [-- --port N]`: prepares the checkout, then runs the daemon and the dashboard in watch mode.
import { runProgram } from './lib/program.mjs';

const args = process.argv.slice(2);
process.exitCode = await runProgram({ name: 'dev', args, describe: 'The watch mode', needs: { dashboard: false } });
