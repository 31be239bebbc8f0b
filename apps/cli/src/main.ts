/** The entry point of `quorate`, the command-line client of a cluster. */
import { readEnvironment } from '@quorate/kit/environment';
import { runQuorate } from './run';
import { processTerminal } from './terminal';

const env = readEnvironment();
const interrupted = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => interrupted.abort(new DOMException(`${signal} received`, 'AbortError')));
}
// EPIPE means that the reader closed the pipe, as in `quorate … | head`. That is not a failure.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') process.exit(0);
  throw error;
});
// The bundle's chunks cannot have a top-level `await`. See build.mjs.
void runQuorate(process.argv.slice(2), {
  terminal: processTerminal(env),
  env,
  signal: interrupted.signal,
  stalled: new Promise((resolve) => process.once('beforeExit', resolve)),
}).then((status) => {
  process.exitCode = status;
});
