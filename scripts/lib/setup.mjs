// The setup that `npm start` and `npm test` run first. It makes a fresh clone runnable with only Node.js and npm
// installed. Later runs only verify that everything is up to date.
import { performance } from 'node:perf_hooks';
import { ensureBuilt } from './build.mjs';
import { ensureCeph } from './ceph.mjs';
import { ensureChromium } from './chromium.mjs';
import { ensureDebianGuest, ensureDebianWorkloadsGuest } from './debian-guest.mjs';
import { ensureDebianKernel } from './debian-kernel.mjs';
import { ensureEtcd, ensureLabEtcd } from './etcd.mjs';
import { ensurePinnedEtcd } from './etcd-release.mjs';
import { ensureEtcdVersions } from './etcd-versions.mjs';
import { ensureGuestfsAppliance } from './guestfs-appliance.mjs';
import { ensureImportTools } from './import-tools.mjs';
import { withSetupLock } from './lock.mjs';
import { ensureNodeModules } from './node-modules.mjs';
import { ensureGo, ensureOpenTofu } from './opentofu.mjs';
import { canInstallPackages, provideTool } from './optional-tools.mjs';
import { isInstalledPackage } from './paths.mjs';
import { SetupProblem } from './problem.mjs';
import {
  ensureActionlint,
  ensureBmcEmulators,
  ensureCloudbaseInit,
  ensurePromtool,
  ensureSeaweedFs,
} from './provide-program.mjs';
import { ensureQemu10 } from './qemu-10.mjs';
import { ensureRealHostImage } from './real-host.mjs';
import { ensureRestic, ensureResticVersions } from './restic.mjs';
import { installPrograms } from './system-packages.mjs';
import {
  acmePrograms,
  agePrograms,
  cephGatewayPrograms,
  dockerPrograms,
  extendedPrograms,
  isoTestPrograms,
  natsPrograms,
  networkPrograms,
  podmanPrograms,
  qemuPrograms,
  releasePrograms,
  shellPrograms,
  vmTestPrograms,
} from './test-programs.mjs';
import { ensureTinyLinux } from './tiny-linux.mjs';
import { quietEnv } from './turbo.mjs';

/** Older Node.js releases lack features that the bundles use. Keep this in sync with package.json. */
const minimumNode = 26;

const programs = (packageByProgram) => (options) => installPrograms(packageByProgram, options);

/**
 * The optional tools, in the order in which setup provides them. `need` is the key that requests the tool, and `skips`
 * names what cannot run without it. If an `isBasic` tool is missing, the later tools with the same `need` are omitted.
 */
const tools = [
  { need: 'chromium', ensure: ensureChromium, skips: 'Browser tests', isBasic: true },
  { need: 'qemu', ensure: programs(qemuPrograms), skips: 'VM tests', isBasic: true },
  { need: 'qemu', ensure: programs(vmTestPrograms), skips: 'Some VM tests' },
  { need: 'network', ensure: programs(networkPrograms), skips: 'Overlay networks' },
  { need: 'qemu', ensure: ensureTinyLinux, skips: 'Tests with a Linux guest' },
  { need: 'restic', ensure: ensureRestic, skips: 'VM backups' },
  { need: 'nats', ensure: programs(natsPrograms), skips: 'Benchmarks of NATS' },
  { need: 'shells', ensure: programs(shellPrograms), skips: 'Some tests of shell completion' },
  { need: 'age', ensure: programs(agePrograms), skips: 'Tests with stock age' },
  { need: 'acme', ensure: programs(acmePrograms), skips: 'ACME tests' },
  { need: 'extended', ensure: programs(extendedPrograms), skips: 'Some extended tests and drills' },
  { need: 'ceph', ensure: ensureCeph, skips: 'Ceph tests' },
  { need: 'cephGateway', ensure: programs(cephGatewayPrograms), skips: "Tests with Ceph's S3 gateway" },
  { need: 'debianGuest', ensure: ensureDebianGuest, skips: 'Tests with a Debian guest' },
  { need: 'debianWorkloads', ensure: ensureDebianWorkloadsGuest, skips: 'Tests with keepalived and Docker in a guest' },
  { need: 'realHosts', ensure: ensureRealHostImage, skips: 'Real-host drills' },
  { need: 'iso', ensure: programs(isoTestPrograms), skips: 'Tests of the installer image' },
  { need: 'debianKernel', ensure: ensureDebianKernel, skips: "Tests with Debian's kernel" },
  { need: 'guestfs', ensure: ensureGuestfsAppliance, skips: 'File restore tests' },
  { need: 'importTools', ensure: ensureImportTools, skips: 'Tests with libvirt and a second VMA reader' },
  { need: 'cloudbaseInit', ensure: ensureCloudbaseInit, skips: 'Tests with Cloudbase-Init' },
  { need: 'bmc', ensure: ensureBmcEmulators, skips: 'Tests with emulated BMCs' },
  { need: 'openTofu', ensure: ensureOpenTofu, skips: 'Provider tests' },
  { need: 'seaweedFs', ensure: ensureSeaweedFs, skips: 'Tests of S3 Object Lock' },
  { need: 'actionlint', ensure: ensureActionlint, skips: 'Checks of the workflows' },
  { need: 'promtool', ensure: ensurePromtool, skips: 'Checks of the metrics and the alert rules' },
  { need: 'release', ensure: programs(releasePrograms), skips: 'Release tests', isBasic: true },
  { need: 'release', ensure: ensureGo, skips: 'Release tests' },
  { need: 'etcdVersions', ensure: ensureEtcdVersions, skips: 'Tests of other etcd versions' },
  { need: 'qemu10', ensure: ensureQemu10, skips: 'Tests with QEMU 10' },
  { need: 'resticVersions', ensure: ensureResticVersions, skips: 'Tests of other restic versions' },
  { need: 'podman', ensure: programs(podmanPrograms), skips: 'Installation tests' },
  { need: 'docker', ensure: programs(dockerPrograms), skips: 'Compose tests' },
];

/**
 * Installs the dependencies, builds the workspaces and provides the requested tools.
 *
 * @param {Record<string, boolean>} [needs] The `need` keys of `tools`, and these: `etcd`, `build` and `dashboard` (the
 *   build includes the dashboard), which default to true, and `shippedEtcd`, which downloads or builds the etcd release
 *   that the packages contain. `labEtcd` does that only if no etcd 3.6 is installed. `qemu` implies `network` and `restic`.
 * @param {{ require?: 'none' | 'installable' | 'all' }} [options] Which tools fail the setup when they are needed and
 *   missing. `installable` means Chromium and QEMU, and only if setup could have installed them.
 * @returns {Promise<{ env: NodeJS.ProcessEnv, skipReasons: string[] }>} `env` is for child processes, with CHROME_PATH
 *   if a browser was found. `skipReasons` has one sentence for each missing tool that was not required.
 * @throws {SetupProblem} for the first failed step, after printing any other failures
 */
export async function setup({ etcd = true, build = true, dashboard = true, ...needs } = {}, { require = 'none' } = {}) {
  const startedAt = performance.now();
  checkNode();
  const log = (line) => process.stdout.write(`setup   ${line}\n`);
  const provideEtcd = async () => {
    if (needs.shippedEtcd) await ensurePinnedEtcd({ log });
    if (needs.labEtcd) return ensureLabEtcd({ log });
    return etcd ? ensureEtcd({ log }) : undefined;
  };
  const provideBuild = async () => {
    if (isInstalledPackage) return;
    await ensureNodeModules({ log });
    if (build) await ensureBuilt({ log, except: dashboard ? undefined : '@quorate/web' });
  };
  return withSetupLock({
    log,
    work: async () => {
      // Go builds the etcd releases that cannot be downloaded. Such a build reports a missing Go itself.
      if (needs.shippedEtcd || needs.etcdVersions)
        await provideTool(() => ensureGo({ log }), { isRequired: false, skips: 'Builds of etcd' });
      // All steps run even if one fails, so that a single run reports everything that is missing.
      const etcdStep = provideEtcd();
      const outcomes = await Promise.allSettled([
        etcdStep,
        // `ensureEtcdVersions` must not build the shipped release a second time.
        (needs.etcdVersions ? Promise.allSettled([etcdStep]) : Promise.resolve()).then(() =>
          provideTools({ network: needs.qemu, restic: needs.qemu, ...needs }, { require, log }),
        ),
        provideBuild(),
      ]);
      const problems = outcomes.filter((outcome) => outcome.status === 'rejected').map((outcome) => outcome.reason);
      for (const problem of problems.slice(1)) printProblem(problem);
      if (problems.length > 0) throw problems[0];
      const { chromium, skipReasons } = outcomes[1].value;
      log(
        `${describeTools({ etcd: await etcdStep, chromium })} (${((performance.now() - startedAt) / 1000).toFixed(1)} s)`,
      );
      return { env: childEnv({ chromium }), skipReasons };
    },
  });
}

/**
 * Prints a setup failure and its advice. Any error other than a SetupProblem is a bug in the scripts, so its stack
 * trace is printed.
 */
export function printProblem(problem) {
  if (!(problem instanceof SetupProblem)) {
    process.stderr.write(`setup   ${problem?.stack ?? problem}\n`);
    return;
  }
  process.stderr.write(`setup   failed: ${problem.message}\n`);
  if (problem.detail !== '') process.stderr.write(`${problem.detail.replace(/^/gm, '        ')}\n`);
}

function checkNode() {
  if (Number.parseInt(process.versions.node, 10) >= minimumNode) return;
  throw new SetupProblem(`Node.js ${minimumNode} or newer is required, but this is ${process.versions.node}`);
}

/** The tools are provided in sequence, because apt runs one installation at a time. */
async function provideTools(needs, { require, log }) {
  const unavailable = new Set();
  const skipReasons = [];
  let chromium;
  for (const { need, ensure, skips, isBasic = false } of tools) {
    if (!needs[need] || unavailable.has(need)) continue;
    const isRequired = require === 'all' || (require === 'installable' && isBasic && canInstallPackages());
    const { value, skipReason } = await provideTool(() => ensure({ log }), { isRequired, skips });
    if (need === 'chromium') chromium = value;
    if (skipReason === undefined) continue;
    log(skipReason);
    skipReasons.push(skipReason);
    if (isBasic) unavailable.add(need);
  }
  return { chromium, skipReasons };
}

function describeTools({ etcd, chromium }) {
  const parts = ['ready', `Node.js ${process.versions.node}`];
  if (etcd !== undefined) parts.push(`etcd ${etcd.version} from ${etcd.bin}`);
  if (chromium !== undefined) parts.push(`Chromium ${chromium}`);
  return parts.join(', ');
}

function childEnv({ chromium }) {
  const env = quietEnv();
  // Browser tests find Chromium only through CHROME_PATH, so they must not inherit a path that setup did not verify.
  delete env.CHROME_PATH;
  if (chromium !== undefined) env.CHROME_PATH = chromium;
  return env;
}
