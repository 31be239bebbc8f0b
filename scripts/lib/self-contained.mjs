// Checks that a program can be copied to another host on its own, as the package quorate-runtime does.
import { closeSync, openSync, readSync, realpathSync } from 'node:fs';
import { basename } from 'node:path';
import { isOlder } from './etcd-programs.mjs';
import { capture } from './exec.mjs';
import { SetupProblem } from './problem.mjs';

/**
 * The libraries that the Depends field in deploy/debian/quorate-runtime.control guarantees: libatomic1, libc6 2.34,
 * libstdc++6 9 and libgcc.
 */
const guaranteedLibrary =
  /^(?:ld-linux[\w-]*|libatomic|libc|libdl|libm|libpthread|libresolv|librt|libutil|libgcc_s|libstdc\+\+)\.so\.\d+$/;
/** Their newest symbol versions. Source: "ABI Policy and Guidelines" in the libstdc++ manual. */
const guaranteedSymbols = { GLIBC: '2.34', GLIBCXX: '3.4.26' };
const systemDirectory = /^(?:\/usr)?\/lib(?:64)?\//;

/**
 * Checks whether an executable depends only on libraries that every supported host has.
 *
 * @param {string} program The path of the executable.
 * @returns {Promise<string | undefined>} Why the program would not run on a minimal host, or undefined if it would.
 * @throws {SetupProblem} if ldd is not installed
 */
export async function whyNotSelfContained(program) {
  const file = realpathSync(program);
  if (!isElf(file)) return `${file} is not a Linux executable`;
  const { status, stdout, stderr } = await capture('ldd', ['-v', file], {
    env: { PATH: process.env.PATH, LC_ALL: 'C' },
  });
  if (/not a dynamic executable|statically linked/.test(stdout + stderr)) return undefined;
  if (status !== 0) throw new SetupProblem(`ldd could not inspect ${file}`, { detail: stderr.trim() });
  const missing = findMissingDependencies(stdout);
  if (missing.length === 0) return undefined;
  return `${file} needs ${missing.slice(0, 4).join(', ')}${missing.length > 4 ? ` and ${missing.length - 4} more libraries` : ''}`;
}

/**
 * @param {string} lddOutput The output of `ldd -v`.
 * @returns {string[]} The libraries, and the symbol versions, that a minimal host lacks.
 */
export function findMissingDependencies(lddOutput) {
  const [libraries, versions = ''] = lddOutput.split('Version information:');
  const missing = [];
  for (const line of libraries.split('\n')) {
    const [name] = line
      .trim()
      .replace(/ \(0x\w+\)$/, '')
      .split(' => ');
    if (name === '' || name.startsWith('linux-vdso')) continue;
    if (!guaranteedLibrary.test(basename(name))) missing.push(basename(name));
    // The loader is listed by its absolute path, and a program from Nix or Homebrew names a loader of its own.
    else if (name.startsWith('/') && !systemDirectory.test(name)) missing.push(name);
  }
  // The first block is about the program itself. The following blocks are about this host's libraries.
  const [, ownBlock = ''] = versions.split(/^\t\S.*:$/m);
  const tooNew = [...ownBlock.matchAll(/\((GLIBC|GLIBCXX)_([\d.]+)\)/g)]
    .filter(([, family, version]) => isOlder(guaranteedSymbols[family], version))
    .map(([, family, version]) => `${family}_${version}`);
  return [...missing, ...new Set(tooNew)];
}

function isElf(file) {
  const magic = Buffer.alloc(4);
  const descriptor = openSync(file, 'r');
  try {
    readSync(descriptor, magic);
  } finally {
    closeSync(descriptor);
  }
  return magic.toString('latin1') === '\x7fELF';
}
