// Builds the tiny-linux guest image if it is out of date. The lab runs this script in the background, so it uses the
// lowest CPU priority.
import { writeFileSync } from 'node:fs';
import { setPriority } from 'node:os';
import { ensureTinyLinux } from './lib/tiny-linux.mjs';

setPriority(19);
try {
  // With autogroup scheduling, Linux divides CPU time among sessions first. The lab starts this script in its own
  // session, so the session's priority must be lowered too.
  if (process.argv.includes('--own-session')) writeFileSync('/proc/self/autogroup', '19');
} catch {
  // This kernel does not support autogroup scheduling.
}

try {
  await ensureTinyLinux({ log: (line) => process.stdout.write(`${line}\n`) });
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 1;
}
