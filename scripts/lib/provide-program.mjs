// Provides test programs in `.quorate/tools/bin`, which tests search first. Programs that Debian lacks come from
// conda-forge or PyPI.
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { unpackDebianPackages } from './apt.mjs';
import { capture, which } from './exec.mjs';
import { etcdBin, toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';
import { installPrograms } from './system-packages.mjs';
import { bmcPrograms } from './test-programs.mjs';

/** Links the program whose path `provide` returns, unless the link already exists. */
export async function linkProgram(name, provide) {
  const file = join(etcdBin, name);
  if (existsSync(file)) return;
  const program = await provide();
  mkdirSync(etcdBin, { recursive: true });
  rmSync(file, { force: true });
  symlinkSync(program.startsWith(toolsDir) ? relative(etcdBin, program) : program, file);
}

/**
 * Links an installed program, or else downloads it from conda-forge.
 *
 * @param {{ program: string, title: string, spec: string, log: (line: string) => void }} options `spec` is the package
 *   with its version, and `title` is the name for messages.
 * @throws {SetupProblem} if the program is missing and cannot be downloaded
 */
export function ensureCondaProgram(options) {
  return linkProgram(options.program, () => which(options.program) ?? download(options));
}

/** Provides SeaweedFS, the S3 server of the Object Lock drill. Throws as `ensureCondaProgram` does. */
export function ensureSeaweedFs({ log }) {
  return ensureCondaProgram({ program: 'weed', title: 'SeaweedFS', spec: 'seaweedfs=4.18', log });
}

/** Provides actionlint, which checks the GitHub workflows. Throws as `ensureCondaProgram` does. */
export function ensureActionlint({ log }) {
  return ensureCondaProgram({ program: 'actionlint', title: 'actionlint', spec: 'actionlint=1.7', log });
}

/** Provides promtool. Debian's package is only unpacked, because installing it would add the Prometheus service. */
export function ensurePromtool({ log }) {
  return linkProgram('promtool', async () => {
    const installed = which('promtool');
    if (installed !== undefined) return installed;
    log('downloading promtool from Debian');
    const program = join(toolsDir, 'promtool');
    const dir = `${program}-download`;
    const target = join(dir, 'root');
    mkdirSync(target, { recursive: true });
    try {
      await unpackDebianPackages({ suite: 'bookworm', packages: ['prometheus'], dir, target });
      renameSync(join(target, 'usr/bin/promtool'), program);
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
    return program;
  });
}

/** Provides the fence agents, and an IPMI and a Redfish server for them. Throws as `ensurePythonProgram` does. */
export async function ensureBmcEmulators({ log }) {
  await installPrograms(bmcPrograms, { log });
  await ensurePythonProgram({ program: 'sushy-emulator', title: 'sushy-tools', version: '2.2.0', log });
}

/** Provides Cloudbase-Init, and mtools, with which it reads a seed. Throws as `ensurePythonProgram` does. */
export async function ensureCloudbaseInit({ log }) {
  await installPrograms({ mlabel: 'mtools' }, { log });
  await ensurePythonProgram({ program: 'cloudbase-init', title: 'cloudbase-init', version: '1.1.9', log });
}

/**
 * Installs the package `title` from PyPI into the virtual environment `.quorate/tools/<title>`, and links its program.
 *
 * @param {{ program: string, title: string, version: string, log: (line: string) => void }} options
 * @throws {SetupProblem} if the package cannot be installed
 */
export function ensurePythonProgram({ program, title, version, log }) {
  const run = async (file, args) => {
    const { status, stderr } = await capture(file, args);
    if (status !== 0) throw new SetupProblem(`${title} could not be installed`, { detail: stderr.trim() });
  };
  return linkProgram(program, async () => {
    await installPrograms({ '/usr/share/doc/python3-venv': 'python3-venv' }, { log });
    log(`downloading ${title} from PyPI`);
    const dir = join(toolsDir, title);
    rmSync(dir, { recursive: true, force: true });
    await run('/usr/bin/python3', ['-m', 'venv', dir]);
    await run(join(dir, 'bin', 'pip'), ['install', '--quiet', '--only-binary', ':all:', `${title}==${version}`]);
    return join(dir, 'bin', program);
  });
}

async function download({ program, title, spec, log }) {
  const conda = ['micromamba', 'mamba', 'conda'].find((name) => which(name) !== undefined);
  if (conda === undefined)
    throw new SetupProblem(`${title} was not found`, {
      detail: `Add "${program}" to the PATH, or install micromamba or conda so that setup can download ${title}.`,
    });
  log(`downloading ${title} from conda-forge`);
  const prefix = join(toolsDir, title.toLowerCase());
  rmSync(prefix, { recursive: true, force: true });
  const args = ['create', '--yes', '--prefix', prefix, '--override-channels', '-c', 'conda-forge', spec];
  const { status, stderr } = await capture(conda, args);
  if (status !== 0) throw new SetupProblem(`${conda} failed to download ${title}`, { detail: stderr.trim() });
  return join(prefix, 'bin', program);
}
