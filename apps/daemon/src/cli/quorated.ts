/** `quorated`: the daemon, and what an administrator of this host does without a running one. */
import { fileURLToPath } from 'node:url';
import { keepMemorySmall, withRoomToStart } from '../kit/small-memory';
import { loadProgram } from './program-file';

keepMemorySmall();
// A reader such as `head` can close the pipe early. The command continues without output, so that a join or restore is not
// left half done. A secret that cannot be written is still reported, because `deliverSecret` checks its own writes.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
});
const file = fileURLToPath(new URL('./quorated-program.js', import.meta.url));
const { exports } = withRoomToStart((compiled) => loadProgram(file, compiled));
await (exports as typeof import('./quorated/program')).runProgram(process.argv.slice(2));
