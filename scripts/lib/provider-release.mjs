// Builds the OpenTofu and Terraform provider, with the file names that provider registries and mirrors expect.
import { chmodSync, copyFileSync, mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findGo } from './etcd-versions.mjs';
import { runOrThrow } from './exec.mjs';
import { root } from './paths.mjs';
import { writeChecksums } from './publish-release.mjs';
import { signFile } from './signing-key.mjs';
import { listGoModules } from './third-party/go-modules.mjs';
import { licensesName, renderLicenses } from './third-party/licenses.mjs';
import { renderSbom } from './third-party/sbom.mjs';

const name = 'terraform-provider-quorate';

/** The platforms of a release, as OS_ARCHITECTURE. */
export const providerPlatforms = ['darwin_amd64', 'darwin_arm64', 'linux_amd64', 'linux_arm64', 'windows_amd64'];

/**
 * Writes one archive per platform, the registry manifest, their signed checksums and an SBOM into `dir`.
 *
 * @param {{ dir: string, version: string, platforms: string[], builtAt: Date,
 *   key: import('./signing-key.d.mts').SigningKey, log: (line: string) => void }} options `builtAt` is the modification
 *   time of the archived files.
 * @throws {SetupProblem} if a build fails, or if a Go module has a license that is not allowed
 */
export async function buildProviderRelease({ dir, version, platforms, builtAt, key, log }) {
  const toName = (suffix) => `${name}_${version}_${suffix}`;
  const modules = {};
  for (const platform of platforms) {
    log(`building the provider for ${platform}`);
    const archive = join(dir, toName(`${platform}.zip`));
    modules[platform] = await buildArchive({ archive, version, platform, builtAt });
  }
  const manifest = { version: 1, metadata: { protocol_versions: ['6.0'] } };
  writeFileSync(join(dir, toName('manifest.json')), `${JSON.stringify(manifest)}\n`);
  const files = [...platforms.map((platform) => toName(`${platform}.zip`)), toName('manifest.json')];
  const file = writeChecksums(dir, files, toName('SHA256SUMS'));
  await signFile(key, { file, output: `${file}.sig`, format: 'binary' });
  writeFileSync(join(dir, `${name}_${version}.cdx.json`), renderSbom({ name, version }, modules));
}

/** Builds one archive, and returns the Go modules in it. */
async function buildArchive({ archive, version, platform, builtAt }) {
  const [os, architecture] = platform.split('_');
  const workDir = mkdtempSync(join(tmpdir(), 'quorate-provider-'));
  try {
    const executable = join(workDir, `${name}_v${version}${os === 'windows' ? '.exe' : ''}`);
    await runOrThrow(findGo(), ['build', '-trimpath', '-buildvcs=false', '-ldflags=-s -w', '-o', executable], {
      cwd: join(root, 'integrations', name),
      env: { ...process.env, CGO_ENABLED: '0', GOOS: os, GOARCH: architecture },
    });
    const modules = await listGoModules(findGo(), [executable]);
    writeFileSync(join(workDir, licensesName), renderLicenses(modules));
    copyFileSync(join(root, 'LICENSE'), join(workDir, 'LICENSE'));
    const files = readdirSync(workDir).sort();
    for (const file of files.map((entry) => join(workDir, entry))) {
      chmodSync(file, file === executable ? 0o755 : 0o644);
      utimesSync(file, builtAt, builtAt);
    }
    // A zip file stores local time.
    await runOrThrow('zip', ['-qX', archive, ...files], { cwd: workDir, env: { ...process.env, TZ: 'UTC' } });
    return modules;
  } finally {
    rmSync(workDir, { recursive: true, force: true });
  }
}
