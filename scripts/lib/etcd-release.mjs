// Obtains the pinned etcd release: downloaded from the etcd project, or built with Go.
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { download } from './download.mjs';
import { etcdPrograms, inspectEtcd } from './etcd-programs.mjs';
import { buildEtcd } from './etcd-versions.mjs';
import { capture } from './exec.mjs';
import { etcdVersionsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

/**
 * The release that packages contain. It is a 3.6 release because etcd upgrades one minor version at a time, and
 * `sha256` is the digest of the Linux archive for each architecture. When you change
 * the version, take the digests from the file SHA256SUMS at https://github.com/etcd-io/etcd/releases.
 */
export const pinnedEtcd = {
  version: '3.6.17',
  sha256: {
    amd64: '5c6365e03d0c81f605458f3f9a115f6daaebca08d1fb42d3ab0f1a38fd30909c',
    arm64: 'cb49ad3c3a722957c8ddfd77870539f7db89d00c2a970c014dead2cb62792814',
  },
};

const defaultReleasesUrl = 'https://github.com/etcd-io/etcd/releases/download';

/**
 * Returns the pinned etcd from an earlier run, or downloads it, or builds it with Go.
 *
 * @param {{ log: (line: string) => void, provideGo?: (options: { log: Function }) => Promise<void> }} options
 *   `provideGo` is called before a build. Without it, Go must already be present.
 * @returns {Promise<{ bin: string, version: string }>}
 * @throws {SetupProblem} with the reason that each source failed
 */
export async function ensurePinnedEtcd({ log, provideGo }) {
  const { version } = pinnedEtcd;
  const bin = join(etcdVersionsDir, version);
  const cached = await inspectEtcd(bin, version);
  if (cached.found !== undefined) return cached.found;
  const build = async () => {
    await provideGo?.({ log });
    log('the build takes a few minutes, and later runs reuse the result');
    await buildEtcd(version, bin);
  };
  const sources = [
    { action: `downloading etcd ${version}`, obtain: () => downloadEtcd({ bin }) },
    { action: `building etcd ${version} with Go`, obtain: build },
  ];
  const failures = [];
  for (const { action, obtain } of sources) {
    log(action);
    try {
      await obtain();
      const { found, problem } = await inspectEtcd(bin, version);
      if (found !== undefined) return found;
      throw new SetupProblem(problem);
    } catch (error) {
      if (!(error instanceof SetupProblem)) throw error;
      log(`${action} failed: ${error.message}`);
      failures.push(`${action} failed: ${error.message}\n${error.detail}`.trim());
    }
  }
  throw new SetupProblem(`etcd ${version} could not be downloaded or built`, { detail: failures.join('\n') });
}

/**
 * Downloads a release archive, verifies its SHA-256, and unpacks the three programs into the directory `bin`.
 * ETCD_RELEASES_URL selects a mirror that has the same paths as the etcd project's downloads.
 *
 * @param {{ bin: string, release?: typeof pinnedEtcd, releasesUrl?: string }} options
 * @throws {SetupProblem} if the download or the verification fails; `bin` is unchanged then
 */
export async function downloadEtcd({
  bin,
  release = pinnedEtcd,
  releasesUrl = process.env.ETCD_RELEASES_URL || defaultReleasesUrl,
}) {
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
  const expected = process.platform === 'linux' ? release.sha256[architecture] : undefined;
  if (expected === undefined)
    throw new SetupProblem(`no release archive is pinned for ${process.platform} on ${architecture}`);
  const name = `etcd-v${release.version}-linux-${architecture}`;
  const url = `${releasesUrl}/v${release.version}/${name}.tar.gz`;
  mkdirSync(dirname(bin), { recursive: true });
  const dir = mkdtempSync(join(dirname(bin), 'download-'));
  try {
    const archive = join(dir, 'etcd.tar.gz');
    await download(url, archive);
    const actual = createHash('sha256').update(readFileSync(archive)).digest('hex');
    if (actual !== expected)
      throw new SetupProblem(`${name}.tar.gz has the SHA-256 ${actual}, but ${expected} was expected`);
    const { status, stderr } = await capture('tar', [
      '--no-same-owner',
      '-xzf',
      archive,
      '-C',
      dir,
      ...etcdPrograms.map((program) => `${name}/${program}`),
    ]);
    if (status !== 0) throw new SetupProblem(`${name}.tar.gz could not be unpacked`, { detail: stderr.trim() });
    rmSync(bin, { recursive: true, force: true });
    renameSync(join(dir, name), bin);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}
