// Makes the scripts run on the Node.js version in .node-version, whichever version started them.
import { existsSync, realpathSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { capture, runInTerminal } from './exec.mjs';
import { withSetupLock } from './lock.mjs';
import { downloadNode, pinnedNode } from './node-release.mjs';
import { canInstallPackages } from './optional-tools.mjs';
import { toolsDir } from './paths.mjs';
import { installPackages } from './system-packages.mjs';

const print = (line) => process.stdout.write(`setup   ${line}\n`);
/** The official builds link to libatomic, which a minimal system lacks. */
const lacksLibatomic = ({ stderr }) => stderr.includes('libatomic.so');

/**
 * Runs the current script again on the pinned Node.js and exits with its status. Call it before any other work.
 *
 * Returns only if this process should do the work itself: it already runs the pinned version, USE_INSTALLED_NODE is 1,
 * or the pinned version is not available.
 *
 * @param {{ isPackaged?: boolean }} [options] Packages get the download even if the same version is installed, because
 *   an installed copy may be modified or lack its license texts.
 */
export async function switchToPinnedNode({ isPackaged = false } = {}) {
  if ((process.versions.node === pinnedNode.version && !isPackaged) || process.env.USE_INSTALLED_NODE === '1') return;
  const node = await providePinnedNode({ log: print });
  if (node === undefined) {
    // The lab runs setup again to build the dashboard, and that run must not repeat the download.
    process.env.USE_INSTALLED_NODE = '1';
    return;
  }
  if (realpathSync(node) === process.execPath) return;
  // Build tools start "node" from the PATH.
  const env = { ...process.env, PATH: `${dirname(node)}${delimiter}${process.env.PATH ?? ''}` };
  // The script stays in this process group, so that Ctrl-C also reaches the installs and builds that it starts.
  const options = { cwd: process.cwd(), env, stdin: 'inherit', detached: false };
  process.exit(await runInTerminal(node, [...process.execArgv, ...process.argv.slice(1)], options));
}

/**
 * Returns the pinned Node.js from an earlier run, or downloads it. Never rejects.
 *
 * @param {{ log: (line: string) => void, dir?: string, download?: typeof downloadNode }} options
 * @returns {Promise<string | undefined>} The path of the executable, or undefined after `log` reported the reason.
 */
export async function providePinnedNode({ log, dir = defaultDir(), download = downloadNode }) {
  const { version } = pinnedNode;
  const node = join(dir, 'bin', 'node');
  const downloadUnlessPresent = async () => {
    // Another setup may have downloaded it while this one waited for the lock.
    if (existsSync(node)) return;
    log(`downloading Node.js ${version}`);
    await download({ dir });
  };
  try {
    if (!existsSync(node)) await withSetupLock({ log, work: downloadUnlessPresent });
    // A build that cannot run here, for example on musl, is kept so that it is not downloaded again.
    const probe = () => capture(node, ['--version'], { timeoutMs: 60_000 });
    let result = await probe();
    if (lacksLibatomic(result) && canInstallPackages()) {
      await withSetupLock({ log, work: () => installPackages(['libatomic1'], { log }) });
      result = await probe();
    }
    if (result.stdout.trim() === `v${version}`) return node;
    const advice = lacksLibatomic(result) ? '. Install the package libatomic1 (libatomic on Fedora and RHEL).' : '';
    log(`${node} does not run on this host${advice}`);
  } catch (error) {
    log(`Node.js ${version} could not be downloaded: ${error.message}`);
  }
  log(`continuing with the installed Node.js ${process.versions.node}`);
  return undefined;
}

function defaultDir() {
  return join(toolsDir, `node-${pinnedNode.version}`);
}
