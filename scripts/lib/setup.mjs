// The setup that `npm start` and `npm test` run first. It makes a fresh clone runnable with only Node.js and npm
// installed. Later runs only verify that everything is up to date.
import { performance } from 'node:perf_hooks';
import { ensureBuilt } from './build.mjs';
import { ensureCeph } from './ceph.mjs';
import { ensureChromium } from './chromium.mjs';
import { ensureDebianGuest } from './debian-guest.mjs';
import { ensureDebianKernel } from './debian-kernel.mjs';
import { ensureEtcd } from './etcd.mjs';
import { ensureEtcdVersions } from './etcd-versions.mjs';
import { withSetupLock } from './lock.mjs';
import { ensureNetworkPrograms } from './network-programs.mjs';
import { ensureNodeModules } from './node-modules.mjs';
import { ensureOpenTofu } from './opentofu.mjs';
import { canInstallPackages, provideTool } from './optional-tools.mjs';
import { SetupProblem } from './problem.mjs';
import { ensureQemu } from './qemu.mjs';
import { ensureQemu10 } from './qemu-10.mjs';
import { ensureRestic, ensureResticVersions } from './restic.mjs';
import { ensureTinyLinux } from './tiny-linux.mjs';
import { quietEnv } from './turbo.mjs';

/** Older Node.js releases lack features that the bundles use. Keep this in sync with package.json. */
const minimumNode = [20, 19];

/**
 * Installs the dependencies, builds the workspaces and provides the requested tools.
 *
 * @param {{ etcd?: boolean, etcdVersions?: boolean, chromium?: boolean, qemu?: boolean, qemu10?: boolean,
 *   debianGuest?: boolean, ceph?: boolean, restic?: boolean, resticVersions?: boolean, build?: boolean,
 *   network?: boolean, openTofu?: boolean, dashboard?: boolean }} needs `dashboard` selects whether the build includes
 *   the dashboard.
 * @param {{ require?: 'none' | 'installable' | 'all' }} [options] Which of Chromium, QEMU and the Linux guest fail the
 *   setup when they are needed and missing. `installable` means Chromium and QEMU, and only if setup could have
 *   installed them.
 * @returns {Promise<{ env: NodeJS.ProcessEnv, etcdVersion?: string, skipReasons: string[] }>} `env` is for child
 *   processes, with CHROME_PATH if a browser was found. `skipReasons` has one sentence for each missing tool that was
 *   not required.
 * @throws {SetupProblem} for the first failed step, after printing any other failures
 */
export async function setup(
  {
    etcd = true,
    etcdVersions = false,
    chromium = false,
    qemu = false,
    qemu10 = false,
    debianGuest = false,
    ceph = false,
    openTofu = false,
    network = qemu,
    restic = qemu,
    resticVersions = false,
    build = true,
    dashboard = true,
  } = {},
  { require = 'none' } = {},
) {
  const startedAt = performance.now();
  checkNode();
  const log = (line) => process.stdout.write(`setup   ${line}\n`);
  return withSetupLock({
    log,
    work: async () => {
      const tools = {};
      // This step is first, because it can provide the Go that builds the additional etcd versions.
      const tofuOptions = { isRequired: require === 'all', skips: 'Provider tests' };
      const tofu = openTofu ? await provideTool(() => ensureOpenTofu({ log }), tofuOptions) : {};
      // All steps run even if one fails, so that a single run reports everything that is missing.
      const outcomes = await Promise.allSettled([
        ensureNodeModules({ log }).then(() =>
          build ? ensureBuilt({ log, except: dashboard ? undefined : '@quorate/web' }) : undefined,
        ),
        etcd ? ensureEtcd({ log }).then((found) => Object.assign(tools, { etcd: found })) : undefined,
        etcdVersions ? ensureEtcdVersions({ log }) : undefined,
        qemu10 ? ensureQemu10({ log }) : undefined,
        provideTestTools({ chromium, qemu, debianGuest, ceph, network, restic, resticVersions, require, log }).then(
          (found) => Object.assign(tools, found),
        ),
      ]);
      const problems = outcomes.filter((outcome) => outcome.status === 'rejected').map((outcome) => outcome.reason);
      for (const problem of problems.slice(1)) printProblem(problem);
      if (problems.length > 0) throw problems[0];
      log(`${describe(tools)} (${((performance.now() - startedAt) / 1000).toFixed(1)} s)`);
      const skipReasons = tools.skipReasons.concat(tofu.skipReason ?? []);
      return { env: childEnv(tools), etcdVersion: tools.etcd?.version, skipReasons };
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
  const [major, minor] = process.versions.node.split('.').map(Number);
  if (major > minimumNode[0] || (major === minimumNode[0] && minor >= minimumNode[1])) return;
  throw new SetupProblem(`Node.js ${minimumNode.join('.')} or newer is required, but this is ${process.versions.node}`);
}

/** The tools are provided in sequence, because apt runs one installation at a time. */
async function provideTestTools({ chromium, qemu, debianGuest, ceph, network, restic, resticVersions, require, log }) {
  const isRequired = require === 'all' || (require === 'installable' && canInstallPackages());
  const browser = chromium
    ? await provideTool(() => ensureChromium({ log }), { isRequired, skips: 'Browser tests' })
    : {};
  const emulator = qemu ? await provideTool(() => ensureQemu({ log }), { isRequired, skips: 'VM tests' }) : {};
  if (network) await ensureNetworkPrograms({ log });
  // The guest is built from Debian's packages, so root alone is not enough to get it on another distribution.
  const guestOptions = { isRequired: require === 'all', skips: 'Tests with a Linux guest' };
  const guest =
    qemu && emulator.skipReason === undefined ? await provideTool(() => ensureTinyLinux({ log }), guestOptions) : {};
  // Like the other drills that need root, the drill real-guests is skipped for other users.
  const debianOptions = { isRequired: require === 'all' && canInstallPackages(), skips: 'Tests with a Debian guest' };
  const debian =
    debianGuest && emulator.skipReason === undefined
      ? await provideTool(() => ensureDebianGuest({ log }).then(() => ensureDebianKernel({ log })), debianOptions)
      : {};
  const rbd = ceph ? await provideTool(() => ensureCeph({ log }), { ...debianOptions, skips: 'Ceph tests' }) : {};
  if (resticVersions) await ensureResticVersions({ log });
  const resticOptions = { isRequired: require === 'all', skips: 'VM backups' };
  const backups = restic ? await provideTool(() => ensureRestic({ log }), resticOptions) : {};
  const skipReasons = [browser, emulator, guest, debian, rbd, backups].flatMap(({ skipReason }) => skipReason ?? []);
  for (const reason of skipReasons) log(reason);
  return { chromium: browser.value, skipReasons };
}

function describe({ etcd, chromium }) {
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
