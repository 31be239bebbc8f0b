/**
 * Keeps the process small. V8 sizes itself for programs that compute; a daemon that mostly waits gives a third of its resident memory for that (measured
 * on an idle replica: 118 MiB without these flags, 82 MiB with them).
 */
import v8 from 'node:v8';

/** What each is for stands beside it. All may be set in a running process, before the bulk of the code is loaded. */
export const SMALL_MEMORY_FLAGS: readonly string[] = [
  // The heap grows in small steps, and what is not used goes back sooner. Dear while much happens: see fit-memory.ts.
  '--optimize-for-size',
  // Two megabytes for new objects, always: it otherwise grows to 32 in a burst, and stays there.
  '--semi-space-growth-factor=1',
  // While little happens V8 collects again after each collection, to see whether more can go: once is enough.
  '--memory-reducer-single-gc',
  // With so few new objects, threads that collect them together wait for each other longer than one would take: a tenth of a busy daemon's time.
  '--no-parallel-scavenge',
  // No second, larger form of code that is only warm.
  '--no-sparkplug',
  // The optimizing compiler is 1.4 MB of Node's own code, of no use to an idle daemon. Turned on by work: see fit-memory.ts.
  '--no-turbofan',
];

/** Sets the flags for this process. First thing of a daemon: code and objects that were made before keep their size. */
export const keepMemorySmall = (): void => {
  setFlags(...SMALL_MEMORY_FLAGS);
};

/**
 * While a program is loaded and starts it makes what stays. With the flags above V8 collects some seventy times until a replica serves, and finds next to
 * nothing: a fifth of the processor time of a start. So there is more room for new objects, once: `load` evaluates the program, and takes what it needs of it.
 * Code that only a start needs goes with the next collections: two megabytes.
 */
export const withRoomToStart = <T>(load: (compiled: () => void) => T): T => {
  const loaded = load(() => setFlags('--no-optimize-for-size', '--semi-space-growth-factor=2', '--bytecode-old-age=1'));
  setFlags('--semi-space-growth-factor=1');
  return loaded;
};

/** Before seconds of computing in one piece, which no look at the process comes between: interpreted, they take ten times as long. The compilers stay on. */
export const expectHardWork = (): void => setFlags('--sparkplug', '--turbofan');

/** Sets flags of V8 for this process, from now on. */
export const setFlags = (...flags: readonly string[]): void => {
  for (const flag of knownTo(process.versions.node, flags)) v8.setFlagsFromString(flag);
};

/** Only Node.js 20 knows these; 22.24 and 24.24 write an error for each to the standard error of every command. */
const OF_NODE_20 = /^--(?:interrupt-budget|memory-reducer-single-gc)\b/;

export const knownTo = (nodeVersion: string, flags: readonly string[]): readonly string[] =>
  nodeVersion.startsWith('20.') ? flags : flags.filter((flag) => !OF_NODE_20.test(flag));
