// Builds the image tiny-linux, unless it is there. The lab runs this beside all else, so it takes only what processor time is left.
import { writeFileSync } from 'node:fs';
import { setPriority } from 'node:os';
import { ensureTinyLinux } from './lib/tiny-linux.mjs';

setPriority(19);
try {
  // Linux shares the processors among sessions first, and the lab gives this one of its own.
  if (process.argv.includes('--own-session')) writeFileSync('/proc/self/autogroup', '19');
} catch {
  // Not this kernel.
}

try {
  await ensureTinyLinux({ say: (line) => process.stdout.write(`${line}\n`) });
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 1;
}
