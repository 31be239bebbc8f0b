// Makes the scripts run on the Node.js version in .node-version, whichever version started them.
import { existsSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { capture, show } from './exec.mjs';
import { withSetupLock } from './lock.mjs';
import { downloadNode, pinnedNode } from './node-release.mjs';
import { toolsDir } from './paths.mjs';

const print = (line) => process.stdout.write(`setup   ${line}\n`);

/**
 * Runs the current script again on the pinned Node.js and exits with its status. Call it before any other work.
 *
 * Returns only if this process should do the work itself: it already runs the pinned version, USE_INSTALLED_NODE is 1,
 * or the pinned version is not available.
 */
export async function switchToPinnedNode() {
  if (process.versions.node === pinnedNode.version || process.env.USE_INSTALLED_NODE === '1') return;
  const node = await providePinnedNode({ say: print });
  if (node === undefined) {
    // The lab runs set-up again to build the dashboard, and that run must not repeat the download.
    process.env.USE_INSTALLED_NODE = '1';
    return;
  }
  // Build tools start "node" from the PATH.
  const env = { ...process.env, PATH: `${dirname(node)}${delimiter}${process.env.PATH ?? ''}` };
  // The script stays in this process group, so that Ctrl-C also reaches the installs and builds that it starts.
  const options = { cwd: process.cwd(), env, stdin: 'inherit', detached: false };
  process.exit(await show(node, [...process.execArgv, ...process.argv.slice(1)], options));
}

/**
 * Returns the pinned Node.js from an earlier run, or downloads it. Never rejects.
 *
 * @param {{ say: (line: string) => void, dir?: string, download?: typeof downloadNode }} options
 * @returns {Promise<string | undefined>} The path of the executable, or undefined after `say` reported the reason.
 */
export async function providePinnedNode({ say, dir = defaultDir(), download = downloadNode }) {
  const { version } = pinnedNode;
  const node = join(dir, 'bin', 'node');
  const downloadUnlessPresent = async () => {
    // Another set-up may have downloaded it while this one waited for the lock.
    if (existsSync(node)) return;
    say(`downloading Node.js ${version}`);
    await download({ dir });
  };
  try {
    if (!existsSync(node)) await withSetupLock({ say, work: downloadUnlessPresent });
    // A build that cannot run here, for example on musl, is kept so that it is not downloaded again.
    const { stdout } = await capture(node, ['--version'], { timeoutMs: 60_000 });
    if (stdout.trim() === `v${version}`) return node;
    say(`${node} does not run on this host`);
  } catch (error) {
    say(`Node.js ${version} could not be downloaded: ${error.message}`);
  }
  say(`continuing with the installed Node.js ${process.versions.node}`);
  return undefined;
}

function defaultDir() {
  return join(toolsDir, `node-${pinnedNode.version}`);
}
