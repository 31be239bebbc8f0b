// Builds and caches Debian systems for drills, such as the guest with real cloud-init that `real-guests` boots.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { findMirrors } from './apt.mjs';
import { capture, which } from './exec.mjs';
import { root, toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';
import { installPrograms } from './system-packages.mjs';

/**
 * The Debian package of each required program. The drill uses dnsmasq as the DHCP server of its bridge, and ssh and
 * Ansible to log in.
 */
const guestPackageByProgram = {
  mmdebstrap: 'mmdebstrap',
  mke2fs: 'e2fsprogs',
  dnsmasq: 'dnsmasq-base',
  ssh: 'openssh-client',
  ansible: 'ansible-core',
};

/**
 * Builds `.quorate/tools/debian-guest.qcow2` from this host's Debian mirror, unless the build scripts are unchanged
 * since the last build. Installs the programs that the build and the drill need. A build takes a few minutes and 3 GB
 * of disk space.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} without root, on a host that is not x86-64 or has no Debian mirror, or if the build fails
 */
export function ensureDebianGuest({ log }) {
  return ensureDebianSystem({
    name: 'debian-guest',
    suite: 'bookworm',
    output: 'disk.qcow2',
    packageByProgram: guestPackageByProgram,
    log,
  });
}

/**
 * Like `ensureDebianGuest`, for `.quorate/tools/debian-guest-workloads.qcow2`, which also has keepalived and Docker.
 *
 * @param {{ log: (line: string) => void }} options
 */
export function ensureDebianWorkloadsGuest({ log }) {
  return ensureDebianSystem({
    name: 'debian-guest',
    variant: 'workloads',
    suite: 'bookworm',
    output: 'disk.qcow2',
    packageByProgram: guestPackageByProgram,
    log,
  });
}

/**
 * Runs `scripts/NAME/build.sh SUITE MIRROR [VARIANT]`, unless the files in that directory are unchanged since the last build.
 *
 * @param {{ name: string, variant?: string, suite: string, output: string, packageByProgram: Record<string, string>,
 *   log: (line: string) => void }} options `output` is the file or directory that the script creates. It is moved to
 *   `.quorate/tools/NAME` or `.quorate/tools/NAME-VARIANT`, and keeps its extension.
 * @throws {SetupProblem} without root, on a host that is not x86-64 or has no Debian mirror, or if the build fails
 */
export async function ensureDebianSystem({ name: system, variant, suite, output, packageByProgram, log }) {
  const name = variant === undefined ? system : `${system}-${variant}`;
  if (process.arch !== 'x64' || process.getuid?.() !== 0 || which('apt-get') === undefined)
    throw new SetupProblem(`the image ${name} requires root on an x86-64 host with apt`);
  await installPrograms(packageByProgram, { log });
  const scriptsDir = join(root, 'scripts', system);
  const buildScript = join(scriptsDir, 'build.sh');
  const image = join(toolsDir, `${name}${extname(output)}`);
  const stampFile = join(toolsDir, `${name}.sha256`);
  const hash = createHash('sha256').update(suite);
  for (const file of readdirSync(scriptsDir).sort()) hash.update(readFileSync(join(scriptsDir, file)));
  const digest = hash.digest('hex');
  if (existsSync(image) && existsSync(stampFile) && readFileSync(stampFile, 'utf8') === digest) return;

  log(`building the image ${name} from Debian packages; this takes a few minutes`);
  const [mirror] = await findMirrors();
  const dir = join(toolsDir, `${name}-build`);
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  try {
    // In its own mount namespace, an interrupted build cannot leave /dev or /proc mounted below `dir`.
    const args = ['--mount', 'sh', buildScript, suite, mirror, ...(variant === undefined ? [] : [variant])];
    const { status, stderr } = await capture('unshare', args, { cwd: dir });
    if (status !== 0) throw new SetupProblem(`the image ${name} could not be built`, { detail: lastLines(stderr) });
    rmSync(image, { recursive: true, force: true });
    renameSync(join(dir, output), image);
    writeFileSync(stampFile, digest);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

function lastLines(text) {
  return text.trim().split('\n').slice(-6).join('\n');
}
