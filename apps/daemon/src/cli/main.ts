/** The `quorated` executable. It sets up the process and then runs the program bundle that is installed beside it. */

// A reader such as `head` can close the pipe early. The command continues without output, so that a join or restore is
// not left half done. A secret that cannot be written is still reported, because `deliverSecret` checks its own writes.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
});

// The network service has its own bundle, so that it does not keep the daemon's code in memory.
const bundle = process.argv[2] === 'network-service' ? './quorated-network.js' : './quorated-program.js';
const programUrl = new URL(bundle, import.meta.url);
const { runProgram }: typeof import('./program') = await import(programUrl.href);
await runProgram(process.argv.slice(2));
