// Installs Debian packages on the host for the lab and the tests. No service of these packages is left running or
// enabled, because tests start their own instances.
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { capture, which } from './exec.mjs';
import { canInstallPackages } from './optional-tools.mjs';
import { SetupProblem } from './problem.mjs';

/**
 * Package scripts ask this program whether they may start a service, and the status 101 forbids it (invoke-rc.d(8)).
 * The policy applies only to setup's own apt-get, so it has no effect if an interrupted setup leaves it behind.
 */
const policyFile = '/usr/sbin/policy-rc.d';
const policy = '#!/bin/sh\n[ -z "$QUORATE_SETUP" ] || exit 101\n';

const systemPath = () => `${process.env.PATH}:/usr/sbin:/sbin`;
const run = (program, ...args) =>
  capture(program, args, {
    env: { ...process.env, PATH: systemPath(), DEBIAN_FRONTEND: 'noninteractive', QUORATE_SETUP: '1' },
  });

/**
 * Installs the packages of the programs that are missing.
 *
 * @param {Record<string, string>} packageByProgram The Debian package of each program name or absolute path.
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} with the command to run, if a program is still missing
 */
export async function installPrograms(packageByProgram, { log }) {
  const isPresent = (name) => (name.startsWith('/') ? existsSync(name) : which(name, systemPath()) !== undefined);
  const listMissing = () => [
    ...new Set(Object.entries(packageByProgram).flatMap(([program, name]) => (isPresent(program) ? [] : [name]))),
  ];
  if (listMissing().length === 0) return;
  const aptError = canInstallPackages() ? await installPackages(listMissing(), { log }) : '';
  const missing = listMissing();
  if (missing.length === 0) return;
  throw new SetupProblem(`${missing.join(', ')} ${missing.length === 1 ? 'is' : 'are'} not installed`, {
    detail: `${aptError}\nRun "apt-get install --no-install-recommends ${missing.join(' ')}" as root.`.trim(),
  });
}

/**
 * Installs those of the packages that the distribution has. The caller checks `canInstallPackages` and the result.
 *
 * @param {string[]} packages
 * @param {{ log: (line: string) => void }} options
 * @returns {Promise<string>} The end of apt's error output, or an empty string if apt succeeded.
 */
export async function installPackages(packages, { log }) {
  log(`installing ${packages.join(', ')} with apt-get (SKIP_SYSTEM_PACKAGES=1 turns this off)`);
  const before = new Set(await listKnownPackages());
  if (!existsSync(policyFile)) writeFileSync(policyFile, policy, { mode: 0o755 });
  try {
    await run('apt-get', '-q', 'update');
    // Unlike a list of names, a pattern skips the packages that an older distribution does not have.
    const pattern = `?or(${packages.map((name) => `?exact-name(${name})`).join(',')})`;
    const options = ['-q', '-y', '--no-install-recommends', '--no-remove', '-o', 'DPkg::Lock::Timeout=300'];
    const { status, stderr } = await run('apt-get', 'install', ...options, pattern);
    await disableServices((await listKnownPackages()).filter((name) => !before.has(name)));
    return status === 0 ? '' : stderr.trim().split('\n').slice(-6).join('\n');
  } finally {
    if (existsSync(policyFile) && readFileSync(policyFile, 'utf8') === policy) rmSync(policyFile);
  }
}

async function listKnownPackages() {
  const { stdout } = await run('dpkg', '--get-selections');
  return [...stdout.matchAll(/^(\S+)\s+(?:install|hold)$/gm)].map(([, name]) => name);
}

/** Keeps the services from starting at the next boot, and stops those that the host's own policy allowed to start. */
async function disableServices(packages) {
  if (packages.length === 0) return;
  const files = (await run('dpkg-query', '--listfiles', ...packages)).stdout.split('\n');
  const findNames = (pattern) => files.filter((file) => pattern.test(file)).map((file) => basename(file));
  const stopOption = existsSync('/run/systemd/system') ? ['--now'] : [];
  for (const unit of findNames(/\/systemd\/system\/[^/@]+\.(service|socket|timer|target)$/))
    await run('systemctl', 'disable', ...stopOption, unit);
  for (const script of findNames(/^\/etc\/init\.d\/./)) {
    await run('update-rc.d', script, 'disable');
    const mayHaveStarted = (await run(policyFile, script, 'start')).status !== 101;
    if (mayHaveStarted) await run('service', script, 'stop');
  }
}
