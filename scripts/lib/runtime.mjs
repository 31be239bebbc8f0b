// Chooses the Node.js and the etcd that the package quorate-runtime and the container image contain.
import { join } from 'node:path';
import { ensureEtcd, findEtcdOnPath, wantedEtcd } from './etcd.mjs';
import { etcdPrograms, isOlder } from './etcd-programs.mjs';
import { ensurePinnedEtcd, pinnedEtcd } from './etcd-release.mjs';
import { pinnedNode } from './node-release.mjs';
import { SetupProblem } from './problem.mjs';
import { whyNotSelfContained } from './self-contained.mjs';

/**
 * Verifies that a Node.js executable can be packaged.
 *
 * @throws {SetupProblem} with what to install, if `node` would not run on a host that has only the package
 */
export async function requireSelfContainedNode(node = process.execPath) {
  const problem = await whyNotSelfContained(node);
  if (problem === undefined) return;
  throw new SetupProblem(`this Node.js cannot be packaged, because it is not self-contained: ${problem}`, {
    detail: [
      'The packages contain the Node.js that builds them, and other hosts do not have these libraries.',
      `Put an official Linux build of Node.js ${pinnedNode.version} first on the PATH, and run the command again.`,
      'The archives at https://nodejs.org/en/download, nvm and the NodeSource packages all provide such a build.',
    ].join('\n'),
  });
}

/** Returns a warning for a build that contains the Node.js `version`, or undefined if that is the pinned version. */
export function nodeVersionWarning(version = process.versions.node) {
  if (version === pinnedNode.version) return undefined;
  return [
    `This build contains Node.js ${version} instead of the pinned version ${pinnedNode.version}.`,
    `Put an official Linux build of Node.js ${pinnedNode.version} first on the PATH, and build again.`,
  ].join('\n');
}

/**
 * Chooses etcd 3.6 or newer from the PATH, else the pinned release, else the etcd that setup finds.
 *
 * @param {{ log: (line: string) => void, searchPath?: string, pinned?: typeof ensurePinnedEtcd, fallback?: typeof
 *   ensureEtcd }} options
 * @returns {Promise<{ bin: string, version: string, warning?: string }>} `warning` says what the chosen version cannot
 *   do.
 * @throws {SetupProblem} if there is no usable etcd
 */
export async function chooseEtcdToPack({ log, searchPath, pinned = ensurePinnedEtcd, fallback = ensureEtcd }) {
  const onPath = await findEtcdOnPath({ searchPath, minimum: wantedEtcd });
  const problem = onPath.found === undefined ? onPath.problem : await whyEtcdIsNotSelfContained(onPath.found.bin);
  if (problem !== undefined) log(`${problem}, so it is not packaged`);
  else if (onPath.found !== undefined) return withWarning(onPath.found);
  let etcd;
  try {
    etcd = await pinned({ log });
  } catch (error) {
    if (!(error instanceof SetupProblem)) throw error;
    etcd = await fallback({ log, pinned: () => Promise.reject(error) });
  }
  const unusable = await whyEtcdIsNotSelfContained(etcd.bin);
  if (unusable !== undefined)
    throw new SetupProblem(`etcd ${etcd.version} cannot be packaged: ${unusable}`, { detail: howToGetEtcd });
  return withWarning(etcd);
}

const howToGetEtcd = `Put ${etcdPrograms.join(', ')} from the etcd project's ${pinnedEtcd.version} release on the PATH, or install Go 1.27 or newer, and build again.`;

function withWarning(etcd) {
  if (isOlder(etcd.version, wantedEtcd)) {
    const lacks = 'This version does not support standbys, and it cannot run in a cluster that already uses etcd 3.6.';
    return {
      ...etcd,
      warning: `This build contains etcd ${etcd.version}, because etcd 3.6 was not available. ${lacks}\n${howToGetEtcd}`,
    };
  }
  if (isOlder(etcd.version, '3.7.0')) return etcd;
  return {
    ...etcd,
    warning: `This build contains etcd ${etcd.version}. A cluster that runs etcd 3.5 must be upgraded to etcd 3.6 before it can use this build.`,
  };
}

async function whyEtcdIsNotSelfContained(bin) {
  const problems = await Promise.all(etcdPrograms.map((name) => whyNotSelfContained(join(bin, name))));
  return problems.find((problem) => problem !== undefined);
}
