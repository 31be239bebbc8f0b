/** The `quorated` executable. It sets up the process and then runs the release that is installed with it. */
import { readFileSync } from 'node:fs';
import type { Manifest } from './release';

// A reader such as `head` can close the pipe early. The command continues without output, so that a join or restore is
// not left half done. A secret that cannot be written is still reported, because `deliverSecret` checks its own writes.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
});

const locate = (file: string): URL => new URL(file, import.meta.url);
const manifest: Manifest = JSON.parse(readFileSync(locate('quorated.json'), 'utf8'));
const { openRelease }: typeof import('./release') = await import(locate(manifest.entries.release).href);
openRelease(manifest);
const { runProgram }: typeof import('./program') = await import(locate(manifest.entries.commands).href);
await runProgram(process.argv.slice(2));
