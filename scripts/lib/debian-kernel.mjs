// Provides Debian's kernel for the drill `debian-kernel`, which runs this host's programs on that kernel.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { unpackDebianPackages } from './apt.mjs';
import { capture } from './exec.mjs';
import { root, toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

const suite = 'bookworm';
/** The cloud kernel lacks 9p. The first entry is an apt search pattern, because the package's name has a version. */
const packages = ['?and(?name(^linux-image-),?reverse-depends(?exact-name(linux-image-amd64)))', 'busybox-static'];
const scriptsDir = join(root, 'scripts', 'debian-kernel');
const target = join(toolsDir, 'debian-kernel');
const stampFile = join(target, 'sources.sha256');

/**
 * Builds `vmlinuz` and `initrd` in `.quorate/tools/debian-kernel`, unless the scripts are unchanged since the last build.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if the download or the build fails
 */
export async function ensureDebianKernel({ log }) {
  const hash = createHash('sha256').update(suite);
  for (const name of readdirSync(scriptsDir).sort()) hash.update(readFileSync(join(scriptsDir, name)));
  const digest = hash.digest('hex');
  if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === digest) return;

  log("downloading Debian's kernel for the drill debian-kernel");
  const dir = `${target}-build`;
  for (const path of [dir, target]) rmSync(path, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  try {
    await unpackDebianPackages({ suite, packages, dir: join(dir, 'apt'), target: join(dir, 'tree') });
    const { status, stderr } = await capture('sh', [join(scriptsDir, 'build.sh')], { cwd: dir });
    if (status !== 0)
      throw new SetupProblem("the initramfs for Debian's kernel could not be built", { detail: stderr });
    renameSync(join(dir, 'out'), target);
    writeFileSync(stampFile, digest);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}
