/** The `quorated` executable. It sets up the process and then runs the program bundle that is installed beside it. */

// A reader such as `head` can close the pipe early. The command continues without output, so that a join or restore is
// not left half done. A secret that cannot be written is still reported, because `deliverSecret` checks its own writes.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
});

// The services have their own bundles, so that they do not keep the daemon's code in memory.
const SERVICE_BUNDLES = new Map([
  ['network-service', './quorated-network.js'],
  ['host-service', './quorated-host.js'],
]);
const bundle = SERVICE_BUNDLES.get(process.argv[2] ?? '') ?? './quorated-program.js';
const programUrl = new URL(bundle, import.meta.url);
const { runProgram }: typeof import('./program') = await import(programUrl.href);
await runProgram(process.argv.slice(2));
