/** The `quorated` executable. It sets up the process and then runs the program bundle that is installed beside it. */

// A reader such as `head` can close the pipe early. The command continues without output, so that a join or restore is
// not left half done. A secret that cannot be written is still reported, because `deliverSecret` checks its own writes.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
});

const programUrl = new URL('./quorated-program.js', import.meta.url);
const { runProgram }: typeof import('./program') = await import(programUrl.href);
await runProgram(process.argv.slice(2));
