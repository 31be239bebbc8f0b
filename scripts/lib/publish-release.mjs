// Copies release files to the output directory of `npm run package`, which may also contain files of the user.
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { SetupProblem } from './problem.mjs';

const checksumsName = 'SHA256SUMS';

/**
 * Copies all files of `releaseDir` to `outDir`, adds their checksums, and returns their new paths. It deletes nothing,
 * and replaces only the files of an earlier build, which the checksums of that build identify.
 *
 * @param {{ isPartial?: boolean }} [options] A partial build keeps the checksums of the earlier build's other files.
 * @throws SetupProblem before anything is written, if another file has one of the names.
 */
export function publishRelease(releaseDir, outDir, { isPartial = false } = {}) {
  const names = readdirSync(releaseDir).sort();
  const conflicts = [...names, checksumsName].filter((name) => !isReplaceable(outDir, name));
  if (conflicts.length > 0)
    throw new SetupProblem(`${outDir} contains files that are not from the previous build: ${conflicts.join(', ')}`, {
      detail: 'Move these files, or choose another directory with --out.',
    });
  mkdirSync(outDir, { recursive: true });
  const kept = isPartial ? listPreviousRelease(outDir) : [];
  for (const name of names) copyFileSync(join(releaseDir, name), join(outDir, name));
  writeChecksums(outDir, [...new Set([...names, ...kept])].sort());
  return names.map((name) => join(outDir, name));
}

/** Writes the checksums of the files `names` in `dir`, for `sha256sum --check`. Returns the path of the list. */
export function writeChecksums(dir, names, listName = checksumsName) {
  const file = join(dir, listName);
  writeFileSync(file, names.map((name) => `${toChecksumLine(dir, name)}\n`).join(''));
  return file;
}

/**
 * Deletes the unchanged files of the previous build, so that `*.deb` does not match the packages of two versions.
 *
 * @param {{ keptVersion?: string }} [options] Nothing is deleted if the previous build has this version.
 */
export function removePreviousRelease(dir, { keptVersion } = {}) {
  const names = listPreviousRelease(dir);
  if (keptVersion !== undefined && names.some((name) => name.includes(keptVersion))) return;
  for (const name of names) rmSync(join(dir, name));
}

function listPreviousRelease(dir) {
  const names = existsSync(dir) ? readdirSync(dir) : [];
  return names.filter((name) => name.startsWith('quorate') && isReplaceable(dir, name));
}

function isReplaceable(dir, name) {
  const stats = lstatSync(join(dir, name), { throwIfNoEntry: false });
  if (stats === undefined) return true;
  if (!stats.isFile() || !lstatSync(join(dir, checksumsName), { throwIfNoEntry: false })?.isFile()) return false;
  const lines = readFileSync(join(dir, checksumsName), 'utf8').trimEnd().split('\n');
  return name === checksumsName
    ? lines.every((line) => /^[0-9a-f]{64} {2}quorate/.test(line))
    : lines.includes(toChecksumLine(dir, name));
}

/** sha256sum does not load the file into memory, which matters for the ISO. */
function toChecksumLine(dir, name) {
  return execFileSync('sha256sum', ['--', name], { cwd: dir, encoding: 'utf8' }).trimEnd();
}
