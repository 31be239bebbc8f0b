// Builds Quorate's signed apt repository, for `npm run release` and for tests.
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { runOrThrow } from './exec.mjs';
import { exportPublicKey, signFile } from './signing-key.mjs';

/** The name of the public key, in the repository and among the release files. */
export const publicKeyName = 'quorate-archive-keyring.asc';

/**
 * Creates a repository with the suite `stable` and the component `main`. Any server for static files can serve it.
 *
 * @param {{ debs: string[], dir: string, key: import('./signing-key.d.mts').SigningKey }} options The packages must be
 *   named NAME_VERSION_ARCHITECTURE.deb, and `dir` must not exist.
 * @throws {SetupProblem} if the key cannot sign, or if apt-ftparchive fails
 */
export async function buildAptRepository({ debs, dir, key }) {
  const publicKey = await exportPublicKey(key);
  mkdirSync(dirname(dir), { recursive: true });
  mkdirSync(dir);
  writeFileSync(join(dir, publicKeyName), publicKey);
  mkdirSync(join(dir, 'pool/main'), { recursive: true });
  for (const deb of debs) copyFileSync(deb, join(dir, 'pool/main', basename(deb)));

  const ftparchive = (...args) =>
    runOrThrow('apt-ftparchive', ['--no-md5', '--no-sha1', ...args], { cwd: dir, action: 'apt-ftparchive' });
  const suiteDir = join(dir, 'dists/stable');
  const architectures = await listArchitectures(debs);
  for (const architecture of architectures) {
    const indexDir = join(suiteDir, `main/binary-${architecture}`);
    mkdirSync(indexDir, { recursive: true });
    writeFileSync(join(indexDir, 'Packages'), await ftparchive('--arch', architecture, 'packages', 'pool'));
  }
  // There is no Valid-Until, because the repository is signed only once per release.
  const fields = {
    Origin: 'Quorate',
    Label: 'Quorate',
    Suite: 'stable',
    Codename: 'stable',
    Components: 'main',
    Architectures: architectures.join(' '),
  };
  const options = Object.entries(fields).flatMap(([name, value]) => [
    '-o',
    `APT::FTPArchive::Release::${name}=${value}`,
  ]);
  const file = join(suiteDir, 'Release');
  writeFileSync(file, await ftparchive(...options, 'release', 'dists/stable'));
  await signFile(key, { file, output: join(suiteDir, 'InRelease'), format: 'inline' });
}

/** Each index also lists the packages for the architecture `all`, so there must be at least one index. */
async function listArchitectures(debs) {
  const host = (await runOrThrow('dpkg', ['--print-architecture'])).trim();
  const names = debs.map((deb) => basename(deb, '.deb').split('_').at(-1));
  return [...new Set([host, ...names])].filter((name) => name !== 'all').sort();
}
